/// Leaders that live and cannot lead. Suspicion (`suspect`) is of the dead, and any message of theirs ends it. A doubt is of the
/// living, whose messages may be all that works: only who raised it takes it back.
extension Replica {
    /// What is known of the ways between this node and another one that lives.
    ///
    /// - Parameters:
    ///   - isMute: its core has not answered this node for long.
    ///   - isDeaf: it has waited for this node for long, as its heartbeats say.
    public mutating func doubt(
        _ node: NodeID, isMute: Bool, isDeaf: Bool, now: Instant, into effects: inout Effects
    ) {
        defer { self.checkInvariants() }
        let wasDoubted = self.isDoubted(node)
        self.mute.removeAll { $0 == node }
        self.deaf.removeAll { $0 == node }
        if isMute { self.mute.append(node) }
        if isDeaf { self.deaf.append(node) }
        if self.role == .leader { return self.considerAnswers(now: now, into: &effects) }
        guard self.leader?.node == node, self.isDoubted(node) != wasDoubted else { return }
        if wasDoubted {
            if self.role == self.restingRole { self.awaitLeader(now: now) }
            return
        }
        let hasGranted = self.releaseHeld(now: now, into: &effects)
        if !hasGranted, self.role == .follower || (self.role == .learner && self.mayStand) {
            self.beginCandidacy(now: now, into: &effects)
        }
    }

    func isDoubted(_ node: NodeID) -> Bool { self.mute.contains(node) || self.deaf.contains(node) }

    /// A leader that no majority answers gives up, where the others live and could decide without it. It lets them stand
    /// first:
    ///
    /// 1. Large packets from A are lost. A leads, commits nothing, and gives up.
    /// 2. A has the longest log, and its requests for votes are small: it would win again, and stand still again.
    mutating func considerAnswers(now: Instant, into effects: inout Effects) {
        // Where the catalog appoints, another one leads when it says so, and this one not again in its term.
        guard self.strategy.authority == .vote, !self.mute.isEmpty, !self.isAnswered, self.isDispensable else { return }
        self.standsNotBefore = now + (2 * self.electionTimeout) << UInt64(min(self.timesGivenUp, 5))
        self.timesGivenUp += 1
        self.becomeFollower(of: nil, term: self.term, now: now, into: &effects)
    }

    /// Enough for a decision live and answer this replica, itself included.
    private var isAnswered: Bool {
        Quorum.decides(self.membership) {
            $0 == self.configuration.me || (!self.isLost($0) && !self.mute.contains($0.node))
        }
    }

    /// Those that live could decide without it.
    private var isDispensable: Bool {
        Quorum.decides(self.membership) { $0 != self.configuration.me && !self.isLost($0) }
    }
}
