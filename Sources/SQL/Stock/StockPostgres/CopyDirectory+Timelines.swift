import ByteText
import Platform
import PostgresFailover
import PostgresRelay

/// PostgreSQL takes the last history file of an unbroken series for the newest timeline, and promotes to the next number. The node
/// writes these files, so that the numbers are the record's (rule 3).
extension CopyDirectory {
    static func quarantine(of timeline: Int) -> String { "quarantine/" + self.digits(LSN(clamping: timeline)) }

    /// A promotion copies the current segment, and each standby fetches it again, so small ones shorten a failover.
    static let segmentMegabytes: LSN = 4
    static let segmentBytes = Self.segmentMegabytes << 20

    var walFiles: [String] { Files.list(self.data + "/pg_wal") }

    var walBytes: Int { self.walFiles.count { !$0.utf8.contains(UInt8(ascii: ".")) } * Int(Self.segmentBytes) }

    var newestTimeline: Int {
        self.walFiles.compactMap { $0.removing(suffix: ".history") }.last.flatMap { Int($0, radix: 16) } ?? 1
    }

    static func segment(at position: WALPosition) -> String {
        [LSN(position.timeline), position.lsn >> 32, (position.lsn & 0xffff_ffff) / Self.segmentBytes].map(Self.digits)
            .joined()
    }

    func endOfSegments(in data: String) -> LSN? {
        let numbers = Files.list("\(self.path)/\(data)/pg_wal").compactMap { LSN($0.dropFirst(8), radix: 16) }
        guard let last = numbers.max() else { return nil }
        let low: LSN = last & 0xffff_ffff
        return (last - low) &+ (low + 1) * Self.segmentBytes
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

    /// Where a replay of the stopped copy would begin.
    var storedRedo: LSN? {
        // Of the latest checkpoint's redo position in `ControlFileData`.
        let offset = 40
        guard let control = try? Files.read(self.data + "/global/pg_control"), control.count >= offset + 8 else {
            return nil
        }
        return control.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: LSN.self) }
    }

    /// Where a replay of the stopped copy would end, found without PostgreSQL's programs. Nil if it could not begin.
    var storedEnd: WALPosition? {
        var timeline = self.newestTimeline
        guard let redo = self.storedRedo, var ancestors = try? self.ancestors(of: timeline) else { return nil }
        while true {
            var reader = self.reader(at: redo, limit: .max, timeline: timeline, ancestors: ancestors)
            reader.readAll()
            // A standby fetches a new timeline's first segment from its start, and may not have reached the fork.
            guard let fork = ancestors.popLast(), reader.end <= fork.lsn else {
                return reader.end > redo ? WALPosition(timeline: timeline, lsn: reader.end) : nil
            }
            timeline = fork.timeline
        }
    }

    /// Whether any sound record comes after the one that begins at `end`, which may be corrupt.
    func hasRecord(beyond end: WALPosition) -> Bool {
        let timelines = Set(self.walFiles.compactMap { Int($0.prefix(8), radix: 16) }).filter { $0 >= end.timeline }
        let first: LSN = end.lsn - end.lsn % WALReader.pageBytes
        let addresses = stride(from: first, to: self.endOfSegments(in: "data") ?? 0, by: Int(WALReader.pageBytes))
        return timelines.contains { timeline in
            let load = self.pages(of: timeline, [])
            return addresses.contains { Self.hasRecord(onPage: $0, beyond: end.lsn, load) }
        }
    }

    private static func hasRecord(onPage address: LSN, beyond end: LSN, _ load: @escaping (LSN) -> [UInt8]?) -> Bool {
        guard let page = load(address), page.count == Int(WALReader.pageBytes) else { return false }
        /// A page's header has its own address there, and a record's that of the record before. Both are old in a recycled segment.
        func link(at offset: Int) -> LSN {
            page.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset + 8, as: LSN.self) }
        }
        guard link(at: 0) == address else { return false }
        for offset in stride(from: 8, to: page.count - 8, by: 8) {
            let (previous, start) = (link(at: offset), address + LSN(offset))
            guard end <= previous, previous < start else { continue }
            var reader = WALReader(at: start, segmentBytes: Self.segmentBytes, load: load)
            if reader.readRecord() == nil { return true }
        }
        return false
    }

    /// Reads the newest timeline's history as PostgreSQL does: of each segment, the file of the latest timeline that has one.
    func reader(at start: LSN, limit: LSN = .max) throws -> WALReader {
        let newest = self.newestTimeline
        return self.reader(at: start, limit: limit, timeline: newest, ancestors: try self.ancestors(of: newest))
    }

    func reader(at start: LSN, limit: LSN, timeline: Int, ancestors: [WALPosition]) -> WALReader {
        WALReader(at: start, limit: limit, segmentBytes: Self.segmentBytes, load: self.pages(of: timeline, ancestors))
    }

    /// Gives the page at an address of that history.
    func pages(of timeline: Int, _ ancestors: [WALPosition]) -> (LSN) -> [UInt8]? {
        let timelines = ancestors.map(\.timeline) + [timeline]
        let beginnings = zip(timelines, [0] + ancestors.map(\.lsn)).map { WALPosition(timeline: $0, lsn: $1) }
        var cached: (start: LSN, bytes: [UInt8]) = (0, [])
        return { address in
            let offset = address % Self.segmentBytes
            if cached.start != address - offset || cached.bytes.isEmpty {
                let names = beginnings.reversed().filter { $0.lsn < address - offset + Self.segmentBytes }.map {
                    "data/pg_wal/" + Self.segment(at: WALPosition(timeline: $0.timeline, lsn: address))
                }
                let bytes = names.first { self.has($0) }.flatMap { try? Files.read("\(self.path)/\($0)") }
                cached = (address - offset, bytes ?? [])
            }
            return Array(cached.bytes.dropFirst(Int(offset)).prefix(Int(WALReader.pageBytes)))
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

    func writeHistory(_ ancestors: [WALPosition], of timeline: Int) throws {
        let lines = ancestors.map { "\($0.timeline)\t\($0.lsn.postgresText)\tfailover\n" }
        try self.write(lines.isEmpty ? "# skipped\n" : lines.joined(), to: Self.history(of: timeline))
    }

    private static func history(of timeline: Int) -> String { "data/pg_wal/\(Self.digits(LSN(timeline))).history" }

    static func digits(_ number: LSN) -> String {
        String(("0000000" + String(number, radix: 16, uppercase: true)).suffix(8))
    }
}
