/// A log has a limit in memory, for the times in which no snapshot can be written, so that no entry can be dropped
/// (docs/decisions/0016-bounded-log.md). A follower at the limit silently leaves entries out. Its leader goes on with the
/// others, and finds out where the logs meet when there is room again.
///
/// A follower takes one checkpoint beyond the limit. It still learns the commit index, so it can apply what it has and take a
/// snapshot of that. A leader at the limit refuses clients' commands. It still proposes checkpoints, which bring a snapshot, and
/// the entries that it cannot lead without: its term's first one, and changes of members. All of those are small and rare.
///
/// The limit is twice as high for a follower that does not know its log to be committed, as after a start:
///
/// 1. All logs are full when the power goes. At the start nobody knows that they are committed, and nothing is applied.
/// 2. A leads. Its first entry would commit all before it; the others have no room for it, and nothing to make room with.
extension Replica {
    /// The log is at its limit: what is committed of it has to go first.
    public var isLogFull: Bool { self.log.memoryBytes >= self.logLimit }
    package var logBytes: Int { self.log.memoryBytes }

    /// Sets this log's part of a limit that it shares with other logs. A log that has used its part up is full until the next
    /// call, unless most of it is uncommitted. No snapshot could shorten such logs, and they would block each other for ever.
    package mutating func share(log bytes: Int) {
        self.logShare = (bytes: bytes, isUsedUp: self.log.memoryBytes >= bytes)
    }

    private var logLimit: Int {
        let bytes = self.log.memoryBytes
        let limit = self.configuration.maxLogBytes
        let lowestLimit = self.logShare.isUsedUp ? min(limit, self.logShare.bytes) : limit
        // Counting the uncommitted bytes visits their entries, so it is done only for a log that has reached a limit.
        guard bytes >= lowestLimit else { return limit }
        // A halted state waits for a later entry, and no snapshot can make room for that one.
        if self.isHalted { return 2 * limit }
        let uncommittedBytes = self.log.memoryBytes(after: self.commitIndex)
        let isOnlyShareUsedUp = bytes < limit
        if isOnlyShareUsedUp { return uncommittedBytes > bytes / 2 ? limit : bytes }
        return uncommittedBytes > limit / 2 ? 2 * limit : limit
    }

    func hasRoom(for kind: EntryKind) -> Bool {
        switch kind {
        case .checkpoint, .membership, .empty, .decision: true
        case .commands, .time, .session: self.log.memoryBytes < self.configuration.maxLogBytes
        }
    }

    /// Removes the append's entries for which there is no room. Those at indexes that the log has need none. O(entries).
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
