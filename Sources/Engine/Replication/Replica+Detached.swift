/// A replica that follows without its journal.
///
/// The entries that a sick disk does not take wait in memory, which is limited. A disk may stay full for days, while the others
/// go on writing. If the replica then took no more entries, nobody could read at this node. So it *detaches* from its journal:
/// it writes nothing any more, drops applied entries from its log, and keeps only the state.
///
/// That breaks no promise, by the rules for every replica whose disk takes nothing (`Replica+Fitness`). It acknowledges nothing
/// that is not on disk, and does not vote, stand or lead. To the others it is a copy that ends where its disk does. After a
/// restart it is just that, and catches up.
///
/// When the disk is well again, a snapshot of the state is written, and then the log after it. The snapshot covers the gap in
/// the journal, as one from a leader would.
///
/// A replica that has much log to apply after a copy detaches too, because one snapshot at the end costs less than one for each
/// time that the log fills up.
///
/// What is applied cannot be taken back without the log since the last snapshot. So a detached replica applies only what is agreed,
/// and a sick disk detaches none under a strategy that commits more than that.
extension Replica {
    /// Whether a follower's sick disk has left so many entries waiting in memory that it should let go of its journal.
    public var mayDetach: Bool {
        // A leader or a candidate needs its journal, and a healthy disk gives no reason to let go of it.
        guard !self.isDetached, self.fitness != .fit, self.role == .follower || self.role == .learner else {
            return false
        }
        // A detached replica keeps no log from which it could rebuild its state after a tail is cut off.
        guard self.strategy.fateOfTail == .replaced, self.isWhole, !self.isParting else { return false }
        let room = min(self.configuration.maxMemoryBytes, self.logShare.bytes / 4)
        return self.memoryBytes >= room / 2
    }

    public mutating func detach(now: Instant, into effects: inout Effects) {
        invariant(self.mayDetach, "lets go of its journal as \(self.role), \(self.fitness)")
        self.fit(.follows, now: now, into: &effects)
        self.isDetached = true
    }

    package mutating func detachForCopy(now: Instant, into effects: inout Effects) {
        invariant(self.role != .leader && self.isWhole, "lets go of its journal for a copy as \(self.role)")
        self.fit(.follows, now: now, into: &effects)
        self.isDetached = true
    }

    /// Drops entries from a detached log. They have to be applied, and not after a snapshot that is being written, since
    /// `attach` needs those. O(entries that go).
    public mutating func forget(through index: LogIndex) {
        defer { self.checkInvariants() }
        // An attached log is shortened only by a snapshot, which stands in for the entries that go.
        guard self.isDetached, index > self.log.baseIndex else { return }
        self.drop(through: index)
    }

    /// A snapshot is in its file. The caller writes its mark, and after it, in the same turn, what the effects have.
    public mutating func attach(after mark: SnapshotMark, into effects: inout Effects) {
        defer { self.checkInvariants() }
        guard self.isDetached else { return }
        invariant(mark.index >= self.log.baseIndex, "log gone after \(mark.index)")
        self.isDetached = false
        self.memoryBytes = 0
        // On disk other entries may stand there, which have been replaced since.
        effects.writes.append(.truncate(self.configuration.group, after: mark.index))
        for index in mark.index..<self.log.lastIndex {
            let entry = self.log.entry(at: index + 1)
            effects.writes.append(.append(entry))
            self.memoryBytes += Log.memoryBytes(of: entry)
        }
        self.write(hardState: self.hardState, into: &effects)
    }

    mutating func journal(_ write: LogWrite, into effects: inout Effects) {
        if !self.isDetached { effects.writes.append(write) }
    }
}
