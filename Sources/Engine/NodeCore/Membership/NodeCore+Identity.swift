package import Formats
package import Replication

/// A node's number is one process's at a time. The first keeps it for as long as it answers:
///
/// 1. Node 3 runs. A second process is started from a copy of its disk, or from the cluster's seed on an empty one.
/// 2. The second reaches node 2 just while node 3's connection there is made anew.
/// 3. Node 2 notes the second one's run, and tells the others. Node 3, which is well, hears that its disk is an old copy, and
///    puts it aside.
///
/// So at step 2 node 2 asks not itself alone. Each heartbeat says which processes answer its sender, and a newcomer waits
/// while anyone who is heard says that another process has its number: it is refused in the handshake, and nothing of it is
/// noted. Where the first one is gone, frozen or cut off from all, the newcomer is let in.
extension NodeCore {
    /// Whether a process may take part under its number. One that was at work, and is refused for a process that its own disk had
    /// before it, is not told that it was replaced:
    ///
    /// 1. Node 1 is started again, noted by node 2, and then out of touch for a second.
    /// 2. Node 3 stood still meanwhile, and says in its heartbeats that the process answers that node 1 was before.
    /// 3. Both refuse node 1, which would end.
    package func numberUse(_ member: MemberID, _ history: RunHistory) -> NumberUse {
        let run = history.last
        guard let at = self.peers.firstIndex(where: { $0.member.node == member.node }) else { return .free }
        if self.peers[at].run != 0, self.peers[at].history.last == run { return .free }
        var rivals = self.vouchedFor(member.node).filter { $0 != run.token }
        if self.peers[at].isThere(now: self.now) { rivals.append(self.peers[at].history.last.token) }
        if !rivals.isEmpty {
            let isNoted = self.runMemory.runs[member]?.marks.contains(run) ?? false
            if isNoted, rivals.allSatisfy(history.marks.map(\.token).contains) { return .unclear }
            self.peers[at].rivalSeenAt = self.now
            return .taken
        }
        // One that nothing is known of could be a second one; those who know are heard within a few beats.
        return self.runMemory.runs[member]?.marks == [run] || self.hasHeardAround(member.node) ? .free : .unclear
    }

    /// Tokens of the processes under a number of which others say that they answer.
    private func vouchedFor(_ node: NodeID) -> [UInt64] {
        self.peers.filter { $0.member.node != node && ($0.run == 0 || $0.isThere(now: self.now)) }
            .flatMap(\.told).filter { self.now - $0.at < Self.freshness }
            .flatMap(\.answering).filter { $0.node == node }.map(\.token)
    }

    /// What a beat says of others counts for so long.
    private static let freshness = Nanoseconds.milliseconds(300)

    private func hasHeardAround(_ node: NodeID) -> Bool {
        self.now - self.startedAt >= Self.freshness
            || self.peers.allSatisfy { $0.member.node == node || !$0.told.isEmpty }
    }

    /// Whether the process that this node knows under a number is there.
    package func isThere(_ node: NodeID) -> Bool {
        self.peers.contains { $0.member.node == node && $0.isThere(now: self.now) }
    }

    /// What this node tells a peer in its heartbeats.
    package func beat(to node: NodeID) -> Beat {
        var beat = Beat(run: self.configuration.history.last, syncAge: self.ownSyncAge)
        beat.wall = self.wall
        for peer in self.peers {
            if peer.member.node == node {
                beat.waited = peer.awaited.waited(now: self.now)
                beat.sawRival = peer.rivalSeenAt.map { self.now - $0 < .seconds(3) } ?? false
            } else if peer.isThere(now: self.now) {
                beat.answering.append(Beat.Process(node: peer.member.node, token: peer.history.last.token))
            }
        }
        return beat
    }

    /// A peer refuses this process, as another one has its number. A newcomer waits. One that was at work was frozen or cut off,
    /// and replaced meanwhile, when a majority says so. Else it is the peers who hold an earlier process of this disk for there:
    ///
    /// 1. Node 1 stands still. Node 3 is started again, and is at work with node 2.
    /// 2. Node 1 wakes, and says in its heartbeats that the process answers that node 3 was before.
    /// 3. Node 2 is started again, and hears that. Both refuse node 3.
    package func numberTaken(by node: NodeID) {
        guard let at = self.peers.firstIndex(where: { $0.member.node == node }) else { return }
        self.peers[at].refusedUsAt = self.now
        let count = self.peers.count(where: { peer in peer.refusedUsAt.map { self.now - $0 < Self.memory } ?? false })
        if self.identity.isProven, self.presence.wasAway(now: self.now),
            count * 2 > self.peers.count + 1 || count == self.peers.count
        {
            self.end(.superseded)
        }
    }

    private static let memory = Nanoseconds.seconds(3)

    /// This process counts for nothing any more, as a later one has taken over, or the node was removed. It ends, and moves no
    /// file:
    ///
    /// 1. A machine is frozen. Its volume is attached to another one, where the node goes on.
    /// 2. The first machine wakes, hears of the later run, and takes its disk for an old copy.
    /// 3. It would put aside the very files that the other one works on.
    func end(_ reason: NodeEvent) {
        guard !self.identity.isLost else { return }
        self.identity.lose()
        for group in self.wakeAll() { group.replica.abstain(true) }
        self.effects.events.append(reason)
    }
}
