import CFuse
import Glibc

@testable import Mount

/// A program's descriptor.
struct OpenFile {
    let kernel: Kernel
    let node: UInt64
    let handle: UInt64

    init(_ path: String, in kernel: Kernel, flags: Int32 = O_RDWR) throws {
        self.kernel = kernel
        func attempt() throws(PosixError) -> (node: UInt64, handle: UInt64) {
            let node = try kernel.find(path).nodeid
            return (node, try kernel.open(node, flags).fh)
        }
        let opened: (node: UInt64, handle: UInt64)
        do throws(PosixError) { opened = try attempt() } catch {
            // Linux resolves the path again, once.
            guard error.code == ESTALE else { throw error }
            opened = try attempt()
        }
        self.node = opened.node
        self.handle = opened.handle
    }

    func read() throws -> [UInt8] { try self.kernel.read(self.node, self.handle, 0, 100_000) }
    func write(_ bytes: [UInt8], at offset: Int = 0) throws {
        try self.kernel.write(self.node, self.handle, offset, bytes)
    }
    func append(_ bytes: [UInt8]) throws { try self.kernel.write(self.node, self.handle, 0, bytes, flags: O_APPEND) }
    func close() throws { try self.kernel.close(self.node, self.handle) }
    func stat() throws -> fuse_attr { try self.kernel.call(FUSE_GETATTR, self.node, as: fuse_attr_out.self).attr }

    /// As the kernel does with a page of a mapping.
    func writeBack(_ bytes: [UInt8], at offset: Int = 0) throws {
        var head = fuse_write_in()
        head.offset = UInt64(offset)
        (head.fh, head.size, head.write_flags) = (self.handle, UInt32(bytes.count), UInt32(FUSE_WRITE_CACHE))
        _ = try self.kernel.call(FUSE_WRITE, self.node, [UInt8](value: head) + bytes)
    }

    func sync() throws {
        _ = try self.kernel.call(
            FUSE_FSYNC, self.node, [UInt8](value: fuse_fsync_in(fh: self.handle, fsync_flags: 0, padding: 0)))
    }

    func lock(
        _ type: Int32, _ range: ClosedRange<UInt64> = 0...99, isFlock: Bool = false, waits: Bool = false,
        owner: UInt64 = 0
    ) throws {
        var head = fuse_lk_in()
        head.owner = owner
        (head.fh, head.lk_flags) = (self.handle, isFlock ? UInt32(FUSE_LK_FLOCK) : 0)
        head.lk = fuse_file_lock(start: range.lowerBound, end: range.upperBound, type: UInt32(type), pid: 1)
        _ = try self.kernel.call(waits ? FUSE_SETLKW : FUSE_SETLK, self.node, [UInt8](value: head))
    }
}

extension Kernel {
    func link(_ path: String, as name: String, in parent: UInt64 = 1) throws {
        _ = try self.call(FUSE_LINK, parent, [UInt8](value: self.find(path).nodeid) + Self.name(name))
    }

    /// The kernel asks for attributes that the lookup did not let it keep.
    func stat(_ path: String) throws -> fuse_attr {
        let entry = try self.find(path)
        if entry.attr_valid > 0 || entry.attr_valid_nsec > 0 { return entry.attr }
        return try self.call(FUSE_GETATTR, entry.nodeid, as: fuse_attr_out.self).attr
    }

    func setxattr(_ path: String, _ name: String, _ value: [UInt8], flags: UInt32 = 0) throws {
        let head = [UInt8](value: UInt32(value.count)) + [UInt8](value: flags)
        _ = try self.call(FUSE_SETXATTR, self.find(path).nodeid, head + Self.name(name) + value)
    }

    func getxattr(_ path: String, _ name: String) throws -> [UInt8] {
        try self.call(
            FUSE_GETXATTR, self.find(path).nodeid,
            [UInt8](value: fuse_getxattr_in(size: 100, padding: 0)) + Self.name(name))
    }
}
