/// How far a member's log goes. The member says so in a term that nobody leads, so no earlier leader can add to it any more.
public struct Standing: Sendable, BitwiseCopyable {
    public var member: MemberID
    public var term: Term
    public var log: Message.Candidacy
}

extension Standing {
    package init(_ member: MemberID, term: Term, end: LogPosition) {
        self.init(
            member: member, term: term,
            log: Message.Candidacy(lastIndex: end.index, lastTerm: end.term, transfer: false))
    }
}

/// Failovers under primary-backup, where a leader acknowledges entries that the others lack (`Strategy.fateOfTail`).
///
/// - The catalog gives out a term that nobody leads. Each member adopts it, and says how far its log goes. The system
///   group's leader then appoints the member that has the most.
/// - The entries that the new leader lacks are a *tail*. A replica that has one *parts* from it: it puts the entries aside
///   on disk, and only then cuts them off.
/// - No tail reaches back to `agreedIndex`, so snapshots end there.
extension Replica {
    static let standingInterval = Nanoseconds.milliseconds(100)

    /// Committed, and never to be taken back.
    public var agreedIndex: LogIndex { self.strategy.fateOfTail == .replaced ? self.commitIndex : self.agreed }

    /// The last entry that may be applied now.
    public var applicableIndex: LogIndex {
        guard self.strategy.fateOfTail == .quarantined, self.role != .leader else { return self.commitIndex }
        // Until the new leader has shown its log, what the old one committed may be cut off at any moment. And a detached
        // replica has no log from which to rebuild its state after that.
        let appliesOnlyAgreed = self.log.lastTerm < self.term || self.isDetached
        return appliesOnlyAgreed ? self.agreed : self.commitIndex
    }

    /// Whether an applied state at or after `index`, which its leader has committed, is one of the leader's log.
    ///
    /// 1. B has applied up to 120 of A's term; C, which leads now, has 105.
    /// 2. A client of B reads: C confirms that it leads, at 105. B's state is not what C has.
    public func isOfLeader(through index: LogIndex) -> Bool {
        self.strategy.fateOfTail == .replaced || self.role == .leader || index <= self.agreed
            || (self.matched.term == self.term && self.matched.index >= index)
    }

    /// An append has shown that this log equals the leader's up to `index`. The leader's `agreed` counts only that far.
    mutating func noteMatched(_ index: LogIndex, agreed: LogIndex) {
        guard self.strategy.fateOfTail == .quarantined else { return }
        let matchedBefore = self.matched.term == self.term ? self.matched.index : 0
        self.matched = (index: max(matchedBefore, index), term: self.term)
        self.agreed = max(self.agreed, min(agreed, index, self.commitIndex))
    }

    // MARK: The leader

    mutating func agree(_ index: LogIndex) {
        self.agreed = max(self.agreed, index)
        self.lag.forget(before: self.agreed)
    }

    /// How much of `wanted` the leader may commit without leaving a member that counts more than `maxLag` behind. It also
    /// notes since when each member has held commits up, for `standsStill`.
    mutating func withinLag(_ wanted: LogIndex) -> LogIndex {
        var limit = wanted
        for at in self.peers.indices {
            guard self.membership.voters.contains(self.peers[at].member) else {
                self.peers[at].holdsUpSince = nil
                continue
            }
            let reach = self.lag.reach(from: self.peers[at].match, self.maxLag)
            let isHeldUp = reach < wanted
            if !isHeldUp {
                self.peers[at].holdsUpSince = nil
            } else if self.peers[at].holdsUpSince == nil {
                self.peers[at].holdsUpSince = self.lag.now
            }
            limit = min(limit, reach)
        }
        return limit
    }

    /// Until when the leader gathers entries for a peer before it sends them, or nil if they go now. It does so only while
    /// nobody waits for them there. Many small appends cost the leader and every disk more than a large one.
    func restsUntil(_ at: Int) -> Instant? {
        guard self.strategy.fateOfTail == .quarantined, self.peers[at].next > self.peers[at].wanted,
            self.hasCommittedInTerm, self.transfer == nil, !self.holdsProposals
        else { return nil }
        return self.lag.restsUntil(self.peers[at].next, self.maxLag)
    }

    /// Somebody waits for the entries up to `index` to reach a node, so they are sent without the usual rest.
    /// - Parameter node: nil for all peers.
    /// - Returns: whether the next `flush` sends something for it.
    @discardableResult
    public mutating func hasten(_ node: NodeID?, through index: LogIndex) -> Bool {
        guard self.strategy.fateOfTail == .quarantined, self.role == .leader else { return false }
        let index = min(index, self.log.lastIndex)
        var isNew = false
        for at in self.peers.indices
        where (node == nil || self.peers[at].member.node == node) && self.peers[at].wanted < index {
            self.peers[at].wanted = index
            isNew = isNew || self.peers[at].next <= index
        }
        return isNew
    }

    // MARK: Nobody leads

    /// The catalog has given out a term without a leader, and this replica is in it.
    var isVacant: Bool {
        // Under in-sync only a restoration or a common restart takes a primary away without naming the next one.
        guard let appointment,
            self.strategy.fateOfTail == .quarantined || self.strategy.isAppointed && self.lastIndex > 0
        else { return false }
        return appointment.primary == nil && appointment.term == self.term && self.leader == nil && !self.isAbstaining
    }

    /// Those who have spoken in this term.
    public func standings(in term: Term) -> [Standing] { self.standings.filter { $0.term == term } }

    mutating func hear(_ standing: Standing, into effects: inout Effects) {
        // The reply is no vote. It only confirms that the standing has arrived.
        effects.sendNow.append(self.message(to: standing.member, .voteReply(granted: true)))
        // A late standing from an earlier term must not replace the member's newer one.
        guard !self.standings.contains(where: { $0.member == standing.member && $0.term > standing.term }) else {
            return
        }
        self.standings.removeAll { $0.member == standing.member }
        self.standings.append(standing)
        effects.hasStanding = true
    }

    mutating func considerStanding(now: Instant, into effects: inout Effects) {
        guard self.isVacant else { return self.considerTail(into: &effects) }
        if let toldStanding, toldStanding.term == self.term, now < toldStanding.at + Self.standingInterval { return }
        // The replica may be appointed for what it says, so the term and the whole log have to be on disk. A replica with holes
        // cannot tell whether they are among the agreed entries. It waits for a peer that has them, and others lead meanwhile.
        guard !self.isDetached, self.persistedHardStateVersion == self.hardStateVersion, self.isWhole,
            self.durableIndex == self.lastIndex
        else { return }
        guard !self.partsFromDroppedTerm(into: &effects) else { return }
        let last = self.lastIndex
        let log = Message.Candidacy(lastIndex: last, lastTerm: self.log.term(at: last) ?? 0, transfer: false)
        self.toldStanding = (self.term, now)
        let own = Standing(member: self.configuration.me, term: self.term, log: log)
        self.standings.removeAll { $0.member == own.member }
        self.standings.append(own)
        effects.hasStanding = true
        for peer in self.peers where peer.isConnected {
            effects.sendNow.append(self.message(to: peer.member, .vote(log)))
        }
    }

    // MARK: What the next leader lacks

    /// The replica is putting a tail aside. A parting that began in an earlier term is void.
    public var isParting: Bool { self.parting.map { $0.term == self.term } ?? false }

    /// Finds a tail by the catalog's history of terms. No append shows where the logs part if the leader sends a snapshot.
    private mutating func considerTail(into effects: inout Effects) {
        guard self.role != .leader, !self.isAbstaining, !self.isParting, let appointment, appointment.term == self.term,
            appointment.primary != nil, self.lastIndex > self.agreed
        else { return }
        let end = appointment.history.end(of: self.log, agreed: self.agreed)
        if end < self.lastIndex { self.beginParting(after: end, into: &effects) }
    }

    /// A replica does not stand with entries of a term that the history has dropped. None of them was acknowledged.
    ///
    /// 1. A leads term 3 and dies. B, which has nothing of term 3, is appointed for term 5 and dies too.
    /// 2. A would lead term 7 and commit its entries of term 3.
    /// 3. The history would call them lost, and a replay of the quarantine would apply them a second time.
    private mutating func partsFromDroppedTerm(into effects: inout Effects) -> Bool {
        let term = self.log.lastTerm
        guard self.strategy.fateOfTail == .quarantined, self.lastIndex > self.agreed,
            self.appointment?.history.hasDropped(term) == true
        else { return false }
        if !self.isParting {
            let before = self.log.lastIndex(atOrBelow: self.lastIndex, withTermAtMost: term - 1)
            self.beginParting(after: max(before, self.agreed), into: &effects)
        }
        return true
    }

    /// Whether nothing is to be put aside before a snapshot may take the log's place.
    var isWithoutTail: Bool {
        guard self.strategy.fateOfTail == .quarantined, self.lastIndex > self.agreed else { return true }
        guard !self.isParting, let appointment, appointment.term == self.term else { return false }
        return appointment.history.end(of: self.log, agreed: self.agreed) == self.lastIndex
    }

    mutating func beginParting(after index: LogIndex, into effects: inout Effects) {
        self.parting = (index, self.term)
        effects.tail = index
    }

    /// Cuts off the entries after `index`, which the caller has put aside on disk. They stay if the term has changed
    /// meanwhile, because the next leader may have them.
    /// - Returns: whether they were cut off.
    public mutating func part(after index: LogIndex, now: Instant, into effects: inout Effects) -> Bool {
        defer { self.checkInvariants() }
        // Only the tail that was put aside may go, and nothing that is agreed is ever cut off.
        guard let parting, self.isParting, parting.after == index, self.role != .leader, index >= self.agreed,
            index < self.lastIndex
        else { return false }
        self.parting = nil
        self.commitIndex = min(self.commitIndex, index)
        self.knownCommit = min(self.knownCommit, index)
        self.truncate(after: index, into: &effects)
        return true
    }
}
