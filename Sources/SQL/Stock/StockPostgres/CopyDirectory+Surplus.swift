import Catalog
import Platform
import PostgresFailover

/// WAL that this copy has, and the primary lacks.
extension CopyDirectory {
    /// Of one timeline. The beginning is kept, as that is what clients may have heard of.
    private static let maxKeptBytes = 256 << 20

    /// Reads the files, because the server may be unable to start. Each range ends with its readable WAL, and may be empty.
    func surplus(over record: FailoverRecord) -> [(range: WALRange, commits: Int)] {
        let newest = self.newestTimeline
        guard self.has("data"), !self.has(.rewinding), let ancestors = try? self.ancestors(of: newest) else {
            return []
        }
        let history = ancestors + [WALPosition(timeline: newest, lsn: .max)]
        return record.surplus(of: history).map { range in
            var reader = self.reader(at: range.start, limit: range.end, timeline: newest, ancestors: ancestors)
            reader.readAll()
            var found = range
            found.end = reader.end
            return (found, reader.commits)
        }
    }

    /// Saves the WAL for `pg_waldump`, and returns where.
    func keep(_ range: WALRange, _ record: FailoverRecord) throws -> String {
        let name = Self.quarantine(of: range.timeline)
        let folder = "\(self.path)/\(name)"
        let arguments = "--timeline=\(range.timeline) --start=\(range.start.postgresText) --end="
        if (try? self.read(name + "/range"))?.hasPrefix(arguments) == true { return folder }
        self.remove(name)
        self.forgetOldSurplus(record)
        for directory in [self.path + "/quarantine", folder] { try Files.makeDirectory(directory) }

        let budget = self.budget
        let room = LSN(clamping: min(Self.maxKeptBytes, budget.free - budget.reserve / 2))
        let first = range.start - range.start % Self.segmentBytes
        let end = min(range.end, first + max(1, room / Self.segmentBytes) * Self.segmentBytes)
        let present = self.walFiles
        for start in stride(from: first, to: end, by: Int(Self.segmentBytes)) {
            let segment = Self.segment(at: WALPosition(timeline: range.timeline, lsn: start))
            // Where the timeline ends, the copy may have only the next one's file, which begins with the same bytes.
            guard let source = present.first(where: { $0 >= segment && $0.dropFirst(8) == segment.dropFirst(8) })
            else { continue }
            try Files.replace(
                "\(folder)/\(segment)", with: Files.read("\(self.data)/pg_wal/\(source)"), directory: folder)
        }
        try self.write(arguments + end.postgresText + "\n", to: name + "/range")
        for directory in [self.path + "/quarantine", self.path] { try Files.syncDirectory(directory) }
        return folder
    }

    /// Makes room for one more. What no client can have heard of goes first.
    private func forgetOldSurplus(_ record: FailoverRecord) {
        let lost = Set(record.losses.filter { $0.lostBytes != 0 }.map { Self.quarantine(of: $0.ended.term) })
        let kept = Files.list(self.path + "/quarantine").map { "quarantine/" + $0 }
        let byWorth = kept.filter { !lost.contains($0) } + kept.filter(lost.contains)
        for name in byWorth.dropLast(WALLoss.maxQuarantined - 1) { self.remove(name) }
    }
}
