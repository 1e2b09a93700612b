/// A log has a limit in memory. It is there for the time in which no snapshot can be written, so that nothing can go from
/// the log (docs/decisions/0016-bounded-log.md). Whoever is at the limit says nothing of what it does not take: its leader
/// goes on with the others, and finds out where the logs meet when there is room again.
///
/// A follower takes only one checkpoint beyond: it learns the commit index all the same, so that it applies what it has and
/// can take a snapshot of that. A leader refuses what clients want. It still proposes what brings a snapshot (a checkpoint),
/// and what it cannot lead without (its term's first entry, a change of members); all of them are small, and rare.
///
/// The limit is twice as high for a follower that does not know its log to be committed, as after a start:
///
/// 1. All logs are full when the power goes. At the start nobody knows that they are committed, and nothing is applied.
/// 2. A leads. Its first entry would commit all before it; the others have no room for it, and nothing to make room with.
extension Replica {
    /// The log is at its limit: what is committed of it has to go first.
    public var isLogFull: Bool { self.log.memoryBytes >= self.logLimit }
    package var logBytes: Int { self.log.memoryBytes }

    /// So many bytes are this log's part of a limit that it shares with others. One that has them is full until it is told again, but
    /// only where most of it is committed, so that a snapshot makes room: as above, logs that are not known to be would stand in each
    /// other's way for ever.
    package mutating func share(log bytes: Int) { self.logShare = (bytes, self.log.memoryBytes >= bytes) }

    private var logLimit: Int {
        let (bytes, limit) = (self.log.memoryBytes, self.configuration.maxLogBytes)
        guard bytes >= (self.logShare.isUsedUp ? min(limit, self.logShare.bytes) : limit) else { return limit }
        if self.isHalted { return 2 * limit }
        let open = self.log.memoryBytes(after: self.commitIndex)
        if bytes < limit { return open > bytes / 2 ? limit : bytes }
        return open > limit / 2 ? 2 * limit : limit
    }

    func hasRoom(for kind: EntryKind) -> Bool {
        switch kind {
        case .checkpoint, .membership, .empty, .decision: true
        case .commands, .time, .session: self.log.memoryBytes < self.configuration.maxLogBytes
        }
    }

    /// Leaves the entries away for which there is no room. Those whose places are in the log need none. O(entries).
    func cut(_ append: inout Message.Append) {
        guard let last = append.entries.last, last.index > self.log.lastIndex else { return }
        let limit = self.logLimit
        var bytes = self.log.memoryBytes
        var endsWithCheckpoint = self.log.endsWithCheckpoint
        for (at, entry) in append.entries.enumerated() where entry.index > self.log.lastIndex {
            // The writes that fill a leader's log fill its followers' too, and the checkpoint behind them makes room.
            guard bytes < limit || entry.kind == .checkpoint && !endsWithCheckpoint else {
                append.entries.removeSubrange(at...)
                return
            }
            bytes += Log.memoryBytes(of: entry)
            endsWithCheckpoint = entry.kind == .checkpoint
        }
    }
}
