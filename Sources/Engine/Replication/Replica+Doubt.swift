/// Leaders that live but cannot lead. A *suspicion* (`suspect`) says that a node is dead, so any message from it ends the
/// suspicion. A *doubt* concerns a living node, whose messages may be all that works, so only the caller can end it.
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
        self.seekNewLeader(now: now, into: &effects)
    }

    func isDoubted(_ node: NodeID) -> Bool { self.mute.contains(node) || self.deaf.contains(node) }

    /// A leader that no majority answers gives up, where the others live and could decide without it. It lets them stand
    /// first:
    ///
    /// 1. Large packets from A are lost. A leads, commits nothing, and gives up.
    /// 2. A has the longest log, and its requests for votes are small: it would win again, and stand still again.
    mutating func considerAnswers(now: Instant, into effects: inout Effects) {
        // A primary that gave up could not lead again in its term. It is for the catalog to appoint another.
        guard self.strategy.authority == .vote, !self.mute.isEmpty, !self.isAnswered, self.isDispensable else { return }
        let pause = (2 * self.electionTimeout) << UInt64(min(self.timesGivenUp, 5))
        self.standsNotBefore = now + pause
        self.timesGivenUp += 1
        self.becomeFollower(of: nil, term: self.term, now: now, into: &effects)
    }

    /// A majority, including this replica, lives and answers it.
    private var isAnswered: Bool {
        Quorum.decides(self.membership) {
            $0 == self.configuration.me || (!self.isLost($0) && !self.mute.contains($0.node))
        }
    }

    /// The other voters that live are a majority by themselves.
    private var isDispensable: Bool {
        Quorum.decides(self.membership) { $0 != self.configuration.me && !self.isLost($0) }
    }
}
