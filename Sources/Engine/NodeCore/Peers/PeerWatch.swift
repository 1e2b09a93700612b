import Catalog
package import Formats
package import Replication

/// Watches the peers' connections, heartbeats and answers, and decides which peers to suspect.
package final class PeerWatch: CorePart {
    private static let patienceForStrangers = Nanoseconds.seconds(1)

    let clocks: ClockKeeper
    package let histories: HistoryJudge
    private let decisions: Decisions
    private let proof: DiskProof
    private let disks: DiskWatch
    private let bulk: BulkTraffic
    private let health: HealthSurvey
    private(set) var detector: FailureDetector
    private var answersJudgedAt: Instant

    init(
        _ table: GroupTable, book: IncidentBook, decisions: Decisions, proof: DiskProof, disks: DiskWatch,
        bulk: BulkTraffic, health: HealthSurvey, detector: FailureDetector
    ) {
        self.decisions = decisions
        self.proof = proof
        self.disks = disks
        self.bulk = bulk
        self.health = health
        self.clocks = ClockKeeper(table)
        self.histories = HistoryJudge(table, book: book, proof: proof)
        self.detector = detector
        self.answersJudgedAt = table.now
        super.init(table)
    }

    // MARK: Connections

    /// Before any connection, takes each peer's incarnation from this node's own log, and not from the cluster's seed.
    func meet(_ membership: Membership) {
        for at in self.roster.peers.indices {
            let node = self.roster.peers[at].member.node
            if let member = membership.voters.first(where: { $0.node == node }) {
                self.roster.peers[at].member = member
            }
        }
    }

    /// Returns whether it is the process that was connected before.
    func noteConnection(of member: MemberID, at: Int, history: RunHistory, version: UInt16) -> Bool {
        let run = history.last.run
        let before = self.roster.peers[at].run
        let isSame = member == self.roster.peers[at].member && history.last == self.roster.peers[at].history.last
        // A node can restart before it is missed. Its earlier run is suspected all the same, because the new one leads
        // nothing.
        if before != 0, !isSame, !self.roster.peers[at].isSuspected {
            self.suspect(member.node, run: before, .restarted)
        }
        if !isSame {
            self.roster.peers[at].goodBefore = self.roster.peers[at].lastGood
            self.detector.begin(member.node, at: self.now)
            self.roster.peers[at].isSilent = false
            self.roster.peers[at].waitedForUs = 0
            self.roster.peers[at].link = LinkWatch()
            self.roster.peers[at].rivalSeenAt = nil
        }
        if member != self.roster.peers[at].member {
            self.roster.peers[at].member = member
            // The note of this node's run was on the peer's former disk.
            self.roster.peers[at].hasNoted = false
        }
        self.roster.peers[at].run = run
        self.roster.peers[at].version = version
        self.roster.peers[at].isConnected = true
        self.roster.peers[at].connectedAt = self.now
        self.roster.peers[at].awaited.connected(isSame: isSame, now: self.now)
        self.roster.peers[at].isRefused = false
        self.roster.peers[at].refusedUsAt = nil
        self.roster.peers[at].lastGood = self.now
        if isSame, version >= Feature.relayedReports.version { self.sendPadding(to: member.node) }
        return isSame
    }

    /// Begins a connection that replaces a broken one with a full packet, even of jumbo frames. A link that loses those then
    /// carries nothing. Otherwise:
    ///
    /// 1. Large packets from A are lost, and it gives up leading.
    /// 2. On new connections its small messages arrive, so it wins the next election, and still commits nothing.
    private func sendPadding(to node: NodeID) {
        self.effects.messages.insert((node, .report(ticket: 0, json: [UInt8](repeating: 32, count: 9000))), at: 0)
    }

    /// Exchanges suspicions with a peer that has connected.
    func greet(_ at: Int, isSame: Bool) {
        let member = self.roster.peers[at].member
        let run = self.roster.peers[at].run
        if self.roster.peers[at].isMissed {
            self.roster.peers[at].isMissed = false
            self.roster.tellSuspicion(of: member.node, run: run, isLost: false)
        }
        self.roster.peers[at].holdsForLost.removeAll()
        self.roster.tellSuspicions(to: member.node)
        if !isSame || self.roster.peers[at].logReport?.restoration != nil { self.roster.peers[at].isIntroduced = false }
        self.roster.peers[at].logReport = nil
        if self.proof.restoration != nil { self.proof.sendLogReport(to: at) }
        self.decisions.requestReview()
        self.reconsiderSuspicions()
    }

    /// The connection ended, and nobody listens where the peer did.
    package func peerRefused(_ node: NodeID) {
        // A peer that was never connected may only not have started yet.
        guard let at = self.roster.place(ofPeer: node), !self.roster.peers[at].isRefused,
            self.roster.peers[at].run != 0
        else { return }
        let wasSuspected = self.roster.peers[at].isSuspected
        self.roster.peers[at].isRefused = true
        self.roster.peers[at].refusedAt = self.now
        if !wasSuspected { self.suspect(node, run: self.roster.peers[at].run, .refused) }
    }

    // MARK: Heartbeats

    /// Takes the latest heartbeat of a process under a peer's number. The same heartbeat may be passed in again.
    ///
    /// - Parameter isDatagram: false if it came over the data connection, as the answer to a question.
    package func heard(_ node: NodeID, _ beat: Beat, at instant: Instant, isDatagram: Bool = true) {
        guard let at = self.roster.place(ofPeer: node) else { return }
        self.roster.peers[at].told.removeAll { $0.run == beat.run }
        // The heartbeat's list of answering processes is dated by its core's last turn. Otherwise a frozen core would
        // vouch for ever for a process that has ended since.
        let turnedAt = Instant(nanoseconds: instant.nanoseconds - min(beat.coreAge, instant.nanoseconds))
        self.roster.peers[at].told.append((beat.run, turnedAt, beat.answering))
        if self.roster.peers[at].told.count > 2 { self.roster.peers[at].told.removeFirst() }
        // A heartbeat of another process is no sign of life of the known one.
        guard self.roster.peers[at].run == 0 || self.roster.peers[at].history.last == beat.run else { return }
        // A process beats before its core has read a clock.
        if beat.wall.nanoseconds > 0 {
            self.roster.peers[at].clock.hear(
                WallTime(nanoseconds: beat.wall.nanoseconds &+ beat.coreAge), at: instant)
        }
        self.roster.peers[at].lastGood = max(self.roster.peers[at].lastGood, instant)
        self.roster.peers[at].lastBeat = max(self.roster.peers[at].lastBeat, instant)
        if isDatagram { self.roster.peers[at].lastDatagram = max(self.roster.peers[at].lastDatagram, instant) }
        // The wait is capped at this process's age, because the peer may include its wait for this node's previous run.
        self.roster.peers[at].waitedForUs = min(beat.waited, instant - min(self.turn.startedAt, instant))
        // A core that stands still, in a long turn or on a busy machine, is not taken for one that cannot hear this
        // node.
        if beat.coreAge > .milliseconds(50) { self.roster.peers[at].awaited.takeOff(beat.coreAge, now: self.now) }
        self.roster.peers[at].link.note(coreAge: beat.coreAge, now: self.now)
        // Likewise, time in which the whole process stood still does not count against its disk.
        let syncAge = beat.syncAge - min(beat.syncAge, beat.coreAge)
        self.roster.peers[at].syncTime.observe(age: syncAge, now: self.now)
        self.detector.heard(node, at: instant, coreAge: beat.coreAge, syncAge: syncAge, isDatagram: isDatagram)
    }

    /// Judges silence. The shell calls this only after it has handed over all that the heartbeat thread recorded.
    package func judgeSilence() {
        for (node, isSuspected) in self.detector.check(now: self.now, patience: self.configuration.failoverAfter) {
            guard let at = self.roster.place(ofPeer: node), self.roster.peers[at].run != 0 else {
                continue
            }
            let wasSuspected = self.roster.peers[at].isSuspected
            self.roster.peers[at].isSilent = isSuspected
            if isSuspected, !wasSuspected { self.suspect(node, run: self.roster.peers[at].run, .silent) }
        }
        self.missStrangers()
        // A suspicion is repeated while it lasts, because the replica drops it at any message from the leader, even a
        // late one or one from a leader whose disk hangs.
        for peer in self.roster.peers where peer.isSuspected {
            for group in self.table.groups where group.replica.leader?.node == peer.member.node {
                group.isDue = true
                self.suspect(peer.member.node, run: peer.run, in: group)
            }
        }
        self.reconsiderSuspicions()
    }

    // MARK: Suspicion

    /// Tells the replica of a suspicion. The group remembers it, or it would never be taken back.
    private func suspect(_ node: NodeID, run: Run, in group: Group) {
        if !group.suspected.contains(where: { $0.node == node }) {
            group.suspected.append((node, run, group.replica.term))
        }
        group.replica.suspect(node, now: self.now, into: &group.effects)
    }

    private func suspect(_ node: NodeID, run: Run, _ cause: SuspicionCause) {
        self.effects.events.append(.suspected(node, cause))
        for group in self.table.wakeAll() { self.suspect(node, run: run, in: group) }
        self.health.noteSuspicion(of: node, run: run, cause)
        self.roster.tellSuspicion(of: node, run: run, isLost: true)
        self.decisions.requestReview()
    }

    /// Whether the catalog has appointed that run in the group's present term. That can happen before this node has
    /// noticed the end of the previous run.
    private func isAppointed(_ member: MemberID, run: Run, in group: Group) -> Bool {
        let record = self.catalog.records.ofAppointed(group.id)
        return record?.term == group.replica.term && record?.primary == GroupRecord.Primary(member: member, run: run)
    }

    /// Takes suspicions back where the peer is there again.
    ///
    /// 1. A leads in its run 4, is killed and back within milliseconds as run 5.
    /// 2. Its heartbeats are there, so nothing is silent; but run 5 leads nothing, and a follower that trusted its
    ///    leader again would deny everyone's vote.
    /// 3. So a leader that came back in a later run stays suspected in its group until another leads, or it does again.
    private func reconsiderSuspicions() {
        for peer in self.roster.peers where !peer.isSuspected {
            var wasTakenBack = false
            for group in self.table.groups {
                guard let at = group.suspected.firstIndex(where: { $0.node == peer.member.node }) else { continue }
                let suspicion = group.suspected[at]
                if peer.run != suspicion.run, group.replica.leader?.node == peer.member.node,
                    group.replica.term == suspicion.term, !self.isAppointed(peer.member, run: peer.run, in: group)
                {
                    continue
                }
                group.isDue = true
                group.suspected.remove(at: at)
                group.replica.trust(peer.member.node, now: self.now, into: &group.effects)
                wasTakenBack = true
            }
            if wasTakenBack {
                self.effects.events.append(.trusted(peer.member.node))
                self.roster.tellSuspicion(of: peer.member.node, run: peer.run, isLost: peer.isUnreachable)
            }
        }
    }

    /// Reports peers that have not appeared since this node started as lost, in any run. Otherwise:
    ///
    /// 1. The primary A dies, and B with it. C suspects both, and has no majority.
    /// 2. B is started again, and C leads the system group. B has never met A and does not suspect it, so C's suspicion
    /// never gets a majority.
    private func missStrangers() {
        guard self.now - self.turn.startedAt >= Self.patienceForStrangers else { return }
        for at in self.roster.peers.indices where self.roster.peers[at].run == 0 && !self.roster.peers[at].isMissed {
            self.roster.peers[at].isMissed = true
            self.roster.tellSuspicion(of: self.roster.peers[at].member.node, run: .max, isLost: true)
        }
    }

    func receiveSuspicion(of node: NodeID, run: Run, isLost: Bool, from at: Int) {
        self.roster.peers[at].holdsForLost.removeAll { $0.node == node }
        if isLost {
            self.roster.peers[at].holdsForLost.append((node, run))
            if let accused = self.roster.place(ofPeer: node), self.roster.peers[accused].run == run {
                self.roster.peers[accused].awaited.probe(now: self.now)
            }
        }
        self.decisions.requestReview()
    }

    func checkInvariants() throws(BrokenInvariant) {
        for at in self.roster.peers.indices where self.roster.peers[at].run == 0 {
            try require(!self.roster.peers[at].isSuspected, "a peer is suspected that was never there")
        }
    }
}

/// Judges peers by their answers as well as their heartbeats. A leader whose peers do not answer gives up. A follower
/// that waits for its leader in vain, or whose leader says in its heartbeats that it waits in vain, stops trusting it
/// and asks for votes. With heartbeats alone:
///
/// 1. What comes to leader A is lost; what it sends arrives.
/// 2. A's heartbeats say that it lives. No write is ever committed.
/// 3. B and C take A to be well, and deny each other their votes.
extension PeerWatch {
    /// Without a datagram for so long a connected peer is asked on the data connection, and again as often.
    private static let askWhenSilent = Nanoseconds.milliseconds(75)

    /// At each tick, after heartbeats were handed over.
    func superviseAnswers() {
        let expected = Nanoseconds.milliseconds(30)
        let late = self.now - self.answersJudgedAt
        self.answersJudgedAt = self.now
        for at in self.roster.peers.indices {
            if late > expected { self.roster.peers[at].awaited.takeOff(late - expected, now: self.now) }
            self.roster.peers[at].link.note(coreAge: late, now: self.now)
            if self.roster.peers[at].isConnected {
                let lastSign = max(self.roster.peers[at].lastBeat, self.roster.peers[at].connectedAt)
                let isSilent = self.now - lastSign >= Self.askWhenSilent
                if let number = self.roster.peers[at].awaited.nextQuestion(now: self.now, isSilent: isSilent) {
                    self.effects.messages.append((self.roster.peers[at].member.node, .question(number)))
                }
            }
            self.considerDoubt(at)
            self.considerDatagrams(at)
        }
        let longest = self.roster.peers.lazy.filter { $0.isConnected && !$0.isSuspected }.map(
            \.awaited.roundTrip.estimate
        )
        .max()
        self.roster.roundTrip = min(longest ?? 0, self.configuration.maxRoundTrip)
    }

    /// Notes that much data has moved on the connection to a peer, in either direction, during `time`. The peer's
    /// answer is queued behind that data, so the time is excused. Otherwise:
    ///
    /// 1. Leader A sends an entry of 13 MB over 100 Mbit/s. B has it after a second.
    /// 2. A's question stands behind it, and after 0.3 s A holds B for mute, and gives up leading.
    package func isBusy(_ node: NodeID, for time: Nanoseconds) {
        guard let at = self.roster.peers.firstIndex(where: { $0.member.node == node }) else { return }
        self.roster.peers[at].awaited.wasBusy(for: time, now: self.now)
    }

    private func considerDoubt(_ at: Int) {
        let awaited = self.roster.peers[at].awaited
        let least = self.configuration.failoverAfter
        let patience = max(least, awaited.patience(now: self.now))
        let isMute =
            self.roster.peers[at].run != 0 && awaited.isOverdue(now: self.now) && awaited.waited(now: self.now) >= least
        // The peer says that it waits for this node. Time in which this process was frozen says nothing about the link.
        let isDeaf = min(self.roster.peers[at].waitedForUs, self.now - self.roster.presence.awakeSince) >= patience
        if isMute, !self.roster.peers[at].isSuspected { self.roster.peers[at].stalledAt = self.now }
        guard isMute != self.roster.peers[at].isMute || isDeaf != self.roster.peers[at].isDeaf else { return }
        self.roster.peers[at].isMute = isMute
        self.roster.peers[at].isDeaf = isDeaf
        let node = self.roster.peers[at].member.node
        for group in self.table.wakeAll() {
            group.replica.doubt(node, isMute: isMute, isDeaf: isDeaf, now: self.now, into: &group.effects)
        }
        self.roster.tellSuspicion(of: node, run: self.roster.peers[at].run, isLost: self.roster.peers[at].isUnreachable)
        self.decisions.requestReview()
        self.effects.wantsTurn = true
    }

    /// Reports once when heartbeats arrive only over the data connection, and once when datagrams arrive again.
    private func considerDatagrams(_ at: Int) {
        let lastSign = max(self.roster.peers[at].lastDatagram, self.roster.peers[at].connectedAt)
        let areLost =
            self.roster.peers[at].isConnected && !self.roster.peers[at].isSuspected
            && self.now - lastSign >= .seconds(3)
        guard areLost != self.roster.peers[at].hasLostDatagrams else { return }
        // Only a fresh datagram ends the condition. A peer that is gone sends nothing by either way.
        guard areLost || self.now - self.roster.peers[at].lastDatagram < .seconds(1) else { return }
        self.roster.peers[at].hasLostDatagrams = areLost
        self.effects.events.append(.datagramsLost(self.roster.peers[at].member.node, areLost))
    }

    /// Starts the wait for an answer to each message of this turn that a working core answers soon.
    func awaitAnswers() {
        for (node, message) in self.effects.messages where Self.wantsAnswer(message) {
            guard let at = self.roster.place(ofPeer: node), self.roster.peers[at].run != 0 else { continue }
            self.roster.peers[at].awaited.sent(now: self.now)
        }
    }

    private static func wantsAnswer(_ message: PeerMessage) -> Bool {
        switch message {
        case .forward, .snapshot: return true
        case .replica(let message):
            switch message.body {
            case .append, .readIndex, .preVote, .vote: return true
            case .lease(let step, _): return step == .request
            case .preVoteReply, .voteReply, .appendReply, .timeoutNow, .readIndexReply, .entriesWanted, .entries:
                return false
            }
        case .forwarded, .snapshotReply, .advanceTime, .copies, .copiesReply, .transfer, .runs, .snapshotBlocksWanted,
            .snapshotBlocks, .snapshotWanted, .checkpointWanted, .writesRefused, .stateDigest, .question, .answer,
            .suspicion, .nodes, .contradiction, .guest, .quarantine, .logReport, .reportWanted, .report, .clients,
            .history, .copy:
            return false
        }
    }

    /// Ends the wait for the peer if this message is an answer.
    func noteAnswer(_ message: PeerMessage, from at: Int) {
        self.roster.peers[at].awaited.received()
        switch message {
        case .replica(let message):
            switch message.body {
            case .appendReply(let reply):
                if case .readiness = reply.outcome { return }
                self.roster.peers[at].awaited.answered(now: self.now)
            case .readIndexReply, .preVoteReply, .voteReply: self.roster.peers[at].awaited.answered(now: self.now)
            case .lease(let step, _): if step == .grant { self.roster.peers[at].awaited.answered(now: self.now) }
            case .preVote, .vote, .append, .timeoutNow, .readIndex, .entriesWanted, .entries: break
            }
        case .forwarded, .snapshotReply: self.roster.peers[at].awaited.answered(now: self.now)
        case .answer(let number, let beat):
            if !self.bulk.takeAnswer(number, from: self.roster.peers[at]) {
                self.roster.peers[at].awaited.answered(number, now: self.now)
            }
            self.heard(self.roster.peers[at].member.node, beat, at: self.now, isDatagram: false)
        case .forward, .snapshot, .advanceTime, .copies, .copiesReply, .transfer, .runs, .snapshotBlocksWanted,
            .snapshotBlocks, .snapshotWanted, .checkpointWanted, .writesRefused, .stateDigest, .question, .suspicion,
            .nodes, .contradiction, .guest, .quarantine, .logReport, .copy, .reportWanted, .report, .clients,
            .history:
            break
        }
    }
}

/// A node's number is one process's at a time. The first keeps it for as long as it answers:
///
/// 1. Node 3 runs. A second process is started from a copy of its disk, or from the cluster's seed on an empty one.
/// 2. The second reaches node 2 just while node 3's connection there is made anew.
/// 3. Node 2 notes the second one's run, and tells the others. Node 3, which is well, hears that its disk is an old copy, and
///    puts it aside.
///
/// So at step 2, node 2 does not go by its own knowledge alone. Each heartbeat lists the processes that answer its
/// sender. While any peer vouches for another process under the newcomer's number, the newcomer is refused in the
/// handshake, and its run is not noted. It is let in once the first process is gone, frozen or cut off from all.
extension PeerWatch {
    /// Whether a process may take part under its number. If it is already at work, and its only rivals are earlier
    /// processes of its own disk, the answer is `unclear` and not `taken`. Otherwise:
    ///
    /// 1. Node 1 is started again, noted by node 2, and then out of touch for a second.
    /// 2. Node 3 stood still meanwhile, and its heartbeats still vouch for node 1's previous process.
    /// 3. Both refuse node 1, which would end.
    package func numberUse(_ member: MemberID, _ history: RunHistory) -> NumberUse {
        let run = history.last
        guard let at = self.roster.peers.firstIndex(where: { $0.member.node == member.node }) else { return .free }
        if self.roster.peers[at].run != 0, self.roster.peers[at].history.last == run { return .free }
        var rivals = self.vouchedFor(member.node).filter { $0 != run.token }
        if self.roster.peers[at].isThere(now: self.now) { rivals.append(self.roster.peers[at].history.last.token) }
        if !rivals.isEmpty {
            let isNoted = self.proof.runMemory.runs[member]?.marks.contains(run) ?? false
            if isNoted, rivals.allSatisfy(history.marks.map(\.token).contains) { return .unclear }
            self.roster.peers[at].rivalSeenAt = self.now
            return .taken
        }
        // An unknown process could be a second one, so it waits a few heartbeats for peers that know of a first.
        return self.proof.runMemory.runs[member]?.marks == [run] || self.hasHeardAround(member.node) ? .free : .unclear
    }

    /// The tokens of the processes under this number that other peers vouch for.
    private func vouchedFor(_ node: NodeID) -> [UInt64] {
        self.roster.peers.filter { $0.member.node != node && ($0.run == 0 || $0.isThere(now: self.now)) }
            .flatMap(\.told).filter { self.now - $0.at < Self.freshness }
            .flatMap(\.answering).filter { $0.node == node }.map(\.token)
    }

    /// What a beat says of others counts for so long.
    private static let freshness = Nanoseconds.milliseconds(300)

    private func hasHeardAround(_ node: NodeID) -> Bool {
        self.now - self.turn.startedAt >= Self.freshness
            || self.roster.peers.allSatisfy { $0.member.node == node || !$0.told.isEmpty }
    }

    /// What this node tells a peer in its heartbeats.
    package func beat(to node: NodeID) -> Beat {
        var beat = Beat(run: self.configuration.history.last, syncAge: self.disks.ownSyncAge)
        beat.wall = self.wall
        for peer in self.roster.peers {
            if peer.member.node == node {
                beat.waited = peer.awaited.waited(now: self.now)
                beat.sawRival = peer.rivalSeenAt.map { self.now - $0 < .seconds(3) } ?? false
            } else if peer.isThere(now: self.now) {
                beat.answering.append(Beat.Process(node: peer.member.node, token: peer.history.last.token))
            }
        }
        return beat
    }

    /// A peer has refused this process because another one has its number. A newcomer simply waits. A process that was
    /// at work ends only if it was frozen or cut off, and a majority refuses it. Without such an absence, the peers may
    /// merely believe that an earlier process of this disk is still there:
    ///
    /// 1. Node 1 stands still. Node 3 is started again, and is at work with node 2.
    /// 2. Node 1 wakes, and its heartbeats still vouch for node 3's previous process.
    /// 3. Node 2 is started again, and hears that. Both refuse node 3.
    package func numberTaken(by node: NodeID) {
        guard let at = self.roster.peers.firstIndex(where: { $0.member.node == node }) else { return }
        self.roster.peers[at].refusedUsAt = self.now
        let count = self.roster.peers.count(where: { peer in
            peer.refusedUsAt.map { self.now - $0 < Self.memory } ?? false
        })
        guard self.now - self.turn.startedAt >= Self.beliefInPredecessor else { return }
        // With a single peer there is no majority of the others, so the refusal by all peers counts too.
        if self.proof.identity.isProven, self.roster.presence.wasAway(now: self.now),
            count * 2 > self.roster.peers.count + 1 || count == self.roster.peers.count
        {
            self.proof.end(.superseded)
        }
    }

    private static let memory = Nanoseconds.seconds(3)
    /// For so long after a start, peers can still vouch for the previous process (`Peer.isThere`, and `freshness`). A
    /// process that has really been replaced is refused again afterwards.
    private static let beliefInPredecessor = Nanoseconds.seconds(2)
}
