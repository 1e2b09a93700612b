package import CFuse
package import Files
import Glibc

/// One request of the kernel, as its bytes say (`linux/fuse.h`). Names have at least one byte, and neither "/" nor a zero.
package struct FuseRequest {
    package enum Operation {
        case lookup(name: [UInt8])
        case forget(lookups: UInt64)
        case batchForget([(node: UInt64, lookups: UInt64)])
        case getattr
        case setattr(fuse_setattr_in)
        case readlink
        case symlink(name: [UInt8], target: [UInt8])
        case mknod(name: [UInt8], mode: UInt32, device: UInt32)
        case link(node: UInt64, name: [UInt8])
        /// Without a name: the list of names.
        case getxattr(name: [UInt8]?, room: Int)
        /// Without a value: a removal.
        case setxattr(name: [UInt8], value: [UInt8]?, flags: UInt32)
        case testLock(FileLock)
        case lock(FileLock, handle: UInt64, waits: Bool)
        case mkdir(name: [UInt8], mode: UInt32)
        case unlink(name: [UInt8])
        case rmdir(name: [UInt8])
        case rename(name: [UInt8], newParent: UInt64, newName: [UInt8], flags: UInt32)
        case open(flags: UInt32)
        case create(name: [UInt8], mode: UInt32, flags: UInt32)
        case read(handle: UInt64, offset: UInt64, size: Int)
        /// The bytes are the request's own, and go with it.
        /// - Parameter flags: as for `open`. With `O_APPEND`, the offset is only where the kernel last saw the end.
        /// - Parameter dropsPrivileges: the kernel leaves the set-ID bits of a direct write to the file system.
        case write(handle: UInt64, offset: UInt64, flags: Int32, dropsPrivileges: Bool, UnsafeRawBufferPointer)
        /// Whole pages of a mapping.
        case writeBack(handle: UInt64, offset: UInt64, UnsafeRawBufferPointer)
        case statfs
        case flush(handle: UInt64, owner: UInt64)
        case fsync(handle: UInt64)
        case release(handle: UInt64)
        case opendir
        case readdir(handle: UInt64, offset: UInt64, size: Int, withAttributes: Bool)
        case releasedir(handle: UInt64)
        case fsyncdir
        case fallocate(handle: UInt64, offset: UInt64, length: UInt64, mode: UInt32)
        case copy(offset: UInt64, to: UInt64, handle: UInt64, newOffset: UInt64, length: UInt64)
        case initialise(fuse_init_in)
        case destroy
        /// The kernel would have a request given up. That ends a wait for a lock; for others see `Caller`.
        case interrupt(request: UInt64)
        /// One that this file system does not have.
        case other(opcode: UInt32)
        /// One whose bytes do not make what its opcode says.
        case malformed
    }

    package var id: UInt64
    package var node: UInt64
    package var user: UInt32
    package var group: UInt32
    /// That waits for the answer; 0: none.
    package var thread: UInt32
    package var operation: Operation

    /// Nil for what has no head of a request: there is nobody to answer.
    package init?(_ bytes: UnsafeRawBufferPointer) {
        var fields = Fields(bytes: bytes)
        guard let head = fields.take(fuse_in_header.self), Int(head.len) == bytes.count else { return nil }
        self.id = head.unique
        self.node = head.nodeid
        self.user = head.uid
        self.group = head.gid
        self.thread = head.pid
        self.operation = Self.operation(fuse_opcode(head.opcode), &fields) ?? .malformed
    }

    /// Its name depends on the version of the kernel's headers.
    private static let writeDropsPrivileges: UInt32 = 1 << 2

    private static func operation(_ opcode: fuse_opcode, _ fields: inout Fields) -> Operation? {
        switch opcode {
        case FUSE_LOOKUP: return fields.name().map { .lookup(name: $0) }
        case FUSE_FORGET: return fields.take(fuse_forget_in.self).map { .forget(lookups: $0.nlookup) }
        case FUSE_BATCH_FORGET:
            guard let head = fields.take(fuse_batch_forget_in.self) else { return nil }
            var all: [(UInt64, UInt64)] = []
            for _ in 0..<head.count {
                guard let one = fields.take(fuse_forget_one.self) else { return nil }
                all.append((one.nodeid, one.nlookup))
            }
            return .batchForget(all)
        case FUSE_GETATTR: return .getattr
        case FUSE_SETATTR: return fields.take(fuse_setattr_in.self).map { .setattr($0) }
        case FUSE_READLINK: return .readlink
        case FUSE_SYMLINK:
            guard let name = fields.name(), let target = fields.string(), !target.isEmpty else { return nil }
            return .symlink(name: name, target: target)
        case FUSE_MKNOD:
            guard let node = fields.take(fuse_mknod_in.self), let name = fields.name() else { return nil }
            return .mknod(name: name, mode: node.mode, device: node.rdev)
        case FUSE_MKDIR:
            guard let directory = fields.take(fuse_mkdir_in.self), let name = fields.name() else { return nil }
            return .mkdir(name: name, mode: directory.mode)
        case FUSE_UNLINK: return fields.name().map { .unlink(name: $0) }
        case FUSE_RMDIR: return fields.name().map { .rmdir(name: $0) }
        case FUSE_RENAME:
            guard let rename = fields.take(fuse_rename_in.self) else { return nil }
            return Self.rename(to: rename.newdir, flags: 0, &fields)
        case FUSE_RENAME2:
            guard let rename = fields.take(fuse_rename2_in.self) else { return nil }
            return Self.rename(to: rename.newdir, flags: rename.flags, &fields)
        case FUSE_OPEN: return fields.take(fuse_open_in.self).map { .open(flags: $0.flags) }
        case FUSE_CREATE:
            guard let file = fields.take(fuse_create_in.self), let name = fields.name() else { return nil }
            return .create(name: name, mode: file.mode, flags: file.flags)
        case FUSE_READ:
            return fields.take(fuse_read_in.self).map { .read(handle: $0.fh, offset: $0.offset, size: Int($0.size)) }
        case FUSE_WRITE:
            guard let write = fields.take(fuse_write_in.self), let bytes = fields.take(Int(write.size)) else {
                return nil
            }
            if write.write_flags & UInt32(FUSE_WRITE_CACHE) != 0 {
                return .writeBack(handle: write.fh, offset: write.offset, bytes)
            }
            let flags = Int32(bitPattern: write.flags)
            let dropsPrivileges = write.write_flags & Self.writeDropsPrivileges != 0
            return .write(
                handle: write.fh, offset: write.offset, flags: flags, dropsPrivileges: dropsPrivileges, bytes)
        case FUSE_STATFS: return .statfs
        case FUSE_FLUSH: return fields.take(fuse_flush_in.self).map { .flush(handle: $0.fh, owner: $0.lock_owner) }
        case FUSE_FSYNC: return fields.take(fuse_fsync_in.self).map { .fsync(handle: $0.fh) }
        case FUSE_RELEASE: return fields.take(fuse_release_in.self).map { .release(handle: $0.fh) }
        case FUSE_OPENDIR: return .opendir
        case FUSE_READDIR, FUSE_READDIRPLUS:
            return fields.take(fuse_read_in.self).map {
                .readdir(
                    handle: $0.fh, offset: $0.offset, size: Int($0.size), withAttributes: opcode == FUSE_READDIRPLUS)
            }
        case FUSE_RELEASEDIR: return fields.take(fuse_release_in.self).map { .releasedir(handle: $0.fh) }
        case FUSE_FSYNCDIR: return .fsyncdir
        case FUSE_FALLOCATE:
            return fields.take(fuse_fallocate_in.self).map {
                .fallocate(handle: $0.fh, offset: $0.offset, length: $0.length, mode: $0.mode)
            }
        case FUSE_COPY_FILE_RANGE:
            return fields.take(fuse_copy_file_range_in.self).map {
                .copy(offset: $0.off_in, to: $0.nodeid_out, handle: $0.fh_out, newOffset: $0.off_out, length: $0.len)
            }
        case FUSE_INIT: return fields.take(fuse_init_in.self, orLess: 16).map { .initialise($0) }
        case FUSE_DESTROY: return .destroy
        case FUSE_INTERRUPT: return fields.take(fuse_interrupt_in.self).map { .interrupt(request: $0.unique) }
        case FUSE_LINK:
            guard let link = fields.take(fuse_link_in.self), let name = fields.name() else { return nil }
            return .link(node: link.oldnodeid, name: name)
        case FUSE_GETXATTR:
            guard let head = fields.take(fuse_getxattr_in.self), let name = fields.string() else { return nil }
            return .getxattr(name: name, room: Int(head.size))
        case FUSE_LISTXATTR: return fields.take(fuse_getxattr_in.self).map { .getxattr(name: nil, room: Int($0.size)) }
        case FUSE_SETXATTR:
            // Without FUSE_SETXATTR_EXT the kernel sends only the first two fields of `fuse_setxattr_in`.
            guard let size = fields.take(UInt32.self), let flags = fields.take(UInt32.self), let name = fields.string(),
                let value = fields.take(Int(size))
            else { return nil }
            return .setxattr(name: name, value: Array(value), flags: flags)
        case FUSE_REMOVEXATTR: return fields.string().map { .setxattr(name: $0, value: nil, flags: 0) }
        case FUSE_GETLK, FUSE_SETLK, FUSE_SETLKW:
            guard let head = fields.take(fuse_lk_in.self), let lock = Self.lock(head) else { return nil }
            return opcode == FUSE_GETLK ? .testLock(lock) : .lock(lock, handle: head.fh, waits: opcode == FUSE_SETLKW)
        default: return .other(opcode: opcode.rawValue)
        }
    }

    private static func lock(_ head: fuse_lk_in) -> FileLock? {
        let modes: [Int32: FileLock.Mode] = [F_RDLCK: .shared, F_WRLCK: .exclusive, F_UNLCK: .unlocked]
        guard let mode = modes[Int32(bitPattern: head.lk.type)], head.lk.start <= head.lk.end,
            head.lk.end <= UInt64(Int64.max)
        else { return nil }
        let owner = FileLock.Owner(head.owner, isFlock: head.lk_flags & UInt32(FUSE_LK_FLOCK) != 0)
        return FileLock(owner, mode, head.lk.start...head.lk.end, process: head.lk.pid)
    }

    private static func rename(to parent: UInt64, flags: UInt32, _ fields: inout Fields) -> Operation? {
        guard let name = fields.name(), let newName = fields.name() else { return nil }
        return .rename(name: name, newParent: parent, newName: newName, flags: flags)
    }
}

/// Takes what is there and nothing beyond it.
private struct Fields {
    var bytes: UnsafeRawBufferPointer

    mutating func take(_ count: Int) -> UnsafeRawBufferPointer? {
        guard count <= self.bytes.count else { return nil }
        defer { self.bytes = UnsafeRawBufferPointer(rebasing: self.bytes[count...]) }
        return UnsafeRawBufferPointer(rebasing: self.bytes[..<count])
    }

    mutating func take<Value: BitwiseCopyable>(_ type: Value.Type) -> Value? {
        self.take(MemoryLayout<Value>.size)?.loadUnaligned(as: type)
    }

    /// A structure that older kernels send a shorter form of: what is missing is zero.
    mutating func take(_ type: fuse_init_in.Type, orLess least: Int) -> fuse_init_in? {
        guard self.bytes.count >= least else { return nil }
        var value = fuse_init_in()
        withUnsafeMutableBytes(of: &value) { $0.copyBytes(from: self.bytes.prefix($0.count)) }
        return value
    }

    mutating func string() -> [UInt8]? {
        guard let end = self.bytes.firstIndex(of: 0), let string = self.take(end) else { return nil }
        _ = self.take(1)
        return Array(string)
    }

    mutating func name() -> [UInt8]? {
        guard let name = self.string(), !name.isEmpty, !name.contains(UInt8(ascii: "/")) else { return nil }
        return name
    }
}
