import Replication

/// A read that waits for the state's time, because its key has expired by this node's clock and not by the last entry's.
///
/// The next entry usually settles it, but that entry may be old:
///
/// 1. A write is proposed, and the disks stall for a second. A key expires meanwhile.
/// 2. A read of that key waits. The write is committed, with the time at which it was proposed.
/// 3. By that time the key is alive, although it has been over for most of a second.
///
/// So the read asks a second time, and only an entry beyond the log of that moment overrules this node's clock.
struct AwaitedTime {
    /// The applied index at the last try.
    private var triedAt: LogIndex?
    /// The end of the log at the second try.
    private var logEnd: LogIndex?

    /// Whether the state has advanced since the last try. The answer depends on the applied index alone, which does not
    /// change while a try is paused.
    func isWorthTrying(at applied: LogIndex) -> Bool { self.triedAt.map { applied > $0 } ?? true }

    /// Whether the read must go by the state's time, whatever this node's clock says.
    func isSettled(at applied: LogIndex) -> Bool { self.logEnd.map { applied > $0 } ?? false }

    /// - Returns: whether to ask for a time entry.
    mutating func triedInVain(at applied: LogIndex, logEnd: LogIndex) -> Bool {
        defer { self.triedAt = applied }
        // The read asks at most twice. The end of the log is noted only once, or steady writes would keep moving it.
        guard self.logEnd == nil else { return false }
        if self.triedAt != nil { self.logEnd = logEnd }
        return true
    }
}
