import CKintsugi
import Formats
import Glibc
import PageStore
import Platform
import Replication

/// The snapshots' directory, for the pages that lie in it.
struct SnapshotDirectory: PageDirectory {
    let path: String
    /// On the snapshots' thread. A file may be let go of last on the core loop, where its descriptor's number is a socket's
    /// (docs/decisions/0009-sockets-first.md).
    let close: @Sendable (Int32) -> Void

    func names(_ prefix: String) -> [String] { Files.list(self.path, prefix: prefix) }
    /// True in doubt: what belongs to a file that is gone is deleted.
    func has(_ name: String) -> Bool { access(self.path + "/" + name, F_OK) == 0 || errno != ENOENT }

    func read(_ name: String) throws -> [UInt8]? {
        do { return try Files.read(self.path + "/" + name) } catch  where error.isOfFile { return nil }
    }

    func replace(_ name: String, with bytes: [UInt8]) throws {
        let part = self.path + "/" + name + ".part"
        let fd = try Files.create(part)
        defer {
            Glibc.close(fd)
            unlink(part)
        }
        try Files.write(fd, bytes, at: 0, path: part)
        try Files.sync(fd, path: part)
        try Files.rename(part, self.path + "/" + name, directory: self.path)
    }

    func remove(_ name: String) throws {
        let path = self.path + "/" + name
        guard unlink(path) == 0 || errno == ENOENT else { throw FileError(call: "unlink", path: path, code: errno) }
        try Files.syncDirectory(self.path)
    }

    func open(_ name: String) throws -> any SlotFile { try HeapFile(self.path + "/" + name, close: self.close) }
}

private final class HeapFile: SlotFile {
    private let path: String
    private let fd: Int32
    private let close: @Sendable (Int32) -> Void

    init(_ path: String, close: @escaping @Sendable (Int32) -> Void) throws {
        self.path = path
        self.close = close
        self.fd = try Files.create(path, truncates: false)
    }

    deinit { self.close(self.fd) }

    var slotCount: Int { Files.size(self.fd) / PageName.pageBytes }

    var isRemoved: Bool {
        var status = stat()
        return fstat(self.fd, &status) == 0 && status.st_nlink == 0
    }

    func read(into pages: UnsafeMutableRawBufferPointer, at slot: UInt32) -> Bool {
        while true {
            let count = pread(self.fd, pages.baseAddress, pages.count, Int(slot) * PageName.pageBytes)
            if count >= 0 || errno != EINTR { return count == pages.count }
        }
    }

    func write(_ pages: UnsafeRawBufferPointer, at slot: UInt32) throws {
        try Files.write(self.fd, pages, at: Int(slot) * PageName.pageBytes, path: self.path)
    }

    func flush() throws {
        let code = kintsugi_flush(self.fd)
        guard code == 0 else { throw FileError(call: "sync_file_range", path: self.path, code: code) }
    }

    func sync() throws { try Files.sync(self.fd, path: self.path) }

    func release(_ slots: Range<Int>) {
        let start = slots.lowerBound * PageName.pageBytes
        _ =
            slots.upperBound >= self.slotCount
            ? ftruncate(self.fd, min(start, Files.size(self.fd)))
            : kintsugi_punch_hole(self.fd, start, slots.count * PageName.pageBytes)
    }
}

extension SnapshotFile {
    /// Of a file all of whose blocks check.
    static func pageList(of path: String) throws -> PageList {
        var list = PageList()
        try Self.read(path) { try list.take($0) }
        return list
    }

    /// The mark of a finished snapshot all of whose blocks check, and all pages that it names. O(bytes).
    static func verifyWithPages(_ name: String, in directory: String) throws -> SnapshotMark {
        var list = PageList()
        let mark = try Self.read(directory + "/" + name) { try list.take($0) }
        guard !list.isEmpty, let (group, index) = SnapshotStore.parse(name) else { return mark }
        let bad = try Self.badPages(of: list, group, index, in: directory) { _ in }
        guard bad.isEmpty else { throw MalformedBytes(Self.complaint(about: bad, of: group)) }
        return mark
    }

    /// As the disk has them.
    /// - Parameter pace: see `DirectReader`.
    static func badPages(
        of list: PageList, _ group: GroupID, _ index: LogIndex, in directory: String,
        pace: @escaping (Int) throws -> Void
    ) throws -> [PagePlace] {
        let name = PageList.slotsName(group, index)
        guard let slots = list.slots(in: try Files.readAround(directory + "/" + name)) else {
            throw MalformedBytes("\(name) is bad")
        }
        return try list.badPages(
            at: slots, read: DirectReader(directory + "/" + PageList.heapName(group), pace: pace).read)
    }

    static func complaint(about bad: [PagePlace], of group: GroupID) -> String {
        "\(PageList.heapName(group)): page \(bad[0].position + 1) is bad"
            + (bad.count > 1 ? ", and \(bad.count - 1) more" : "")
    }
}
