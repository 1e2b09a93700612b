import ByteText
import Platform
import PostgresFailover

/// PostgreSQL takes the last history file of an unbroken series for the newest timeline, and promotes to the next number. The node
/// writes these files, so that the numbers are the record's (rule 3).
extension CopyDirectory {
    static func quarantine(of timeline: Int) -> String { "quarantine/" + self.digits(LSN(clamping: timeline)) }

    /// A promotion copies the current segment, and each standby fetches it again, so small ones shorten a failover.
    static let segmentMegabytes: LSN = 4
    static let segmentBytes = Self.segmentMegabytes << 20

    var walFiles: [String] { Files.list(self.data + "/pg_wal") }

    var newestTimeline: Int {
        self.walFiles.compactMap { $0.removing(suffix: ".history") }.last.flatMap { Int($0, radix: 16) } ?? 1
    }

    static func segment(at position: WALPosition) -> String {
        [LSN(position.timeline), position.lsn >> 32, (position.lsn & 0xffff_ffff) / Self.segmentBytes].map(Self.digits)
            .joined()
    }

    /// Empty for the first timeline, and for one that was skipped.
    func ancestors(of timeline: Int) throws -> [WALPosition] {
        guard timeline > 1 else { return [] }
        return try self.read(Self.history(of: timeline)).lines.compactMap { line in
            let fields = line.fields("\t")
            guard fields.count >= 2, let parent = Int(fields[0]), let end = LSN(postgres: fields[1]) else { return nil }
            return WALPosition(timeline: parent, lsn: end)
        }
    }

    func skipTimelines(after own: Int, before term: Int) throws {
        for timeline in stride(from: own + 1, to: term, by: 1) { try self.writeHistory([], of: timeline) }
    }

    /// Newest first, so that a running server sees all of them at once.
    func writeHistory(after own: Int, from record: FailoverRecord) throws {
        let ancestors = try self.ancestors(of: own) + record.ancestors.filter { $0.timeline >= own }
        for timeline in stride(from: record.term, to: own, by: -1) {
            let isUsed = timeline == record.term || record.fork(of: timeline) != nil
            try self.writeHistory(isUsed ? ancestors.filter { $0.timeline < timeline } : [], of: timeline)
        }
    }

    /// Its segments and its history file.
    func removeTimeline(_ timeline: Int) throws {
        for name in self.walFiles.reversed() where name.hasPrefix(Self.digits(LSN(timeline))) {
            self.remove("data/pg_wal/" + name)
        }
        guard !self.has(Self.history(of: timeline)) else { throw Failure("cannot delete files in \(self.data)/pg_wal") }
    }

    private func writeHistory(_ ancestors: [WALPosition], of timeline: Int) throws {
        let lines = ancestors.map { "\($0.timeline)\t\($0.lsn.postgresText)\tfailover\n" }
        try self.write(lines.isEmpty ? "# skipped\n" : lines.joined(), to: Self.history(of: timeline))
    }

    private static func history(of timeline: Int) -> String { "data/pg_wal/\(Self.digits(LSN(timeline))).history" }

    static func digits(_ number: LSN) -> String {
        String(("0000000" + String(number, radix: 16, uppercase: true)).suffix(8))
    }
}
