import Replication

/// A leader logs the jumps of its cache's clock, and undoes them (decision 0079). Any later leader can go on from the log.
extension GroupTable {
    /// Readings of clocks that agree can be a second apart, and arrive late.
    private static let reportedError = Nanoseconds.seconds(2)
    /// Expired keys are freed once a second.
    private static let usualBacklog = Nanoseconds.seconds(2)

    /// What a majority of all nodes' clocks show; nil if they differ.
    private var agreedTime: WallTime? {
        let membership = self.system.replica.membership
        let reached = WallTime(nanoseconds: self.wallReached(by: membership))
        let isAgreed = Quorum.decides(membership) { member in
            WallTime(nanoseconds: self.wall(of: member.node)).distance(to: reached)
                <= self.configuration.clockRules.leap
        }
        return isAgreed && reached.nanoseconds > 0 ? reached : nil
    }

    /// At each tick.
    func watchClocks() {
        self.clockAgreement.note(self.agreedTime, now: self.now, by: self.configuration.clockRules)
    }

    /// The time for an entry that is about to be proposed. If the clock has jumped since the last entry, this first proposes
    /// one that says so. A failover therefore cannot keep the new time and lose the record of its jump.
    func timeOfNextEntry(in group: Group) -> WallTime {
        let time = self.time(of: group)
        if let end = self.unloggedJump(of: group) {
            let payload = ClockChange.jump(to: end).payload
            _ = group.replica.propose(.time, payload: payload, wall: time, now: self.now, into: &group.effects)
        }
        return time
    }

    /// Where such a jump has ended. A log's first time is none, because nothing would limit how far it could be undone.
    private func unloggedJump(of group: Group) -> WallTime? {
        let end = group.clock.jumpedTo
        let logged = group.replica.log.lastTime
        guard end > logged, end.distance(to: logged) > self.configuration.clockRules.leap, logged.nanoseconds > 0,
            let state = group.clocked
        else { return nil }
        self.learnVersion(fromLogOf: group)
        return state.takesCorrections || self.entryVersion >= Feature.correctedClocks.version ? end : nil
    }

    /// The time to which this node is to set the group's clock back now, if any.
    func correctionDue(in group: Group) -> WallTime? {
        guard group.isLeader, group.hasState, let state = group.clocked else { return nil }
        // The group's own voters have to agree with the majority, or they would set its clock forward again.
        let target = WallTime(nanoseconds: self.wallReached(by: group.replica.membership))
        guard self.clockAgreement.vouches(for: target, now: self.now, by: self.configuration.clockRules) else {
            return nil
        }
        let time = self.time(of: group)
        var clock = state.clock
        if let end = self.unloggedJump(of: group) { clock.noteJump(from: group.replica.log.lastTime, to: end) }
        guard clock.setBack(to: target, at: time) != nil else { return nil }
        // A correction frees all that is over at once. So the many keys that a jump ends go first, a slice with each entry.
        if let next = group.machine.nextChange, next < time, next.distance(to: time) > Self.usualBacklog { return nil }
        return target
    }

    /// A cache whose log has no time yet needs no entry to undo a jump. Each node sets its own clock anew.
    func forgetJump(ofUnused group: Group) {
        guard group.clocked != nil, group.replica.log.lastTime.nanoseconds == 0, let agreed = self.agreedTime,
            self.clockAgreement.vouches(for: agreed, now: self.now, by: self.configuration.clockRules)
        else { return }
        group.clock = StateClock()
    }

    /// Whether the log has a later time than this node's clock, in entries that are not applied yet. One may be a correction:
    ///
    /// 1. All nodes start after an hour's rest. The new leader has yet to apply the correction, so the log seems to be ahead.
    /// 2. A lock that it granted now would have the last entry's time, and expire when the clock catches up on that hour.
    func awaitsCorrection(of group: Group) -> Bool {
        guard group.clocked != nil, group.appliedIndex < group.replica.lastIndex else { return false }
        let time = self.time(of: group)
        let logged = group.replica.log.lastTime
        return logged > time && logged.distance(to: time) > self.configuration.clockRules.leap
    }

    /// How far the clock of a cache that this node leads is ahead of a majority's. Nil if it is right, or if nobody can tell.
    func clockError(of group: Group) -> Int64? {
        guard group.isLeader, group.clocked != nil, let agreed = self.agreedTime else { return nil }
        _ = self.time(of: group)
        let clock = group.clock
        let distance = clock.time.distance(to: agreed)
        guard distance > Self.reportedError else { return nil }
        return clock.time > agreed ? Int64(clamping: distance) : -Int64(clamping: distance)
    }
}
