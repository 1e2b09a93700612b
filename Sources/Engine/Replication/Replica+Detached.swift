/// A replica that follows without its journal.
///
/// What a sick disk does not take waits in memory, and memory ends. A full disk may stay full for days, while the others go on
/// writing: were nothing taken in from then on, nobody could read at this node, though it hears all there is. So the replica lets
/// go of its journal: what it takes in is written nowhere, what is applied goes from the log, and the state is all that is left.
///
/// This breaks no promise, by the rules that hold for every replica whose disk takes nothing (`Replica+Fitness`): it neither
/// acknowledges what is not on disk, nor votes, nor stands, nor leads. To the others it is a copy that ends where its disk
/// does. A start finds just that, and catches up.
///
/// When the disk is well again a snapshot of the state is written, and then what the log has after it. From there on the journal
/// is complete again: a gap that a snapshot covers is none, as with one that comes from a leader.
///
/// A replica that has much log to take after a copy does the same: one snapshot at the end costs less than one for each log's worth.
///
/// What is applied cannot be taken back without the log since the last snapshot. So a detached replica applies only what is agreed,
/// and a sick disk detaches none under a strategy that commits more than that.
extension Replica {
    /// Most of the room is used up for what waits for the disk.
    public var mayDetach: Bool {
        !self.isDetached && self.fitness != .fit && (self.role == .follower || self.role == .learner)
            && self.strategy.fateOfTail == .replaced && self.isWhole && !self.isParting
            && self.memoryBytes >= min(self.configuration.maxMemoryBytes, self.logShare.bytes / 4) / 2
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

    /// Entries that are applied, and that no snapshot under way has to be followed by. O(entries that go).
    public mutating func forget(through index: LogIndex) {
        defer { self.checkInvariants() }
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
