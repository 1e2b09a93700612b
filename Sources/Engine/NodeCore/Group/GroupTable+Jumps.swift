import Replication

/// A leader logs the jumps of its cache's clock, so that any later leader can undo them (decision 0079).
extension GroupTable {
    /// The time for an entry that is about to be proposed. If the clock has jumped since the last entry, this first proposes
    /// one that says so. A failover therefore cannot keep the new time and lose the record of its jump.
    func timeOfNextEntry(in group: Group) -> WallTime {
        let time = self.time(of: group)
        guard let jump = self.unloggedJump(of: group) else { return time }
        // Just after a start, a node may not know the version yet. It then owes the entry until it does.
        group.clock.owedJump = jump
        // An older program would not know the entry.
        guard self.mayLogJumps(of: group) else { return time }
        let payload = ClockChange.jump(jump).payload
        let result = group.replica.propose(.time, payload: payload, wall: time, now: self.now, into: &group.effects)
        // A jump whose entry was refused stays owed, and is proposed with the next entry.
        if case .accepted = result { group.clock.owedJump = nil }
        return time
    }

    func mayLogJumps(of group: Group) -> Bool {
        self.learnVersion(fromLogOf: group)
        return group.clocked?.takesCorrections == true || self.entryVersion >= Feature.correctedClocks.version
    }

    /// The jump of the group's clock that no entry records yet, in entries' times.
    func unloggedJump(of group: Group) -> Range<WallTime>? {
        let end = group.clock.jumpedTo
        let owed = group.clock.owedJump
        // A jump that the log's time has passed is logged already, or owed. Only caches have a clock that can be set
        // back.
        guard end > group.replica.log.lastTime, group.clocked != nil else { return owed }
        guard let start = self.timeBeforeJump(of: group), start < end else { return owed }
        // A small step is no jump, and needs no entry.
        guard start.distance(to: end) > self.configuration.clockRules.leap else { return owed }
        return min(start, owed?.lowerBound ?? start)..<end
    }

    /// A log that has no time yet takes the time that this node would expect if no clock had jumped since its start.
    private func timeBeforeJump(of group: Group) -> WallTime? {
        let logged = group.replica.log.lastTime
        guard logged.nanoseconds == 0 else { return logged }
        return self.earliestReading?.projected(to: group.clock.jumpedAt)
    }
}
