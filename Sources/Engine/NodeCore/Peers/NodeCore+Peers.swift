package import Formats
package import Replication

/// Another node, as this one sees it.
struct Peer {
    /// Of its present or last connection; before the first as the membership has it.
    var member: MemberID
    /// Of its present or last connection; 0 before the first.
    var run: Run = 0
    var isConnected = false
    var connectedAt = Instant(nanoseconds: 0)
    /// The highest version that its program knows.
    var version: UInt16 = 0
    /// What it showed of its disk's starts.
    var history = RunHistory()
    /// That is an older copy, or an empty disk under an old name: the peer will find out that it is lost.
    var isStale = false
    /// It has told us that it has noted this run of ours,
    var hasNoted = false
    /// Its run has sent what it remembers of others, which follows its report of a restoration, if it has one.
    var isIntroduced = false
    /// that it remembers all that it ever noted,
    var remembersAll = false
    /// and what, which counts when our file has it.
    var heardVersion: UInt64 = 0
    /// It is to be told what we remember, when our file has this version.
    var owesVersion: UInt64?
    /// The connection ended and the re-dial was refused.
    var isRefused = false
    /// Its heartbeats stay away.
    var isSilent = false
    /// It has never been connected, and the others have been told so (`missStrangers`).
    var isMissed = false
    /// Whom it holds for lost, as it has told us.
    var holdsForLost: [(node: NodeID, run: Run)] = []
    /// The last good sign of life.
    var lastGood = Instant(nanoseconds: 0)
    /// The last of the run before.
    var goodBefore = Instant(nanoseconds: 0)
    /// What the last beat of each process under its number said of others; two at most.
    var told: [(run: RunMark, at: Instant, answering: [Beat.Process])] = []
    /// The last beat of the process that is known, and when its re-dial was refused.
    var lastBeat = Instant(nanoseconds: 0)
    var refusedAt = Instant(nanoseconds: 0)
    /// Another process came under its number, and was refused.
    var rivalSeenAt: Instant?
    /// It refused us, as another process has our number.
    var refusedUsAt: Instant?
    /// What this node waits for, and for how long the peer has waited for this node, as it said last.
    var awaited = AwaitedAnswer()
    var waitedForUs: Nanoseconds = 0
    /// It does not answer; it gets no answer of ours.
    var isMute = false
    var isDeaf = false
    /// When it was last mute while its heartbeats arrived.
    var stalledAt: Instant?
    /// The last beat that came as a datagram; and whether they stay away while the data connection has them.
    var lastDatagram = Instant(nanoseconds: 0)
    var hasLostDatagrams = false
    var clock = PeerClock()
    var link = LinkWatch()
    /// Its states have reached its `max-memory`.
    var isFull = false
    var memory = MemoryLevel()
    /// Nil until it has told on this connection.
    var disk: DiskLevel?
    var syncTime = SyncTime()
    /// Since when it has been `isUnreachable`, as of the last tick.
    var unreachableSince: Instant?
    /// What it last said about its disk on this connection (`NodeCore+Rollback`).
    var logReport: LogReport?

    var isSuspected: Bool { self.isRefused || self.isSilent }
    /// It is dead, or the link to it fails in at least one direction.
    var isUnreachable: Bool { self.run == 0 || self.isSuspected || self.isMute || self.isDeaf }
    /// Nothing is to be expected of it, be it alive.
    var isInDoubt: Bool { !self.isConnected || self.isSuspected || self.isMute }
    /// Whether the process that is known has the number still. It is gone where its re-dial was refused and no beat of it came
    /// since (a firewall can refuse, too); or after a silence beyond any stall: who is slow for a moment is not pushed aside.
    func isThere(now: Instant) -> Bool {
        guard self.run != 0 else { return false }
        if self.isRefused, self.lastBeat <= self.refusedAt + .milliseconds(100) { return false }
        return !self.isSilent || now - self.lastBeat < .milliseconds(1500)
    }

    init(member: MemberID) { self.member = member }
}

/// Peers: their messages, their connections, and whether they live.
extension NodeCore {
    /// By index, for the way of a write: a closure that is handed each peer copies it.
    func place(ofPeer node: NodeID) -> Int? { self.peers.indices.first { self.peers[$0].member.node == node } }

    // MARK: Messages

    package func receive(_ message: PeerMessage, from member: MemberID) {
        guard let at = self.place(ofPeer: member.node), self.peers[at].member == member else { return }
        self.peers[at].lastGood = self.now
        self.noteAnswer(message, from: at)
        if case .runs(let runs) = message { return self.receiveRuns(runs, from: at) }
        if case .nodes(let register, let members, let index) = message {
            return self.receiveNodes(register, system: members, index: index)
        }
        // Of a disk in whose place another has come only that counts.
        guard !self.runMemory.runs.isRetired(member), !self.identity.isLost else { return }
        switch message {
        case .runs, .nodes:
            break
        case .replica(let message):
            // A message is its sender's only if the connection says so too.
            guard message.from == member, message.to == self.configuration.me else { return }
            guard let group = self.wake(message.group) else { return self.keepEarly(message) }
            group.replica.receive(message, now: self.now, into: &group.effects)
        case .guest(let message):
            self.receive(message, fromPeer: at)
        case .forward(let forward):
            self.receiveForward(forward)
        case .forwarded(let id, let run, let asked, let through):
            guard let group = self.entrance(id), run == group.origin.run, group.servedBy?.leader == member.node,
                asked > 0
            else { return }
            group.origin.answered(asked: asked, through: through)
        case .advanceTime(let id):
            guard let group = self.wake(id), group.isLeader else { return }
            group.wantsTime = true
        case .copies(let id, let index, let ticket):
            guard let group = self.wake(id), group.isLeader else { return }
            let count = self.copies(of: index, in: group)
            self.effects.messages.append((member.node, .copiesReply(ticket: ticket, count: UInt32(count))))
        case .copiesReply(let ticket, let count):
            self.answerWait(ticket, copies: Int(count))
        case .transfer(let id, let to):
            guard let group = self.wake(id), group.isLeader else { return }
            _ = group.replica.transfer(to: to.rawValue == 0 ? nil : to, now: self.now, into: &group.effects)
        case .snapshot(let piece):
            self.receiveSnapshot(piece, from: member)
        case .snapshotReply(let reply):
            self.receiveSnapshotReply(reply, from: member)
        case .snapshotBlocksWanted(let id, let index, let offset):
            self.receiveSnapshotBlocksWanted(id, index: index, offset: offset, from: member)
        case .snapshotBlocks(let id, let index, let offset, let bytes):
            self.receiveSnapshotBlocks(id, index: index, offset: offset, bytes: bytes, from: member)
        case .snapshotWanted(let id, let atLeast):
            self.receiveSnapshotWanted(id, atLeast: atLeast, from: member)
        case .checkpointWanted(let id):
            self.receiveCheckpointWanted(id)
        case .writesRefused(let id, let term, let obstacle):
            self.receiveWritesRefused(id, term: term, obstacle, from: member)
        case .suspicion(let node, let run, let isLost):
            self.receiveSuspicion(of: node, run: run, isLost: isLost, from: at)
        case .contradiction(let id, let term):
            guard let group = self.wake(id), group.replica.term == term else { return }
            if group.isLeader {
                self.judgeContradiction(in: group, with: member)
            } else if group.replica.leader == member {
                self.effects.events.append(.diverged(id, group.replica.commitIndex, member.node))
                self.loseDisk(seenBy: member.node, self.runMemory.runs)
            }
        case .quarantine(let transfer):
            self.receive(transfer, from: member.node)
        case .logReport(let report):
            self.receive(report, fromPeer: at)
        case .stateDigest(let said):
            self.receiveStateDigest(said, from: member)
        case .question(let number):
            self.bulk.noteQuestion(number, from: member.node)
            self.effects.messages.append((member.node, .answer(number, self.beat(to: member.node))))
        case .answer, .reportWanted, .report:
            break
        }
    }

    private func receiveForward(_ forward: Forward) {
        // Where we do not lead, the origin finds out by itself and sends again: nothing to say.
        guard let group = self.wake(forward.group), group.isLeader, !group.replica.isRecovering else { return }
        let block = forward.block
        if block.count == 0 {
            if block.firstSequence > 0 {
                let through = group.received.through(block.origin, block.run)
                self.effects.messages.append(
                    (
                        block.origin,
                        .forwarded(group: group.id, run: block.run, asked: block.firstSequence, through: through)
                    ))
            } else if group.sessionsAsked.count < 64 {
                group.sessionsAsked.append((block.origin, block.run))
            }
            return
        }
        let hasRoom = group.queuedBytes < self.configuration.maxOutstandingBytes
        guard group.received.admits(block, hasRoom: hasRoom) else { return }
        group.queue.append(block)
        group.queuedBytes += block.commands.count
    }

    // MARK: Connections

    /// Before any connection: who is behind the numbers, by this node's own log and not by the cluster's seed.
    func meet(_ membership: Membership) {
        for at in self.peers.indices {
            let node = self.peers[at].member.node
            if let member = membership.voters.first(where: { $0.node == node }) { self.peers[at].member = member }
        }
    }

    /// The data connection to a node is up, and this is who it is: any incarnation of a known node that has the
    /// cluster's key. What it says counts as far as the groups' logs name it.
    ///
    /// - Parameter version: the highest that its program knows.
    package func peerConnected(_ member: MemberID, history: RunHistory, version: UInt16 = WireCodec.highestVersion) {
        guard let at = self.peers.firstIndex(where: { $0.member.node == member.node }) else { return }
        let run = history.last.run
        let before = self.peers[at].run
        let isSame = member == self.peers[at].member && history.last == self.peers[at].history.last
        if before != 0, !isSame, !self.peers[at].isSuspected {
            self.suspect(member.node, run: before, .restarted)
        }
        if !isSame {
            self.peers[at].goodBefore = self.peers[at].lastGood
            self.detector.begin(member.node, at: self.now)
            self.peers[at].isSilent = false
            self.peers[at].waitedForUs = 0
            self.peers[at].link = LinkWatch()
            self.peers[at].rivalSeenAt = nil
        }
        if member != self.peers[at].member {
            self.peers[at].member = member
            self.peers[at].hasNoted = false
        }
        self.peers[at].run = run
        self.peers[at].version = version
        self.peers[at].isConnected = true
        self.peers[at].connectedAt = self.now
        self.peers[at].awaited.connected(isSame: isSame, now: self.now)
        self.peers[at].isRefused = false
        self.peers[at].refusedUsAt = nil
        self.peers[at].lastGood = self.now
        self.tellNodes(to: member.node)
        self.meet(at, with: history)
        self.bulk.reconnected(member.node)
        for group in self.wakeAll() {
            if !isSame { group.replica.restarted(member) }
            group.replica.connected(member, now: self.now, into: &group.effects)
            self.resumeSending(group, to: member)
            // What was on the connection before is lost: all of it goes out again at once.
            if group.servedBy?.leader == member.node { group.askAgain(ofNewLeader: false, now: self.now) }
            // What another run said it may not have any more.
            if !isSame { group.digests.forget(member.node) }
        }
        self.endVisits(with: member.node)
        self.resetMemory(ofPeer: at)
        self.peers[at].disk = nil
        self.tellDiskLevel(to: self.peers[at])
        self.tellDigests(to: member.node)
        if self.peers[at].isMissed {
            self.peers[at].isMissed = false
            self.tellSuspicion(of: member.node, run: run, isLost: false)
        }
        self.peers[at].holdsForLost.removeAll()
        self.tellSuspicions(to: member.node)
        if !isSame || self.peers[at].logReport?.restoration != nil { self.peers[at].isIntroduced = false }
        self.peers[at].logReport = nil
        if self.restoration != nil { self.sendLogReport(to: at) }
        self.controller.requestReview()
        self.reconsiderSuspicions()
    }

    package func peerDisconnected(_ node: NodeID) {
        guard let at = self.place(ofPeer: node) else { return }
        self.peers[at].isConnected = false
        self.peers[at].awaited.disconnected(now: self.now)
        self.endVisits(with: node)
        for group in self.wakeAll() { group.replica.disconnected(node, now: self.now, into: &group.effects) }
    }

    /// The connection ended, and nobody listens where the peer did.
    package func peerRefused(_ node: NodeID) {
        guard let at = self.place(ofPeer: node), !self.peers[at].isRefused,
            self.peers[at].run != 0
        else { return }
        let wasSuspected = self.peers[at].isSuspected
        self.peers[at].isRefused = true
        self.peers[at].refusedAt = self.now
        if !wasSuspected { self.suspect(node, run: self.peers[at].run, .refused) }
    }

    // MARK: Heartbeats

    /// The last beat of a process under a peer's number. The same one may be told again.
    ///
    /// - Parameter isDatagram: not so where it came over the data connection, as the answer to a question.
    package func heard(_ node: NodeID, _ beat: Beat, at instant: Instant, isDatagram: Bool = true) {
        guard let at = self.place(ofPeer: node) else { return }
        self.peers[at].told.removeAll { $0.run == beat.run }
        // What the core knew when it last turned: of a process that has ended since, a core that stands says for ever that it
        // answers.
        let turnedAt = Instant(nanoseconds: instant.nanoseconds - min(beat.coreAge, instant.nanoseconds))
        self.peers[at].told.append((beat.run, turnedAt, beat.answering))
        if self.peers[at].told.count > 2 { self.peers[at].told.removeFirst() }
        // Another process than the one that is known says nothing of that one's life.
        guard self.peers[at].run == 0 || self.peers[at].history.last == beat.run else { return }
        self.peers[at].clock = PeerClock(
            wall: WallTime(nanoseconds: beat.wall.nanoseconds &+ beat.coreAge), at: instant)
        self.peers[at].lastGood = max(self.peers[at].lastGood, instant)
        self.peers[at].lastBeat = max(self.peers[at].lastBeat, instant)
        if isDatagram { self.peers[at].lastDatagram = max(self.peers[at].lastDatagram, instant) }
        // No longer than this process has been there: it may tell for how long it waited for the one before.
        self.peers[at].waitedForUs = min(beat.waited, instant - min(self.startedAt, instant))
        // A core that stands, in a long turn or as its machine is busy, is no core that does not hear us.
        if beat.coreAge > .milliseconds(50) { self.peers[at].awaited.takeOff(beat.coreAge, now: self.now) }
        self.peers[at].link.note(coreAge: beat.coreAge, now: self.now)
        // Nor is a disk slow whose process stood still with it.
        let syncAge = beat.syncAge - min(beat.syncAge, beat.coreAge)
        self.peers[at].syncTime.observe(age: syncAge, now: self.now)
        self.detector.heard(node, at: instant, coreAge: beat.coreAge, syncAge: syncAge, isDatagram: isDatagram)
    }

    /// Judges silence. The shell calls this only after it has handed over all that the heartbeat thread recorded.
    package func judgeSilence() {
        for (node, isSuspected) in self.detector.check(now: self.now, patience: self.configuration.failoverAfter) {
            guard let at = self.place(ofPeer: node), self.peers[at].run != 0 else {
                continue
            }
            let wasSuspected = self.peers[at].isSuspected
            self.peers[at].isSilent = isSuspected
            if isSuspected, !wasSuspected { self.suspect(node, run: self.peers[at].run, .silent) }
        }
        self.missStrangers()
        // Again, while it lasts: a late message of the leader, or one from a leader whose disk hangs, ends the suspicion.
        for peer in self.peers where peer.isSuspected {
            for group in self.groups where group.replica.leader?.node == peer.member.node {
                group.isDue = true
                self.suspect(peer.member.node, run: peer.run, in: group)
            }
        }
        self.reconsiderSuspicions()
    }

    // MARK: Suspicion

    /// The group notes it, or the suspicion would never be taken back.
    private func suspect(_ node: NodeID, run: Run, in group: Group) {
        if !group.suspected.contains(where: { $0.node == node }) {
            group.suspected.append((node, run, group.replica.term))
        }
        group.replica.suspect(node, now: self.now, into: &group.effects)
    }

    private func suspect(_ node: NodeID, run: Run, _ cause: SuspicionCause) {
        self.effects.events.append(.suspected(node, cause))
        for group in self.wakeAll() { self.suspect(node, run: run, in: group) }
        self.noteSuspicion(of: node, run: run, cause)
        self.tellSuspicion(of: node, run: run, isLost: true)
        self.controller.requestReview()
    }

    /// Takes suspicions back where the peer is there again.
    ///
    /// 1. A leads in its run 4, is killed and back within milliseconds as run 5.
    /// 2. Its heartbeats are there, so nothing is silent; but run 5 leads nothing, and a follower that trusted its
    ///    leader again would deny everyone's vote.
    /// 3. So a leader that came back in a later run stays suspected in its group until another leads, or it does again.
    private func reconsiderSuspicions() {
        for peer in self.peers where !peer.isSuspected {
            var wasTakenBack = false
            for group in self.groups {
                guard let at = group.suspected.firstIndex(where: { $0.node == peer.member.node }) else { continue }
                let suspicion = group.suspected[at]
                if peer.run != suspicion.run, group.replica.leader?.node == peer.member.node,
                    group.replica.term == suspicion.term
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
                self.tellSuspicion(of: peer.member.node, run: peer.run, isLost: peer.isUnreachable)
            }
        }
    }
}
