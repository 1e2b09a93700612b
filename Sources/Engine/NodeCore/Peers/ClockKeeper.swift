import Replication

/// Compares the clocks of the caches that this node leads with a majority's, and decides when to set one back (decision 0079).
final class ClockKeeper: CorePart {
    /// Readings of clocks that agree can be a second apart, and arrive late.
    private static let tolerance = Nanoseconds.seconds(2)
    /// Expired keys are freed once a second.
    private static let usualBacklog = Nanoseconds.seconds(2)

    private var agreement = ClockAgreement()

    private var rules: ClockRules { self.configuration.clockRules }

    /// What a majority of all nodes' clocks show; nil if they differ.
    private var agreedTime: WallTime? {
        let membership = self.system.replica.membership
        let reached = WallTime(nanoseconds: self.table.wallReached(by: membership))
        let isAgreed = Quorum.decides(membership) { member in
            WallTime(nanoseconds: self.table.wall(of: member.node)).distance(to: reached) <= self.rules.leap
        }
        return isAgreed && reached.nanoseconds > 0 ? reached : nil
    }

    /// Called before the catalog takes an entry of this run, whose time may be wrong.
    func start() {
        let logged = self.system.replica.log.lastTime
        guard logged.nanoseconds > 0 else { return }
        self.table.earliestReading = ClockReading(logged, at: self.now)
    }

    func tick() {
        let reached = self.table.wallReached(by: self.system.replica.membership)
        self.agreement.note(reached: WallTime(nanoseconds: reached), now: self.now)
        let agreed = self.agreedTime
        self.agreement.note(agreed, now: self.now, by: self.rules)
        if self.table.earliestReading == nil, let agreed {
            self.table.earliestReading = ClockReading(agreed, at: self.now)
        }
    }

    /// Asks for a time entry if there are expired keys to free, or a change of the clock to log. Expired keys are freed
    /// by the next entry, and an idle cache would have none.
    func considerTime(of group: Group) {
        self.forgetJump(ofUnused: group)
        if self.table.isTimeDue(for: group) || self.changeDue(in: group) != nil { group.wantsTime = true }
    }

    /// What this node is to log about the group's clock now, if anything.
    ///
    /// Clocks that nobody saw stepping back have to agree for much longer, because they may be the wrong ones:
    ///
    /// 1. The hosts rest for a night, which counts as a jump. Later they start five hours behind, and without a time server.
    /// 2. If the cache followed them, every session would lose five hours when they are set right.
    func changeDue(in group: Group) -> ClockChange? {
        guard group.isLeader, group.hasState, let state = group.clocked else { return nil }
        // The group's own voters have to agree with the majority, or they would set its clock forward again.
        let target = WallTime(nanoseconds: self.table.wallReached(by: group.replica.membership))
        guard let agreedFor = self.agreement.duration(leadingTo: target, now: self.now, by: self.rules) else {
            return nil
        }
        let time = self.table.time(of: group)
        var clock = state.clock
        if let jump = self.table.unloggedJump(of: group), self.table.mayLogJumps(of: group) { clock.noteJump(jump) }
        // The state refuses to go back by more than its logged jumps, so such an entry would have no effect.
        guard clock.setBack(to: target, at: time) != nil else { return nil }

        let isStepLogged = clock.hasRecentStepBack(at: time)
        let error = group.clock.time.distance(to: target)
        let step = self.agreement.stepBack(now: self.now)
        // A step back that explains the whole error is logged first, so that a later leader knows of it too.
        if !isStepLogged, step > self.rules.leap, step + Self.tolerance >= error { return .stepBack }

        guard agreedFor >= (isStepLogged ? self.rules.patience : self.rules.patienceWithoutStep) else { return nil }
        return self.hasBacklog(group, at: time) ? nil : .correction(to: target)
    }

    /// Whether many expired keys are still to be freed. A correction would free them all at once, so it waits until
    /// they have gone, a slice with each entry.
    private func hasBacklog(_ group: Group, at time: WallTime) -> Bool {
        guard let next = group.machine.nextChange, next < time else { return false }
        return next.distance(to: time) > Self.usualBacklog
    }

    /// A cache whose log has no time yet needs no entry to undo a jump. Each node sets its own clock anew.
    private func forgetJump(ofUnused group: Group) {
        guard group.clocked != nil, group.replica.log.lastTime.nanoseconds == 0, group.clock.isSet else { return }
        guard let agreed = self.agreedTime, group.clock.time > agreed else { return }
        guard self.agreement.duration(leadingTo: agreed, now: self.now, by: self.rules) != nil else { return }
        group.clock = StateClock()
    }

    /// Whether the log has a later time than this node's clock, in entries that are not applied yet. One may be a correction:
    ///
    /// 1. All nodes start after an hour's rest. The new leader has yet to apply the correction, so the log seems to be ahead.
    /// 2. A lock that it granted now would have the last entry's time, and expire when the clock catches up on that hour.
    func awaitsCorrection(of group: Group) -> Bool {
        guard group.clocked != nil, group.appliedIndex < group.replica.lastIndex else { return false }
        let time = self.table.time(of: group)
        let logged = group.replica.log.lastTime
        return logged > time && logged.distance(to: time) > self.rules.leap
    }

    /// How far the clock of a cache that this node leads is ahead of a majority's. Nil if it is right, or if nobody can tell.
    func error(of group: Group) -> Int64? {
        guard group.isLeader, group.clocked != nil, let agreed = self.agreedTime else { return nil }
        _ = self.table.time(of: group)
        let shown = group.clock.time
        let distance = shown.distance(to: agreed)
        guard distance > Self.tolerance else { return nil }
        return shown > agreed ? Int64(clamping: distance) : -Int64(clamping: distance)
    }
}
