import Archiving
import BackupFormat
import PostgresFailover
import Replication
import StockPostgres

/// Follows PostgreSQL's WAL from a base, verifies each record, and stops before the first commit that its part leaves out.
final class WALReplay: StreamReplay {
    private(set) var position: StreamPosition
    private(set) var time: WallTime
    /// Gets the WAL, unless only events are wanted.
    var copy: PostgresRebuild?
    var watch: TransactionWatch?
    private let part: ReplayPlan.Part

    init(_ part: ReplayPlan.Part) {
        self.position = part.base.base.position
        self.time = part.base.base.time
        self.part = part
    }

    func take(_ stretch: Stretch) throws -> Bool {
        let start = self.position.index
        // A stretch lies on one timeline, which may begin with it.
        let isOnTimeline = stretch.from == self.position || stretch.to.hash == self.position.hash
        guard isOnTimeline, stretch.from.index <= start, start < stretch.to.index else { return true }
        let bytes = stretch.body.dropFirst(Int(start - stretch.from.index))
        var reader = WALReader(bytes, at: start, segmentBytes: PostgresRebuild.segmentBytes)
        var end = start
        var isWithinLimit = true
        while isWithinLimit, end < stretch.to.index {
            guard reader.readRecord() == nil else { throw BackupError("its WAL is invalid at \(end.postgresText)") }
            if case .commit(let commit) = reader.record {
                isWithinLimit = self.part.includes(reader.end, at: commit.time)
                if isWithinLimit { self.time = max(self.time, commit.time) }
            }
            guard isWithinLimit else { break }
            self.watch?.read(reader.record, endingAt: reader.end, tablesAfterwards: stretch.tables)
            end = reader.end
        }
        try self.copy?.append(bytes.prefix(Int(end - start)), on: stretch.to.wal.timeline)
        if end > start { self.position = StreamPosition(index: end, hash: stretch.to.hash) }
        return isWithinLimit
    }
}
