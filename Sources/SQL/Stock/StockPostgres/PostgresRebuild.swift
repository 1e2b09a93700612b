package import Archiving
import ByteText
import Glibc
package import Journal
import Platform
package import PostgresFailover
import PostgresRelay
import Replication

extension StreamPosition {
    package init(_ position: WALPosition) {
        self.init(index: position.lsn, hash: Hash128(low: UInt64(position.timeline), high: 0))
    }

    package var wal: WALPosition { WALPosition(timeline: Int(clamping: self.hash.low), lsn: self.index) }
}

/// Builds a copy from a base and the WAL after it, in the directory of a node that has not started yet.
///
/// The WAL ends where the caller stops adding to it, so the server needs no recovery target.
package struct PostgresRebuild {
    package static let segmentBytes = CopyDirectory.segmentBytes

    private let group: GroupID
    private let directory: CopyDirectory
    private var end: WALPosition
    private var ancestors: [WALPosition] = []

    /// - Parameters:
    ///   - path: the node's directory.
    ///   - read: returns exactly so many bytes of the base's tar file.
    package init(_ base: Base, in path: String, read: (Int) throws -> [UInt8]) throws {
        self.group = base.stream.group
        self.directory = CopyDirectory(of: self.group, in: path + "/postgres")
        self.end = base.position.wal
        close(try self.directory.lock { false })
        try self.directory.makeEmpty("data")
        while let member = try TarMember(header: read(TarMember.blockBytes)) { try self.extract(member, read) }
        try self.directory.writeHistory([], of: self.end.timeline)
    }

    private func extract(_ member: TarMember, _ read: (Int) throws -> [UInt8]) throws {
        let path = "\(self.directory.data)/\(member.path)"
        guard let size = member.size else { return try Files.makeDirectory(path) }
        let file = try Files.create(path)
        defer { close(file) }
        let pieceBytes = 1 << 20
        for offset in stride(from: 0, to: size, by: pieceBytes) {
            try Files.write(file, try read(min(pieceBytes, size - offset)), at: offset, path: path)
        }
        _ = try read(member.paddingBytes)
    }

    /// - Parameter programs: PostgreSQL's directory, or nil to look in the usual places.
    package func requirePrograms(in programs: String?) throws {
        let version = try self.directory.read("data/PG_VERSION").trimmed
        guard !Installation.all(in: programs).contains(where: { "\($0.version)" == version }) else { return }
        throw Failure(
            "this machine lacks PostgreSQL \(version): install it, or name its programs in KINTSUGI_POSTGRES_BIN")
    }

    /// The bytes follow those before. A later timeline begins with them.
    package mutating func append(_ bytes: ArraySlice<UInt8>, on timeline: Int) throws {
        guard !bytes.isEmpty else { return }
        if timeline != self.end.timeline { try self.begin(timeline) }
        var rest = bytes
        while !rest.isEmpty {
            let offset = Int(self.end.lsn % Self.segmentBytes)
            let part = rest.prefix(Int(Self.segmentBytes) - offset)
            let path = self.segment(at: self.end)
            let file = try Files.create(path, truncates: false)
            defer { close(file) }
            guard ftruncate(file, off_t(Self.segmentBytes)) == 0 else { throw Failure(call: "truncate \(path)") }
            try part.withUnsafeBytes { try Files.write(file, $0, at: offset, path: path) }
            self.end.lsn += LSN(part.count)
            rest = rest.dropFirst(part.count)
        }
    }

    /// As a promotion does, it copies the current segment.
    private mutating func begin(_ timeline: Int) throws {
        let next = WALPosition(timeline: timeline, lsn: self.end.lsn)
        if access(self.segment(at: self.end), F_OK) == 0 {
            try Salvage.copy(self.segment(at: self.end), to: self.segment(at: next))
        }
        self.ancestors.append(self.end)
        try self.directory.skipTimelines(after: self.end.timeline, before: timeline)
        try self.directory.writeHistory(self.ancestors, of: timeline)
        self.end = next
    }

    private func segment(at position: WALPosition) -> String {
        "\(self.directory.data)/pg_wal/\(CopyDirectory.segment(at: position))"
    }

    /// Makes the new node the space's only holder.
    ///
    /// - Parameter isDurable: false for a directory that need not outlast a power cut.
    package func complete(_ draft: inout Salvage.Draft, isDurable: Bool) throws {
        try Self.handOver(self.directory.data, isDurable: isDurable)
        try Files.syncDirectory(self.directory.path)
        guard let salvage = PostgresSalvage(self.group, at: draft.path), salvage.end == self.end else {
            throw Failure("its WAL does not lead from the base to \(self.end.lsn.postgresText)")
        }
        try salvage.appoint(in: &draft)
    }

    /// Makes the files the data of that directory, which has none. PostgreSQL syncs them as it recovers.
    func move(into other: CopyDirectory) throws {
        try Self.handOver(self.directory.data, isDurable: false)
        try Files.rename(self.directory.data, other.data, directory: other.path)
    }

    package func discard() { self.directory.removeAll() }

    /// Gives the files to PostgreSQL's user.
    private static func handOver(_ path: String, isDurable: Bool) throws {
        for name in Files.list(path) { try Self.handOver("\(path)/\(name)", isDurable: isDurable) }
        let file = try Files.open(path, O_RDONLY)
        defer { close(file) }
        guard fchown(file, ChildProcess.user.id, ChildProcess.user.group) == 0, !isDurable || fsync(file) == 0 else {
            throw Failure(call: "write \(path)")
        }
    }
}

/// A file or a directory in the tar file of `pg_basebackup`.
private struct TarMember {
    static let blockBytes = 512

    /// Relative, and never above its start.
    let path: String
    /// Nil for a directory.
    let size: Int?

    var paddingBytes: Int { (Self.blockBytes - (self.size ?? 0) % Self.blockBytes) % Self.blockBytes }

    /// Nil at the end of the file.
    init?(header: [UInt8]) throws {
        func text(_ field: Range<Int>) -> String { String(decoding: header[field].prefix { $0 != 0 }, as: UTF8.self) }
        guard header[0] != 0 else { return nil }
        let parts = text(0..<100).fields("/").filter { $0 != "." }
        let kind = text(156..<157)
        guard !parts.contains(".."), ["0", "5"].contains(kind), let size = Int(text(124..<136).trimmed, radix: 8),
            size >= 0
        else { throw Failure("the base holds '\(text(0..<100))', which is no plain file or directory") }
        self.path = parts.joined(separator: "/")
        self.size = kind == "0" ? size : nil
    }
}
