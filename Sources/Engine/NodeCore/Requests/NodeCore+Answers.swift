import Formats
package import Replication

/// A leader is who does a leader's work. One whose peers do not answer gives up; and one that waits for a peer in vain, as its
/// heartbeats say, or that a peer waits for, is no leader to that peer, which asks the others for their votes.
///
/// 1. What comes to leader A is lost; what it sends arrives.
/// 2. A's heartbeats say that it lives. No write is ever committed.
/// 3. B and C hold A for well, and deny each other.
extension NodeCore {
    /// Without a datagram for so long a connected peer is asked on the data connection, and again as often.
    private static let askWhenSilent = Nanoseconds.milliseconds(75)

    /// At each tick, after heartbeats were handed over.
    func superviseAnswers() {
        let expected = Nanoseconds.milliseconds(30)
        let late = self.now - self.answersJudgedAt
        self.answersJudgedAt = self.now
        for at in self.peers.indices {
            if late > expected { self.peers[at].awaited.takeOff(late - expected, now: self.now) }
            self.peers[at].link.note(coreAge: late, now: self.now)
            if self.peers[at].isConnected {
                let lastSign = max(self.peers[at].lastBeat, self.peers[at].connectedAt)
                let isSilent = self.now - lastSign >= Self.askWhenSilent
                if let number = self.peers[at].awaited.nextQuestion(now: self.now, isSilent: isSilent) {
                    self.effects.messages.append((self.peers[at].member.node, .question(number)))
                }
            }
            self.considerDoubt(at)
            self.considerDatagrams(at)
        }
        let longest = self.peers.lazy.filter { $0.isConnected && !$0.isSuspected }.map(\.awaited.roundTrip.estimate)
            .max()
        self.roundTrip = min(longest ?? 0, self.configuration.maxRoundTrip)
    }

    /// Much has moved on the connection to a peer, one way or the other, for so long. Its answer comes behind that:
    ///
    /// 1. Leader A sends an entry of 13 MB over 100 Mbit/s. B has it after a second.
    /// 2. A's question stands behind it, and after 0.3 s A holds B for mute, and gives up leading.
    package func isBusy(_ node: NodeID, for time: Nanoseconds) {
        guard let at = self.peers.firstIndex(where: { $0.member.node == node }) else { return }
        self.peers[at].awaited.wasBusy(for: time, now: self.now)
    }

    /// For how long a peer has not answered, without the time that messages wait on a link that works.
    func silence(of node: NodeID, since: Instant) -> Nanoseconds {
        guard let at = self.place(ofPeer: node), !self.peers[at].isInDoubt else { return self.now - since }
        return self.now - min(self.now, since + self.peers[at].awaited.queueing(now: self.now))
    }

    private func considerDoubt(_ at: Int) {
        let awaited = self.peers[at].awaited
        let least = self.configuration.failoverAfter
        let patience = max(least, awaited.patience(now: self.now))
        let isMute =
            self.peers[at].run != 0 && awaited.isOverdue(now: self.now) && awaited.waited(now: self.now) >= least
        // It waits for us, as it said last. Time in which this process was frozen says nothing about the link.
        let isDeaf = min(self.peers[at].waitedForUs, self.now - self.presence.awakeSince) >= patience
        if isMute, !self.peers[at].isSuspected { self.peers[at].stalledAt = self.now }
        guard isMute != self.peers[at].isMute || isDeaf != self.peers[at].isDeaf else { return }
        self.peers[at].isMute = isMute
        self.peers[at].isDeaf = isDeaf
        self.noteMissingAnswers(of: at)
        let node = self.peers[at].member.node
        for group in self.wakeAll() {
            group.replica.doubt(node, isMute: isMute, isDeaf: isDeaf, now: self.now, into: &group.effects)
        }
        self.tellSuspicion(of: node, run: self.peers[at].run, isLost: self.peers[at].isUnreachable)
        self.controller.requestReview()
        self.effects.wantsTurn = true
    }

    /// Says once that heartbeats come over the data connection alone, and once that they come as they should.
    private func considerDatagrams(_ at: Int) {
        let lastSign = max(self.peers[at].lastDatagram, self.peers[at].connectedAt)
        let areLost =
            self.peers[at].isConnected && !self.peers[at].isSuspected && self.now - lastSign >= .seconds(3)
        guard areLost != self.peers[at].hasLostDatagrams else { return }
        // Of one that is gone nothing comes in either way.
        guard areLost || self.now - self.peers[at].lastDatagram < .seconds(1) else { return }
        self.peers[at].hasLostDatagrams = areLost
        self.effects.events.append(.datagramsLost(self.peers[at].member.node, areLost))
    }

    /// Notes what is sent, as far as a living core answers it soon.
    func awaitAnswers() {
        for (node, message) in self.effects.messages where Self.wantsAnswer(message) {
            guard let at = self.place(ofPeer: node), self.peers[at].run != 0 else { continue }
            self.peers[at].awaited.sent(now: self.now)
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
            .suspicion, .nodes, .contradiction, .guest, .quarantine, .logReport, .reportWanted, .report:
            return false
        }
    }

    /// A message came: does it answer something?
    func noteAnswer(_ message: PeerMessage, from at: Int) {
        switch message {
        case .replica(let message):
            switch message.body {
            case .appendReply(let reply):
                if case .readiness = reply.outcome { return }
                self.peers[at].awaited.answered(now: self.now)
            case .readIndexReply, .preVoteReply, .voteReply: self.peers[at].awaited.answered(now: self.now)
            case .lease(let step, _): if step == .grant { self.peers[at].awaited.answered(now: self.now) }
            case .preVote, .vote, .append, .timeoutNow, .readIndex, .entriesWanted, .entries: break
            }
        case .forwarded, .snapshotReply: self.peers[at].awaited.answered(now: self.now)
        case .answer(let number, let beat):
            if !self.bulk.takeAnswer(number, from: self.peers[at]) {
                self.peers[at].awaited.answered(number, now: self.now)
            }
            self.heard(self.peers[at].member.node, beat, at: self.now, isDatagram: false)
        case .forward, .snapshot, .advanceTime, .copies, .copiesReply, .transfer, .runs, .snapshotBlocksWanted,
            .snapshotBlocks, .snapshotWanted, .checkpointWanted, .writesRefused, .stateDigest, .question, .suspicion,
            .nodes, .contradiction, .guest, .quarantine, .logReport, .reportWanted, .report:
            break
        }
    }
}
