/// How far a member's log goes, as it says in a term that nobody leads: then it takes nothing more of earlier ones.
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

/// Where a leader may acknowledge what others lack (`Strategy.fateOfTail`).
///
/// - Who leads next is asked for: each member adopts a term that nobody leads, and says how far its log goes. The system
///   group's leader appoints who has the most.
/// - What the next leader lacks is put aside by whoever has it, on disk, before it is cut off.
/// - `agreedIndex` is how far that can never happen. Snapshots end there.
extension Replica {
    static let standingInterval = Nanoseconds.milliseconds(100)

    /// Committed, and never to be taken back.
    public var agreedIndex: LogIndex { self.strategy.fateOfTail == .replaced ? self.commitIndex : self.agreed }

    /// What may be applied now. In a new term whoever leads shows first what the log is: clients are not answered from what may
    /// be cut off in a moment.
    public var applicableIndex: LogIndex {
        guard self.strategy.fateOfTail == .quarantined, self.role != .leader else { return self.commitIndex }
        return self.log.lastTerm < self.term || self.isDetached ? self.agreed : self.commitIndex
    }

    /// Whether an applied state at or after `index`, which its leader has committed, is one of the leader's log.
    ///
    /// 1. B has applied up to 120 of A's term; C, which leads now, has 105.
    /// 2. A client of B reads: C confirms that it leads, at 105. B's state is not what C has.
    public func isOfLeader(through index: LogIndex) -> Bool {
        self.strategy.fateOfTail == .replaced || self.role == .leader || index <= self.agreed
            || (self.matched.term == self.term && self.matched.index >= index)
    }

    mutating func noteMatched(_ index: LogIndex, agreed: LogIndex) {
        guard self.strategy.fateOfTail == .quarantined else { return }
        self.matched = (self.matched.term == self.term ? max(self.matched.index, index) : index, self.term)
        self.agreed = max(self.agreed, min(agreed, index, self.commitIndex))
    }

    // MARK: The leader

    mutating func agree(_ index: LogIndex) {
        self.agreed = max(self.agreed, index)
        self.lag.forget(before: self.agreed)
    }

    /// How far it may commit, for those that are behind.
    mutating func withinLag(_ wanted: LogIndex) -> LogIndex {
        var limit = wanted
        for at in self.peers.indices {
            guard self.membership.voters.contains(self.peers[at].member) else {
                self.peers[at].holdsUpSince = nil
                continue
            }
            let reach = self.lag.reach(from: self.peers[at].match, self.maxLag)
            let isHeldUp = reach < wanted
            if isHeldUp != (self.peers[at].holdsUpSince != nil) {
                self.peers[at].holdsUpSince = isHeldUp ? self.lag.now : nil
            }
            limit = min(limit, reach)
        }
        return limit
    }

    /// Until when a peer is not sent what it lacks: nobody waits for that, and many small appends cost the leader and every disk
    /// more than a large one.
    func restsUntil(_ at: Int) -> Instant? {
        guard self.strategy.fateOfTail == .quarantined, self.peers[at].next > self.peers[at].wanted,
            self.hasCommittedInTerm, self.transfer == nil, !self.holdsProposals
        else { return nil }
        return self.lag.restsUntil(self.peers[at].next, self.maxLag)
    }

    /// Entries up to here are waited for at a node, or whether it has them: they go there at once.
    /// - Parameter node: nil: at all.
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
        // That it came.
        effects.sendNow.append(self.message(to: standing.member, .voteReply(granted: true)))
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
        // The term, and all that it speaks of, is on disk. Who has holes cannot tell whether they are of what was agreed: it
        // waits for somebody who has the entries, and others lead meanwhile.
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

    public var isParting: Bool { self.parting.map { $0.term == self.term } ?? false }

    /// By what the catalog says of the terms: also where nobody shows where the logs part, but sends a snapshot.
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

    /// Entries after `index` are on disk elsewhere, and go. Not so where the group has moved on meanwhile: the next leader may
    /// have them.
    /// - Returns: whether they went.
    public mutating func part(after index: LogIndex, now: Instant, into effects: inout Effects) -> Bool {
        defer { self.checkInvariants() }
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
