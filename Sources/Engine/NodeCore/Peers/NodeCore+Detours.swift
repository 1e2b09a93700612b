import Formats
import Replication

/// When this node asks for leadership that lies at one end of a broken link.
struct Detour {
    /// Since when a leader has been at the end of a broken link that this node could bridge.
    private var neededSince: Instant?
    private var endedAt: Instant?
    /// How long a link has to stay broken first. It grows while leadership keeps moving, as it does around a node whose link fails
    /// only when it carries a leader's traffic.
    private var delay = Self.shortestDelay
    private var nextRequest: (at: Instant, pause: Nanoseconds)?

    /// With `AwaitedAnswer`'s least patience, it outlasts the 600 ms that TCP needs for a packet that is lost twice.
    private static let shortestDelay = Nanoseconds.milliseconds(400)
    static let longestPause = Nanoseconds.seconds(30)

    mutating func end(now: Instant) {
        if self.nextRequest != nil { self.endedAt = now }
        self.neededSince = nil
        self.nextRequest = nil
    }

    /// Whether to ask now. A request holds up the leader's writes, so one that fails is repeated less and less often.
    ///
    /// - Parameter patience: how long a transfer may take.
    mutating func isDue(now: Instant, patience: Nanoseconds) -> Bool {
        if self.neededSince == nil {
            self.neededSince = now
            let isRepeated = self.endedAt.map { now - $0 < .seconds(3) + 2 * self.delay } ?? false
            self.delay = isRepeated ? min(2 * self.delay, Self.longestPause) : Self.shortestDelay
        }
        guard now >= self.nextRequest?.at ?? self.neededSince! + self.delay else { return false }
        let pause = self.nextRequest.map { min(2 * $0.pause, Self.longestPause) } ?? patience
        self.nextRequest = (now + pause, pause)
        return true
    }
}

/// A broken link between two live nodes is bypassed by moving leadership to a node that reaches both. Nothing is relayed.
///
/// 1. A leads. The link between A and B fails, and each tells C that it cannot reach the other.
/// 2. C has just heard from both, so both are alive. It asks A to hand over.
/// 3. The clients of all three nodes are served through C.
///
/// This is an ordinary transfer under every strategy, so it loses nothing.
extension NodeCore {
    func considerDetour() {
        guard self.peers.contains(where: { !$0.holdsForLost.isEmpty }) else { return self.detour.end(now: self.now) }
        let groups = self.groupsToTakeOver()
        guard !groups.isEmpty else { return self.detour.end(now: self.now) }
        guard self.detour.isDue(now: self.now, patience: .milliseconds(700) + 6 * self.roundTrip) else { return }
        for id in groups { _ = self.transfer(id, to: self.configuration.me.node) }
    }

    /// Its link to this node then only looks well, for want of traffic:
    ///
    /// 1. B's large packets are lost. A leads, so B's writes stall on the way to A, and C takes over.
    /// 2. Now they stall on the way to C, and nothing large goes to A. If A took over, leadership would alternate for ever.
    private func hasStalledLately(_ peer: Peer) -> Bool {
        peer.stalledAt.map { self.now - $0 < Detour.longestPause } ?? false
    }

    /// Those that are led from an end of a broken link, and whose first voter with a link to everyone is this node.
    private func groupsToTakeOver() -> [GroupID] {
        let me = self.configuration.me
        let reached = self.peers.filter { $0.isConnected && !$0.isUnreachable }
        let ends = reached.filter { peer in reached.contains { peer.cannotReach($0) && $0.cannotReach(peer) } }
        guard !ends.isEmpty, self.identity.isProven, !self.isStopping, self.disk.isWell, !self.slowDisk.isSlow else {
            return []
        }
        guard !ends.contains(where: self.hasStalledLately) else { return [] }
        let missing = self.peers.filter(\.isUnreachable)
        // Taking over would only cut off another node.
        guard missing.allSatisfy({ peer in reached.allSatisfy { $0.cannotReach(peer) } }) else { return [] }
        let bridges = reached.filter { peer in !reached.contains(where: peer.cannotReach) }.map(\.member)
        return self.groups.filter { group in
            let voters = group.replica.membership.voters
            return ends.contains { $0.member == group.replica.leader } && voters.contains(me) && group.isSound
                && !group.replica.isReluctant && !self.isKeptOut(me, of: group.id)
                && !bridges.contains { $0.node < me.node && voters.contains($0) }
        }.map(\.id)
    }
}
