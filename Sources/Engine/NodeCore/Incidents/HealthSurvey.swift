package import Catalog
import Formats
package import Replication

/// Says at each tick what is wrong with this node and its peers, and who is in full service. It only reads the other parts.
package final class HealthSurvey: CorePart {
    /// How long after it begins to serve a node has checked its own disk.
    private static let selfCheck = Nanoseconds.seconds(2)

    package let clients: ClientJudge
    package let address: AddressWatch
    private let book: IncidentBook
    private let proof: DiskProof
    private let disks: DiskWatch
    private let contents: ContentsWatch
    private let service: ServiceWatch
    private let eligibility: LeaderEligibility
    private let bulk: BulkTraffic
    private let containment: Containment?
    private var servesSince: Instant?
    private var hasNotedAbsence = false

    init(
        _ table: GroupTable, book: IncidentBook, proof: DiskProof, disks: DiskWatch, contents: ContentsWatch,
        service: ServiceWatch, eligibility: LeaderEligibility, bulk: BulkTraffic, containment: Containment?
    ) {
        self.book = book
        self.proof = proof
        self.disks = disks
        self.contents = contents
        self.service = service
        self.eligibility = eligibility
        self.bulk = bulk
        self.containment = containment
        self.clients = ClientJudge(table, service: service)
        self.address = AddressWatch(table)
        super.init(table)
    }

    private var me: NodeID { self.configuration.me.node }

    func tick() {
        self.book.clock.follow(
            own: self.wall, majority: self.table.wallReached(by: self.system.replica.membership), now: self.now)
        var wrong = self.ownAbsence() + self.ownFaults + self.lostDisks + self.book.abandonedDisks
        for at in self.roster.peers.indices { wrong += self.symptoms(ofPeer: at) }
        if let vacancy = self.address.survey(), self.servesSince != nil { wrong.append(vacancy) }
        if self.servesSince == nil, self.mayServe {
            self.servesSince = self.now
            self.book.hasServed = true
        }
        for symptom in wrong { self.book.notice(symptom) }
        guard self.book.hasOpenIncidents else { return }
        var conditions = self.book.conditions
        let facts = conditions.update(
            wrong: wrong, now: self.book.reading,
            knowsOwnState: self.roster.hasLasted(self.servesSince, Self.selfCheck),
            isBack: self.isBack, rate: { self.recoveryRate })
        self.book.conditions = conditions
        for fact in facts { self.book.outbox.conditions.take(fact) }
    }

    // MARK: Symptoms

    /// The symptom of this node's own absence, which lasts until it serves. Each node reports its own, because when all
    /// die together none is left to see it.
    private func ownAbsence() -> [Symptom] {
        guard self.servesSince == nil, let lastAlive = self.book.lastAlive else { return [] }
        // An empty disk has no earlier run whose end could be dated.
        guard !self.proof.identity.beganEmpty else { return [] }
        // A node that is being removed is expected to be absent, and only a current catalog tells whether it is.
        guard self.hasNotedAbsence || self.table.isCatalogCurrent else { return [] }
        guard !self.roster.register.isLeaving(self.me) else { return [] }
        let start = self.configuration.wall
        let absence = Symptom(
            .allDown, of: self.me, run: self.book.lastRun,
            window: start.nanoseconds - min(lastAlive, start).nanoseconds)
        self.hasNotedAbsence = true
        self.book.notice(absence, since: self.turn.startedAt)
        return [absence]
    }

    private var ownFaults: [Symptom] {
        var wrong = self.book.damage.map { self.book.own($0) } + self.disks.symptoms
        if self.book.fullDisk.isOpen { wrong.append(self.book.own(.diskFull)) }
        if self.eligibility.clockCheck.ahead != nil { wrong.append(self.book.own(.clock, window: ClockCheck.patience)) }
        return wrong
    }

    /// Records a suspicion at once, with its exact time. A restart can be over before the next tick would see it.
    func noteSuspicion(of node: NodeID, run: Run, _ cause: SuspicionCause) {
        guard let at = self.roster.place(ofPeer: node), !self.isExcused(node) else { return }
        let incidentCause: Incident.Cause =
            switch cause {
            case .refused: .killed
            case .silent: .silent
            case .restarted: .restarted
            }
        self.book.notice(self.absence(ofPeer: at, run: run, incidentCause))
    }

    private func absence(ofPeer at: Int, run: Run, _ cause: Incident.Cause) -> Symptom {
        Symptom(
            cause, of: self.roster.peers[at].member.node, run: run, window: self.age(of: self.roster.peers[at].lastGood)
        )
    }

    private func age(of sign: Instant) -> Nanoseconds { sign.nanoseconds == 0 ? 0 : self.now - sign }

    /// Whether the node's absence is no fault. A node that is being removed is expected to end, unless it still leads.
    private func isExcused(_ node: NodeID) -> Bool {
        self.roster.register.isLeaving(node) && !self.table.groups.contains { $0.replica.leader?.node == node }
    }

    private func symptoms(ofPeer at: Int) -> [Symptom] {
        let node = self.roster.peers[at].member.node
        let run = self.roster.peers[at].run
        // A catch-up fills the link on purpose.
        if self.roster.peers[at].isRefused || !self.roster.peers[at].isConnected || self.bulk.isFilling(linkTo: node) {
            self.roster.peers[at].link.excuse(now: self.now)
        }
        if self.roster.peers[at].isUnreachable { self.roster.peers[at].link.noteUnreachable(now: self.now) }
        let roundTrip = self.roster.peers[at].awaited.roundTrip.estimate
        self.roster.peers[at].link.measure(roundTrip: roundTrip, now: self.now)
        guard !self.isExcused(node) else { return [] }
        guard run != 0 else {
            // Only a current membership tells who should have come.
            let isDue = self.hasNotedAbsence && self.system.replica.membership.names(node)
            guard isDue || !self.book.conditions.causes(of: node).isEmpty else { return [] }
            return [Symptom(.absent, of: node, run: 0, confirmation: .seconds(1))]
        }
        if self.roster.peers[at].isSuspected {
            return [self.absence(ofPeer: at, run: run, self.roster.peers[at].isRefused ? .killed : .silent)]
        }
        // While either node is starting or stopping, missing answers are no fault of the link.
        guard self.proof.identity.isProven, !self.turn.isStopping, !self.roster.peers[at].isStale else { return [] }
        let symptoms = self.roster.peers[at].linkSymptoms(
            hasCostService: self.service.meter.awaits(node), now: self.now)
        // Answers are slow while either node is catching up.
        let isSettled = self.roster.hasLasted(self.servesSince ?? self.turn.startedAt, Self.selfCheck)
        return symptoms.filter { symptom in
            let known = self.book.conditions.causes(of: node)
            return known.contains(symptom.cause) || isSettled && !known.contains { $0.kind == .node }
        }
    }

    /// The shell probes a peer's chunk port while transfers to it get no answer.
    package func probedChunkPort(of node: NodeID, isOpen: Bool) {
        if let at = self.roster.place(ofPeer: node) {
            self.roster.peers[at].link.probedChunkPort(isOpen: isOpen, now: self.now)
        }
    }

    /// The leader of the system group finds each node whose disk is not the one that the groups count.
    private var lostDisks: [Symptom] {
        let leads = self.system.isLeader && self.system.replica.hasCommittedInTerm
        guard leads || self.hasOutlivedMostDisks else { return [] }
        return self.roster.peers.compactMap { peer in
            let isKnown = self.book.conditions.causes(of: peer.member.node).contains(.diskLost)
            // A loss that is known lasts until the new disk has its place in every group. A new one needs a connection
            // that shows it.
            let isLost =
                if isKnown {
                    peer.isStale || !self.isInPlace(peer.member)
                } else {
                    peer.isConnected && (peer.isStale || self.isDisplacing(peer.member))
                }
            guard isLost else { return nil }
            // The last run of the disk that is gone.
            var run: Run = 0
            for known in self.proof.runMemory.runs.members where known.member.node == peer.member.node {
                if peer.isStale || known.member != peer.member { run = max(run, known.marks.last?.run ?? 0) }
            }
            // A disk of another history is not reported as lost, because that runbook would delete the only copy of
            // that history.
            guard !self.book.recordsAbandoned(peer.member.node, run: run) else { return nil }
            return Symptom(.diskLost, of: peer.member.node, run: run, window: self.age(of: peer.goodBefore))
        }
    }

    /// Whether some group still counts an earlier disk of the member's node. Quiet ones are asked in turn. After a start, a
    /// log's membership is an old one until its leader has committed.
    private func isDisplacing(_ member: MemberID) -> Bool {
        self.table.groups.contains { group in
            guard !group.wasQuiet || self.turn.isTurnOfQuiet(group.id),
                group.replica.committedMembership.all.contains(where: { $0.node == member.node && $0 != member })
            else { return false }
            return group.id == .system || self.table.isCatalogCurrent && group.isCurrent
        }
    }

    /// Whether most voters' disks were replaced, so that there will be no leader to record their loss. A node that has
    /// just started does not judge, because it may know only an outdated membership.
    private var hasOutlivedMostDisks: Bool {
        guard self.system.replica.leader == nil, self.proof.identity.isProven,
            self.now - self.turn.startedAt > .seconds(3)
        else {
            return false
        }
        let members = self.system.replica.membership
        return members.voters.contains(self.configuration.me)
            && !Quorum.decides(members) { !self.table.isRefilling($0.node) }
    }

    // MARK: Full service

    /// P_r: of the nodes that the cluster counts on, those in full service as far as this one can tell.
    package var recoveryRate: Incident.Sample {
        let members = self.system.replica.membership
        let counted = self.roster.peers.filter { members.names($0.member.node) }
        func isWell(_ node: NodeID) -> Bool {
            let level = self.disks.diskLevel(of: node)
            return !level.isFailing && !level.isSlow
        }
        let peers = counted.count { self.isServing($0) && ($0.disk == nil || isWell($0.member.node)) }
        let serves = self.isWhole && isWell(self.me) && !self.turn.isStopping
        return Incident.Sample(serving: UInt32(peers + (serves ? 1 : 0)), all: UInt32(counted.count + 1))
    }

    private var isWhole: Bool {
        self.table.groups.allSatisfy { $0.isSound && $0.incoming == nil && $0.copying == nil }
            && !self.contents.lacksContents && self.book.hasSupervisedCopies(self.me)
    }

    /// Whether the condition's subject is back in service. Only the subject counts, so that another node's fault keeps
    /// no condition open.
    private func isBack(from condition: NodeCondition) -> Bool {
        if condition.cause == .noHolder { return true }
        guard condition.subject == self.me else {
            // A node that was removed is no longer missed.
            guard let at = self.roster.place(ofPeer: condition.subject) else { return true }
            return condition.cause.kind == .network || self.isServing(self.roster.peers[at])
        }
        guard self.servesSince != nil else { return false }
        if condition.cause.isOfDisk { return !self.table.groups.contains { $0.replica.isDetached } }
        return condition.cause.kind == .data || condition.cause == .stalled
            || self.isWhole && self.isInPlace(self.configuration.me)
    }

    /// Whether the peer is in full service as far as this node can tell: it answers, has its contents, and is at most
    /// 1,000 entries behind in the groups that this node leads.
    private func isServing(_ peer: Peer) -> Bool {
        guard peer.isConnected, !peer.isUnreachable, !peer.isStale, self.isInPlace(peer.member) else {
            return false
        }
        guard self.contents.hasContents(peer.member.node), self.book.hasSupervisedCopies(peer.member.node) else {
            return false
        }
        return self.table.groups.allSatisfy { group in
            !group.isLeader || group.placement?.isLeaving(peer.member.node) ?? false
                || (group.replica.matchIndex(of: peer.member) + 1000 >= group.replica.lastIndex
                    && !group.replica.isIncomplete(peer.member) && !group.replica.isBehind(peer.member))
        }
    }

    /// Whether every group has committed the role that this incarnation should have: a voter, or a learner if its node
    /// is a spare or drained.
    private func isInPlace(_ member: MemberID) -> Bool {
        let mayFollow = self.roster.register.isAside(member.node)
        guard
            self.table.guests.allSatisfy({
                !$0.placement.wants(member.node) || $0.placement.members.voters.contains(member)
            })
        else { return false }
        return self.table.groups.allSatisfy { group in
            if group.placement?.isLeaving(member.node) ?? false { return true }
            let committed = group.replica.committedMembership
            return committed.outgoing.isEmpty
                && (committed.voters.contains(member) || mayFollow && committed.learners.contains(member))
        }
    }

    // MARK: Readiness

    /// Whether this node serves: it knows who leads each group, its run's sessions are open, its state is read back and
    /// its log is whole.
    package var isReady: Bool { self.table.groups.allSatisfy(self.isReady) }

    /// A placed space only has to be loaded. It may lack its majority while the cluster has one, and must not hold up
    /// the other spaces.
    private func isReady(_ group: Group) -> Bool {
        guard group.placement == nil else { return group.incoming?.machine == nil }
        return (group.origin.state == .open || (group.id > .default && group.origin.isEmpty)) && group.servedBy != nil
            && group.isSound
    }

    /// Whether a node that has started is to take clients: it is ready, but for spaces that wait for other nodes.
    ///
    /// 1. Node 1 alone counts in `carts`, and dies. Nobody leads that space; all others serve.
    /// 2. Nodes 2 and 3 are restarted, one after the other. Were they to wait for `carts`, nothing would be served any more.
    package var mayServe: Bool {
        self.table.groups.allSatisfy { self.isReady($0) || self.table.isStranded($0) || $0.halt != nil }
            && self.containment?.delaysService != true
    }

    /// Whether a node that has served still does, but for spaces that are between two primaries, or have none.
    package var isReadyForOthers: Bool {
        self.table.groups.allSatisfy {
            self.isReady($0) || ($0.replica.strategy.isAppointed && $0.unservedSince != nil)
        }
    }
}
