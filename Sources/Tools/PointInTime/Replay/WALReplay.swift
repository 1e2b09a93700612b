import Archiving
import BackupFormat
import PostgresFailover
import Replication
import StockPostgres

/// Follows PostgreSQL's WAL from a base, verifies each record, and stops before the first commit that its part leaves out.
final class WALReplay: StreamReplay {
    /// Concurrent commits reach the WAL a little out of the order of their times.
    private static let disorder = Nanoseconds.seconds(1)

    private(set) var position: StreamPosition
    private(set) var time: WallTime
    /// Gets the WAL, unless only events are wanted.
    var copy: PostgresRebuild?
    var watch: TransactionWatch?
    /// The time of the commit that it has stopped before.
    private(set) var firstLeftOut: WallTime?
    /// The end of the last commit that is left out although its time is within the limit, because the clock has gone back.
    private(set) var lastMissed: UInt64?
    private let part: ReplayPlan.Part
    /// It reads on after it has stopped.
    private var read: StreamPosition
    /// What it has read is complete up to this time.
    private var readUntil = WallTime(nanoseconds: 0)

    init(_ part: ReplayPlan.Part) {
        self.position = part.base.base.position
        self.time = part.base.base.time
        self.part = part
        self.read = self.position
    }

    func take(_ stretch: Stretch) throws -> Bool {
        let start = self.read.index
        // A stretch lies on one timeline, which may begin with it.
        let isOnTimeline = stretch.from == self.read || stretch.to.hash == self.read.hash
        guard isOnTimeline, stretch.from.index <= start, start < stretch.to.index else {
            return self.firstLeftOut == nil
        }
        let bytes = stretch.body.dropFirst(Int(start - stretch.from.index))
        var reader = WALReader(bytes, at: start, segmentBytes: PostgresRebuild.segmentBytes)
        let hadStopped = self.firstLeftOut != nil
        var end = start
        // Where a sequence first changes after the last commit that is included.
        var uncommittedChange: UInt64?
        while reader.end < stretch.to.index, reader.readRecord() == nil {
            if case .commit(let commit) = reader.record { self.note(commitAt: commit.time, endingAt: reader.end) }
            guard self.firstLeftOut == nil else { continue }
            self.watch?.read(reader.record, endingAt: reader.end, tablesAfterwards: stretch.tables)
            if case .commit = reader.record { uncommittedChange = nil }
            if reader.changesSequence, self.isPastBase { uncommittedChange = uncommittedChange ?? end }
            end = reader.end
        }
        guard self.firstLeftOut != nil || end >= stretch.to.index else {
            throw BackupError("its WAL is invalid at \(end.postgresText)")
        }
        let copied = self.firstLeftOut == nil ? end : uncommittedChange ?? end
        if !hadStopped { try self.copy?.append(bytes.prefix(Int(copied - start)), on: stretch.to.wal.timeline) }
        if end > start { self.position = StreamPosition(index: end, hash: stretch.to.hash) }
        self.read = stretch.to
        self.readUntil = stretch.until
        return self.firstLeftOut == nil
    }

    /// A base needs all WAL that was written while it was taken.
    private var isPastBase: Bool { max(self.time, self.readUntil) > self.part.base.base.time }

    private func note(commitAt time: WallTime, endingAt end: UInt64) {
        let isIncluded = self.part.includes(end, at: time)
        if let firstLeftOut {
            if isIncluded, time.nanoseconds &+ Self.disorder < firstLeftOut.nanoseconds { self.lastMissed = end }
        } else if isIncluded {
            self.time = max(self.time, time)
        } else {
            self.firstLeftOut = time
        }
    }
}
