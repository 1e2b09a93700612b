import ByteText
import FoundationEssentials
import Glibc
import Journal
import Platform
import PostgresFailover
import PostgresRelay
import Replication

/// `postgres/NUMBER` in the node's directory. PostgreSQL's user owns only `data` and `run`, which has its socket.
struct CopyDirectory: Sendable {
    enum Mark: String {
        case rewinding, damaged
    }

    static let serverPort = 5432
    /// `postgres.log` is rotated at this size, and one older file is kept.
    private static let maxLogBytes = 16 << 20

    let parent: String
    private(set) var path: String
    private let gauge: DiskGauge
    var data: String { self.path + "/data" }
    var log: String { self.path + "/postgres.log" }
    /// Within the node's directory.
    var relativePath: String { self.path.fields("/").suffix(2).joined(separator: "/") }

    init(of group: GroupID, in parent: String, gauge: DiskGauge = DiskGauge(wantedMargin: 0)) {
        self.gauge = gauge
        self.parent = parent
        self.path = "\(parent)/\(group.rawValue >> 32)"
    }

    /// Within it, where an upgrade builds the new version's copy.
    var staging: CopyDirectory {
        var staging = self
        staging.path += "/" + Self.stagingName
        return staging
    }

    func has(_ name: String) -> Bool { access("\(self.path)/\(name)", F_OK) == 0 }
    func has(_ mark: Mark) -> Bool { self.has(mark.rawValue) }
    func set(_ mark: Mark) throws { try self.write("", to: mark.rawValue) }

    func clear(_ mark: Mark) throws {
        if unlink("\(self.path)/\(mark.rawValue)") == 0 { try Files.syncDirectory(self.path) }
    }

    func connect() throws -> Wire {
        try Wire.withAddress(in: self.path + "/run", port: Self.serverPort) { try Wire(to: $0, within(.seconds(1))) }
    }

    /// Returns a descriptor for a child. All its descendants inherit it, so the lock lasts until the last of them has ended, even
    /// if the node was killed.
    func lock(_ keepWaiting: KeepWaiting) throws -> Int32 {
        if !self.has("run") {
            for directory in [self.parent, self.path] {
                try Files.makeDirectory(directory)
                try Files.syncDirectory(directory + "/..")
            }
            try self.makeEmpty("run")
        }
        // The sockets ask for no password, and rely on this.
        guard chmod(self.parent, 0o700) == 0, chmod(self.path, 0o755) == 0 else {
            throw Failure(call: "chmod \(self.path)")
        }
        let descriptor = try Files.open(self.path, O_RDONLY | O_DIRECTORY)
        while flock(descriptor, LOCK_EX | LOCK_NB) != 0 {
            usleep(5000)
            if keepWaiting() { continue }
            close(descriptor)
            throw Failure("an earlier PostgreSQL process still uses \(self.path)")
        }
        return descriptor
    }

    /// For PostgreSQL's user.
    func makeEmpty(_ name: String) throws {
        self.remove(name)
        try Files.makeDirectory("\(self.path)/\(name)")
        lchown("\(self.path)/\(name)", ChildProcess.user.id, ChildProcess.user.group)
    }

    func remove(_ name: String) { try? FileManager.default.removeItem(atPath: "\(self.path)/\(name)") }
    func removeAll() { try? FileManager.default.removeItem(atPath: self.path) }

    func rename(_ name: String, to other: String) throws {
        try Files.rename("\(self.path)/\(name)", "\(self.path)/\(other)", directory: self.path)
    }

    func read(_ name: String) throws -> String {
        String(decoding: try Files.read("\(self.path)/\(name)"), as: UTF8.self)
    }

    /// Replaces a file in one step, and gives it to PostgreSQL's user.
    func write(_ text: String, to name: String, durably: Bool = true) throws {
        try self.write(bytes: Array(text.utf8), to: name, durably: durably)
    }

    func write(bytes: [UInt8], to name: String, durably: Bool) throws {
        let (temporary, file) = (self.path + "/writing", "\(self.path)/\(name)")
        let descriptor = try Files.open(temporary, O_WRONLY | O_CREAT | O_TRUNC)
        defer { close(descriptor) }
        try Files.write(descriptor, bytes, at: 0, path: file)
        fchown(descriptor, ChildProcess.user.id, ChildProcess.user.group)
        if durably { try Files.sync(descriptor, path: file) }
        guard Glibc.rename(temporary, file) == 0 else { throw Failure(call: "rename \(file)") }
        if durably, let directory = file.cut(atLast: "/")?.before { try Files.syncDirectory(directory) }
    }

    /// Of the files in a directory and below it.
    func bytes(in name: String) -> Int {
        var status = stat()
        guard lstat("\(self.path)/\(name)", &status) == 0 else { return 0 }
        guard status.st_mode & S_IFMT == S_IFDIR else { return status.st_size }
        return Files.list("\(self.path)/\(name)").reduce(0) { $0 + self.bytes(in: "\(name)/\($1)") }
    }

    /// Before the copy's directory is made, the disk is that of its parent.
    var budget: DiskBudget {
        let room = self.gauge.room(around: self.path)
        return DiskBudget(room == .unlimited ? self.gauge.room(around: self.parent) : room)
    }

    // MARK: The server's log

    var logBytes: Int { self.bytes(in: "postgres.log") }

    /// Its last lines, from that offset on at most.
    func logTail(after offset: Int) -> [String] {
        guard let descriptor = try? Files.open(self.log, O_RDONLY) else { return [] }
        defer { close(descriptor) }
        let size = Files.size(descriptor)
        let wasRotated = size < offset
        let start = max(wasRotated ? 0 : offset, size - 4096)
        let bytes = try? Files.read(descriptor, at: start, count: 4096, path: self.log)
        return String(decoding: bytes ?? [], as: UTF8.self).fields("\n")
    }

    func rotateLog() {
        guard self.logBytes > Self.maxLogBytes else { return }
        self.remove("postgres.log.1")
        try? FileManager.default.copyItem(atPath: self.log, toPath: self.log + ".1")
        truncate(self.log, 0)
    }
}
