import CFuse
import Files
import Glibc
import Locking
import Replication
import Synchronization

@testable import Mount

/// A space without a cluster: requests take effect at once, and now and then twice, as where a node dies before it answers.
final class LocalStore: MountStore, @unchecked Sendable {
    private let lock = Lock()
    private(set) var machine = FilesMachine(hashKey: LocalStore.hashKey)
    private static let hashKey = HashKey(ClusterID(high: 1, low: 2))
    /// Of all mounts; and how many of them were changes.
    private(set) var requests = 0
    private(set) var entries = 0
    private var random = SplitMix(state: 7)
    private var time: UInt64 = 1
    /// Of 100 writes so many are repeated.
    var repeats = 0
    /// What the next requests come to, in the place of an answer.
    var failure: PosixError?
    /// Requests that bring contents get `ENOSPC`.
    var isFull = false
    /// The next write takes effect, and fails all the same.
    var losesAnswer = false
    var keepsReplies = true
    private var unanswered: [EntityTag: FileDescription] = [:]
    /// Runs once, before the next contents are stored.
    var beforeStore: (() -> Void)?
    /// Runs once, between the next answer and its arrival.
    var afterAnswer: (() -> Void)?

    let version: UInt16

    init(version: UInt16 = 3) { self.version = version }

    /// With an entry each second, as while the space has a leader.
    func pass(seconds: Int) {
        for _ in 0..<seconds {
            self.time += 1000
            _ = self.enter(.release)
        }
    }

    /// With one entry at the end.
    func skip(seconds: UInt64) {
        self.time += seconds * 1000
        _ = self.enter(.release)
    }

    /// As a node that starts from a checkpoint.
    func restart() throws {
        let machine = FilesMachine(hashKey: Self.hashKey, feedOrigin: self.time)
        self.machine.beginCheckpoint()
        let block = self.machine.nextBlock(maxBytes: 1 << 24)
        try block.bytes.withUnsafeBytes { try machine.restore($0, isLast: block.isLast) }
        self.machine = machine
    }

    func cost(of body: () throws -> Void) rethrows -> (requests: Int, entries: Int) {
        let (requests, entries) = (self.requests, self.entries)
        try body()
        return (self.requests - requests, self.entries - entries)
    }

    func enter(_ command: FilesCommand) -> FilesReply {
        self.time += 1
        var call = Call(index: self.time, time: WallTime(nanoseconds: self.time * 1_000_000), random: 0)
        call.version = self.version
        _ = command.encoded.withUnsafeBytes { self.machine.apply($0, &call) }
        self.machine.advance(&call)
        return try! FilesReply(call.reply)
    }

    func ask(_ query: FilesQuery) -> FilesReply {
        var call = Call(index: 1, time: WallTime(nanoseconds: 0), random: 0)
        _ = query.encoded.withUnsafeBytes { self.machine.read($0, &call) }
        return try! FilesReply(call.reply)
    }

    func end(lease: UInt64?) {}

    func resolve(_ tag: EntityTag) throws(PosixError) -> CommitOutcome {
        if let failure { throw failure }
        guard self.keepsReplies else { return .unknown }
        return self.unanswered.removeValue(forKey: tag).map(CommitOutcome.applied) ?? .notApplied
    }

    func carryOut(
        _ request: MountRequest, _ contents: [UInt8]
    ) throws(PosixError) -> (reply: FilesReply, isRepeated: Bool) {
        if request.hasContents { self.lock.withLock { self.beforeStore.take() }?() }
        defer { self.lock.withLock { self.afterAnswer.take() }?() }
        self.lock.lock()
        defer { self.lock.unlock() }
        if let failure { throw failure }
        if self.isFull, !contents.isEmpty { throw PosixError(ENOSPC) }
        // By way of its bytes, as a node gets it.
        let bytes = request.encoded
        guard MountRequest.length(bytes) == bytes.count - MountRequest.prefixBytes,
            let request = try? MountRequest(kind: bytes[0], Array(bytes[MountRequest.prefixBytes...])),
            request.isAllowed
        else { fatalError("a mount asks for what nodes refuse") }
        self.requests += 1
        if request.isWrite { self.entries += 1 }
        return try self.serve(request, contents)
    }

    private func serve(
        _ request: MountRequest, _ contents: [UInt8]
    ) throws(PosixError) -> (reply: FilesReply, isRepeated: Bool) {
        let command: FilesCommand
        switch request {
        case .following(let question, let change):
            let (reply, isRepeated) = try self.serve(change, contents)
            if case .refused = reply { return (reply, isRepeated) }
            return (self.machine.answerAfterChange(question).map { .followed($0, reply) } ?? reply, isRepeated)
        case .ask(.changes) where self.version < Feature.mountFeed.version: return (.refused(.malformed), false)
        case .ask(let query): return (self.ask(query), false)
        case .read(let source):
            let reply = self.ask(.contents(source, limit: 1000))
            guard case .pieces(let pieces) = reply else { return (reply, false) }
            return (.pieces(pieces), false)
        case .capacity:
            return (
                self.version < Feature.inodes.version
                    ? .refused(.malformed) : .inode(.capacity(free: 1 << 20, total: 1 << 30)), false
            )
        case .patch(let lease, var patch):
            patch.data = .bytes(contents)
            command = .leased(lease, .patch(patch))
        case .send(let sent): command = sent
        case .numbered: fatalError("only NodeStore numbers requests")
        case .store(let destination, let tag, let metadata):
            command = .write(.bytes(contents), to: destination, tag, metadata: metadata)
        }
        let reply = self.enter(command)
        if self.losesAnswer, let file = try? Space.file(in: reply) {
            (self.losesAnswer, self.unanswered[file.tag]) = (false, file)
            throw PosixError(EIO)
        }
        guard self.random.below(100) < self.repeats else { return (reply, false) }
        return (self.enter(command), true)
    }
}

/// Speaks to a file system as the kernel does, in bytes.
final class Kernel {
    let store: LocalStore
    let files: MountedSpace
    let notices = Notices()
    let clock = Clock()
    /// Writes a mapping's first page back, when the mount next has the kernel drop it.
    var dirtyFirstPage: (() -> Void)?

    /// It moves only when a test or the mount sleeps.
    final class Clock: Sendable {
        private let time = Mutex<Nanoseconds>(0)

        var now: Nanoseconds { self.time.withLock { $0 } }
        func pass(_ length: Nanoseconds) { self.time.withLock { $0 += length } }
    }

    final class Notices: Sendable {
        let all = Mutex<[FuseNotice]>([])
    }

    init(_ store: LocalStore, isReadOnly: Bool = false, isOld: Bool = false) {
        self.store = store
        var options = MountOptions(user: 10, group: 20, name: "test")
        options.isReadOnly = isReadOnly
        let notices = self.notices
        let clock = self.clock
        self.files = MountedSpace(
            store, options, clock: MountClock(uptime: { clock.now }, sleep: { clock.pass($0) }),
            now: { 1_700_000_000_123_456_789 },
            notify: { notice in notices.all.withLock { $0.append(notice) } },
            report: { _ in })
        if store.version >= Feature.inodes.version, !isOld { _ = try! self.files.begin() }
    }

    static func request(_ opcode: fuse_opcode, _ node: UInt64, _ body: [UInt8]) -> [UInt8] {
        var head = fuse_in_header()
        head.len = UInt32(MemoryLayout<fuse_in_header>.size + body.count)
        head.opcode = opcode.rawValue
        head.unique = 5
        head.nodeid = node
        head.uid = 1000
        head.gid = 1001
        return [UInt8](value: head) + body
    }

    func call(_ opcode: fuse_opcode, _ node: UInt64, _ body: [UInt8] = []) throws(PosixError) -> [UInt8] {
        var reply = Self.request(opcode, node, body).withUnsafeBytes { self.files.answer(FuseRequest($0)!) }
        while true {
            switch reply {
            case .later(let work): reply = work { true }
            case .after(let notice, let finish):
                self.files.notify(notice)
                if case .firstPage = notice { self.dirtyFirstPage.take()?() }
                reply = finish()
            case .none: return []
            case .failure(let code): throw PosixError(code)
            case .bytes(let bytes): return bytes
            }
        }
    }

    func call<Value: BitwiseCopyable>(
        _ opcode: fuse_opcode, _ node: UInt64, _ body: [UInt8] = [], as type: Value.Type
    ) throws(PosixError) -> Value {
        try self.call(opcode, node, body).withUnsafeBytes { $0.loadUnaligned(as: type) }
    }

    static func name(_ name: String) -> [UInt8] { Array(name.utf8) + [0] }

    func lookup(_ name: String, in node: UInt64 = 1) throws(PosixError) -> fuse_entry_out {
        try self.call(FUSE_LOOKUP, node, Self.name(name), as: fuse_entry_out.self)
    }

    /// Down a path.
    func find(_ path: String) throws(PosixError) -> fuse_entry_out {
        var entry = fuse_entry_out()
        entry.nodeid = 1
        for name in path.split(separator: "/") { entry = try self.lookup(String(name), in: entry.nodeid) }
        return entry
    }

    func create(_ name: String, in node: UInt64 = 1, flags: Int32 = O_CREAT | O_EXCL | O_RDWR) throws(PosixError) -> (
        node: UInt64, handle: UInt64
    ) {
        let head = fuse_create_in(flags: UInt32(flags), mode: 0o100640, umask: 0, open_flags: 0)
        let reply = try self.call(FUSE_CREATE, node, [UInt8](value: head) + Self.name(name))
        return reply.withUnsafeBytes {
            ($0.loadUnaligned(as: fuse_entry_out.self).nodeid, $0.loadUnaligned(fromByteOffset: 128, as: UInt64.self))
        }
    }

    func open(_ node: UInt64, _ flags: Int32) throws(PosixError) -> fuse_open_out {
        try self.call(
            FUSE_OPEN, node, [UInt8](value: fuse_open_in(flags: UInt32(flags), open_flags: 0)), as: fuse_open_out.self)
    }

    func write(
        _ node: UInt64, _ handle: UInt64, _ offset: Int, _ bytes: [UInt8], flags: Int32 = 0
    ) throws(PosixError) {
        var head = fuse_write_in()
        head.flags = UInt32(flags)
        (head.fh, head.offset, head.size) = (handle, UInt64(offset), UInt32(bytes.count))
        _ = try self.call(FUSE_WRITE, node, [UInt8](value: head) + bytes)
    }

    func read(_ node: UInt64, _ handle: UInt64, _ offset: Int, _ size: Int) throws(PosixError) -> [UInt8] {
        var head = fuse_read_in()
        (head.fh, head.offset, head.size) = (handle, UInt64(offset), UInt32(size))
        return try self.call(FUSE_READ, node, [UInt8](value: head))
    }

    func flush(_ node: UInt64, _ handle: UInt64) throws(PosixError) {
        _ = try self.call(
            FUSE_FLUSH, node, [UInt8](value: fuse_flush_in(fh: handle, unused: 0, padding: 0, lock_owner: 0)))
    }

    func release(_ node: UInt64, _ handle: UInt64) throws(PosixError) {
        var head = fuse_release_in()
        head.fh = handle
        _ = try self.call(FUSE_RELEASE, node, [UInt8](value: head))
    }

    func close(_ node: UInt64, _ handle: UInt64) throws(PosixError) {
        try self.flush(node, handle)
        try self.release(node, handle)
    }

    func resize(_ node: UInt64, _ size: Int, handle: UInt64? = nil) throws(PosixError) {
        var head = fuse_setattr_in()
        head.valid = UInt32(FATTR_SIZE) | (handle == nil ? 0 : UInt32(FATTR_FH))
        head.size = UInt64(size)
        head.fh = handle ?? 0
        _ = try self.call(FUSE_SETATTR, node, [UInt8](value: head))
    }

    func rename(_ name: String, in node: UInt64 = 1, to newName: String, into newNode: UInt64 = 1) throws(PosixError) {
        let head = fuse_rename2_in(newdir: newNode, flags: 0, padding: 0)
        _ = try self.call(FUSE_RENAME2, node, [UInt8](value: head) + Self.name(name) + Self.name(newName))
    }

    func mkdir(_ name: String, in node: UInt64 = 1) throws(PosixError) -> UInt64 {
        let head = fuse_mkdir_in(mode: 0o755, umask: 0)
        return try self.call(FUSE_MKDIR, node, [UInt8](value: head) + Self.name(name), as: fuse_entry_out.self).nodeid
    }

    func unlink(_ name: String, in node: UInt64 = 1) throws(PosixError) {
        _ = try self.call(FUSE_UNLINK, node, Self.name(name))
    }
    func rmdir(_ name: String, in node: UInt64 = 1) throws(PosixError) {
        _ = try self.call(FUSE_RMDIR, node, Self.name(name))
    }

    /// What a program does that writes a file anew, and one that reads it.
    func put(_ name: String, in node: UInt64 = 1, _ bytes: [UInt8]) throws(PosixError) {
        let (file, handle) = try self.create(name, in: node, flags: O_CREAT | O_WRONLY | O_TRUNC)
        try self.write(file, handle, 0, bytes)
        try self.close(file, handle)
    }

    func contents(_ path: String) throws(PosixError) -> [UInt8] {
        let entry = try self.find(path)
        let handle = try self.open(entry.nodeid, O_RDONLY).fh
        var bytes: [UInt8] = []
        while true {
            let more = try self.read(entry.nodeid, handle, bytes.count, 100_000)
            if more.isEmpty { break }
            bytes += more
        }
        try self.close(entry.nodeid, handle)
        return bytes
    }

    /// - Parameter room: for one answer.
    func list(_ path: String = "", room: Int = 300, withAttributes: Bool = true) throws(PosixError) -> [String] {
        let node = try self.find(path).nodeid
        let handle = try self.call(FUSE_OPENDIR, node, [UInt8](value: fuse_open_in()), as: fuse_open_out.self).fh
        var names: [String] = []
        var head = fuse_read_in()
        head.fh = handle
        head.size = UInt32(room)
        while true {
            let opcode = withAttributes ? FUSE_READDIRPLUS : FUSE_READDIR
            let bytes = try self.call(opcode, node, [UInt8](value: head))
            if bytes.isEmpty { break }
            var at = 0
            while at < bytes.count {
                if withAttributes { at += MemoryLayout<fuse_entry_out>.size }
                let (offset, length) = bytes.withUnsafeBytes {
                    (
                        $0.loadUnaligned(fromByteOffset: at + 8, as: UInt64.self),
                        $0.loadUnaligned(fromByteOffset: at + 16, as: UInt32.self)
                    )
                }
                names.append(String(decoding: bytes[(at + 24)..<(at + 24 + Int(length))], as: UTF8.self))
                head.offset = offset
                at += (24 + Int(length) + 7) & ~7
            }
        }
        var release = fuse_release_in()
        release.fh = handle
        _ = try self.call(FUSE_RELEASEDIR, node, [UInt8](value: release))
        return names.filter { $0 != "." && $0 != ".." }
    }
}
