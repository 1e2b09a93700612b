import Catalog
import Formats
package import Replication

/// Keeps nodes of different histories apart, and ends the history that is not served
/// (docs/decisions/0087-two-histories.md).
///
/// 1. The disks of A and B are restored from snapshots of running nodes, which no peer can tell from a power cut.
/// 2. A and B elect a leader, and acknowledge writes.
/// 3. C starts, with all that was agreed after the snapshots. By its term it would lead, and replace those writes.
///
/// Each connection begins with both nodes' landmarks. If those contradict each other, the nodes are *split*, and neither
/// listens to the other. The group's leader then confirms that it leads without its peer, records the incident, and only
/// then tells the peer to set its disk aside.
package final class HistoryJudge: CorePart {
    private struct Split {
        let member: MemberID
        let run: RunMark
        /// The lowest group in which either node has found a contradiction, so that both nodes go by the same group.
        var group: GroupID
        /// The read by which this node asks whether it still leads.
        var question: (ticket: UInt64, term: Term, asked: Instant)?
        var confirmedTerm: Term?
    }

    let landmarks: LandmarkKeeper
    private let book: IncidentBook
    private let proof: DiskProof
    /// At most one for each peer.
    private var splits: [Split] = []

    init(_ table: GroupTable, book: IncidentBook, proof: DiskProof) {
        self.book = book
        self.proof = proof
        self.landmarks = LandmarkKeeper(table)
        super.init(table)
    }

    /// The connected peers that understand a `HistoryMessage`.
    package var listeners: [NodeID] { self.landmarks.listeners }

    private func send(_ body: HistoryMessage.Body, to member: MemberID) {
        self.effects.messages.append((member.node, .history(HistoryMessage(body))))
    }

    // MARK: Meeting

    /// Sends this node's landmarks. Call it before anything else is sent on a new connection.
    func greet(_ at: Int, in run: RunMark) {
        let peer = self.roster.peers[at]
        // A split holds for one run of one disk. Any other is judged anew by its landmarks.
        self.splits.removeAll { $0.member.node == peer.member.node && ($0.member != peer.member || $0.run != run) }
        self.landmarks.forget(peer.member.node)
        self.roster.peers[at].lacksHistory = false
        self.roster.peers[at].owesGreeting = min(peer.version, self.configuration.version) >= Feature.landmarks.version
        guard peer.version >= Feature.landmarks.version else { return }
        let greeting = self.landmarks.greeting
        self.effects.messages.append((peer.member.node, .history(greeting)))
        for split in self.splits where split.member == peer.member { self.send(.split(split.group), to: peer.member) }
    }

    private func isSplit(from member: MemberID) -> Bool { self.splits.contains { $0.member == member } }

    /// Whether to drop the message. To all other parts, a peer of another history is one that does not answer. Its log
    /// reports still pass, because a restoration needs them.
    func ignores(_ message: PeerMessage, from member: MemberID) -> Bool {
        guard !self.splits.isEmpty, self.isSplit(from: member) else { return false }
        if case .history = message { return false }
        if case .logReport = message { return false }
        return true
    }

    func receive(_ message: HistoryMessage, fromPeer at: Int) {
        guard !self.proof.identity.isLost else { return }
        switch message.body {
        case .greeting(let table):
            self.compare(table, ofPeer: at)
            self.roster.peers[at].owesGreeting = false
            self.roster.peers[at].lacksHistory = table.groups[.system] == nil
        case .landmarks(let table): self.compare(table, ofPeer: at)
        case .split(let id): self.split(fromPeer: at, in: id, at: self.table.groups[id]?.replica.agreedIndex ?? 0)
        case .setAside(let id): self.setAside(toldBy: self.roster.peers[at].member, about: id)
        case .fenced: break
        }
    }

    private func compare(_ table: LandmarkTable, ofPeer at: Int) {
        for (id, theirs) in table.groups.sorted(by: { $0.key < $1.key }) {
            guard let index = self.landmarks.contradiction(of: theirs, in: id) else { continue }
            return self.split(fromPeer: at, in: id, at: index)
        }
        self.landmarks.remember(table, of: self.roster.peers[at].member.node)
    }

    /// The replica itself has found a contradiction.
    func foundContradiction(in group: Group, at index: LogIndex, with member: MemberID) {
        // An older program knows no splits, so the rule from before version 10 applies to it.
        guard let at = self.roster.place(ofPeer: member.node), self.roster.peers[at].member == member,
            self.roster.peers[at].version >= Feature.landmarks.version
        else {
            self.effects.events.append(.diverged(group.id, index, member.node))
            return self.proof.judgeContradiction(in: group, with: member)
        }
        self.split(fromPeer: at, in: group.id, at: index)
    }

    private func split(fromPeer at: Int, in id: GroupID, at index: LogIndex) {
        let peer = self.roster.peers[at]
        if self.splits.contains(where: { $0.member == peer.member && $0.group <= id }) { return }
        self.splits.removeAll { $0.member == peer.member }
        self.splits.append(Split(member: peer.member, run: peer.history.last, group: id))
        self.effects.events.append(.diverged(id, index, peer.member.node))
        self.send(.split(id), to: peer.member)
    }

    // MARK: The history that is served

    func tick() {
        self.landmarks.tick()
        self.book.forgetAbandonedDisks(where: self.proof.isRetired)
        self.splits.removeAll { !self.roster.isKnown($0.member.node) }
        for at in self.splits.indices { self.supervise(at) }
    }

    private func supervise(_ at: Int) {
        let split = self.splits[at]
        guard self.table.groups[split.group]?.isLeader == true, let group = self.table.wake(split.group) else { return }
        // Believing that it leads is not enough, since the other history has a leader too. Only a read that a majority
        // confirms, without the peer, shows that this history is the one that serves.
        guard split.confirmedTerm == group.replica.term else {
            if let question = split.question, self.now - question.asked < self.roster.patienceForAnswer { return }
            let ticket = self.turn.nextTicket()
            self.splits[at].question = (ticket, group.replica.term, self.now)
            return group.replica.read(ticket: ticket, now: self.now, into: &group.effects)
        }
        // The incident is recorded first, so that no history is given up without a trace.
        if self.book.recordsAbandoned(split.member.node), self.roster.isWithinReach(split.member.node) {
            self.send(.setAside(split.group), to: split.member)
        }
    }

    /// Takes the confirmation that this node still leads. Returns false if the ticket belongs to another part.
    func takeAnswer(_ ticket: UInt64) -> Bool {
        guard let at = self.splits.firstIndex(where: { $0.question?.ticket == ticket }) else { return false }
        self.splits[at].confirmedTerm = self.splits[at].question?.term
        self.book.abandon(self.splits[at].member, run: self.splits[at].run.run)
        return true
    }

    // MARK: The history that is given up

    /// Gives up this disk at the other history's request, unless this node's history is served too. That is possible if
    /// the members have changed since the fork, so that each history has a majority of its own. Both then stay.
    private func setAside(toldBy member: MemberID, about id: GroupID) {
        guard self.isSplit(from: member), !(self.isServed(.system) && self.isServed(id)) else { return }
        self.proof.loseDisk(seenBy: member.node, self.proof.runMemory.runs)
    }

    /// Whether nodes of this node's history serve the group.
    private func isServed(_ id: GroupID) -> Bool {
        func isOfOurs(_ member: MemberID) -> Bool { self.roster.reaches(member) && !self.isSplit(from: member) }
        guard let group = self.table.groups[id], let leader = group.replica.leader, isOfOurs(leader) else {
            return false
        }
        return group.replica.strategy.isAppointed || Quorum.decides(group.replica.membership, isOfOurs)
    }
}
