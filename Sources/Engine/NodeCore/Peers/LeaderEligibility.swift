import Catalog
import Formats
import Replication

/// Why a replica should let another lead. The detectors are elsewhere; this is the one place that acts on them.
enum LeaderImpediment {
    case disk, missingState, badPages, fullLog, clock

    /// Whether to hand over without a backoff. Replicas tell their leader about a bad disk or a missing state, so the
    /// successor is known to be better. With the other impediments it may have the same problem, and each transfer
    /// delays writes.
    var isUrgent: Bool {
        switch self {
        case .disk, .missingState: true
        case .badPages, .fullLog, .clock: false
        }
    }
}

/// Spaces out the transfers that are not urgent.
struct TransferBackoff {
    private static let pauses = Nanoseconds.seconds(10)...Nanoseconds.seconds(300)

    private var pause: Nanoseconds = 0
    private var next = Instant(nanoseconds: 0)

    func allows(at now: Instant) -> Bool { now >= self.next }

    mutating func transferred(at now: Instant) {
        self.pause = min(max(2 * self.pause, Self.pauses.lowerBound), Self.pauses.upperBound)
        self.next = now + self.pause
    }

    /// Resets the pause, but only after a further pause without a transfer. Otherwise an impediment that comes and goes
    /// would escape the backoff.
    mutating func unimpeded(at now: Instant) { if now >= self.next + self.pause { self.pause = 0 } }
}

extension Group {
    /// Its state is lost, was discarded because it diverged, has halted, or takes long to replay.
    var isRebuildingState: Bool {
        self.healing?.lacksState == true || self.divergence?.isStateDiscarded == true || self.halt != nil
            || self.replay.isLong
    }

    fileprivate func followReplay(now: Instant) {
        let isBusy = self.incoming?.machine != nil || self.appliedIndex < self.replica.applicableIndex
        self.replay.follow(isBusy: isBusy, isCurrent: self.isCurrent, now: now)
    }
}

/// Moves leadership away from a node that is impeded, and around a broken link.
package final class LeaderEligibility: CorePart {
    private let proof: DiskProof
    private let disks: DiskWatch
    private var detour = Detour()
    private(set) var clockCheck = ClockCheck()

    init(_ table: GroupTable, proof: DiskProof, disks: DiskWatch) {
        self.proof = proof
        self.disks = disks
        super.init(table)
    }

    /// Transfers leadership if this replica is impeded and a voter is ready for it.
    func superviseEligibility(of group: Group) {
        group.followReplay(now: self.now)
        guard let impediment = self.impediment(of: group) else { return group.backoff.unimpeded(at: self.now) }
        guard group.isLeader, !group.replica.isTransferring, impediment.isUrgent || group.backoff.allows(at: self.now),
            group.replica.transfer(to: nil, now: self.now, into: &group.effects)
        else { return }
        group.isDue = true
        if !impediment.isUrgent { group.backoff.transferred(at: self.now) }
    }

    /// An impediment of the whole node also concerns idle groups, which most ticks skip.
    func superviseEligibility() {
        guard !self.disks.disk.isWell || self.disks.slowDisk.isSlow || self.clockCheck.ahead != nil else { return }
        for group in self.table.groups { self.superviseEligibility(of: group) }
    }

    private func impediment(of group: Group) -> LeaderImpediment? {
        if !self.disks.disk.isWell || self.disks.slowDisk.isSlow { return .disk }
        if group.isRebuildingState { return .missingState }
        if group.healing?.stage == .replacing, group.hasBadPages, group.incoming == nil { return .badPages }
        if group.bound.isStuck { return .fullLog }
        return self.clockCheck.ahead == nil ? nil : .clock
    }

    func checkInvariants() throws(BrokenInvariant) {
        for group in self.table.groups {
            try require(
                group.replica.isReluctant == group.isRebuildingState, "a replica misjudges whether it should lead")
        }
    }
}

extension LeaderEligibility {
    /// How far this machine's clock is ahead of the others', in nanoseconds, where it is off.
    package var clockAhead: Int64? { self.clockCheck.ahead }

    /// At each tick. While the clock is off another node leads, where one can.
    func superviseClock() {
        let voters = self.table.wake(.system)!.replica.membership.voters
        // An incident that is open is followed to its end, also by a node that has lost its vote, or all peers but one.
        // With two voters, nobody can tell which clock is wrong.
        let hasArbiters = voters.count > 2 && voters.contains(self.configuration.me)
        let isJudged = hasArbiters || self.clockCheck.ahead != nil
        guard self.turn.ticks % 16 == 0, isJudged else { return }
        let majority = min(voters.count / 2 + 1, voters.count { $0 != self.configuration.me })
        let others = self.roster.peers.lazy.filter { voters.contains($0.member) }.map { $0.clock.reading(at: self.now) }
            .filter { $0 > 0 }.map { Int64(bitPattern: $0 &- self.wall.nanoseconds) }
        let hasChanged = self.clockCheck.judge(others: Array(others), majority: majority, now: self.now)
        if hasChanged { self.effects.events.append(.clock(ahead: self.clockCheck.ahead)) }
    }
}

/// A broken link between two live nodes is bypassed by moving leadership to a node that reaches both. Nothing is relayed.
///
/// 1. A leads. The link between A and B fails, and each tells C that it cannot reach the other.
/// 2. C has just heard from both, so both are alive. It asks A to hand over.
/// 3. The clients of all three nodes are served through C.
///
/// This is an ordinary transfer under every strategy, so it loses nothing.
extension LeaderEligibility {
    func considerDetour() {
        guard self.roster.peers.contains(where: { !$0.holdsForLost.isEmpty }) else {
            return self.detour.end(now: self.now)
        }
        let groups = self.groupsToTakeOver()
        guard !groups.isEmpty else { return self.detour.end(now: self.now) }
        guard self.detour.isDue(now: self.now, patience: .milliseconds(700) + 6 * self.roster.roundTrip) else { return }
        for id in groups { _ = self.table.transfer(id, to: self.configuration.me.node) }
    }

    /// Whether the peer has lately stopped answering although its heartbeats arrived. Its link to this node may then
    /// only look well because it carries little:
    ///
    /// 1. B's large packets are lost. A leads, so B's writes stall on the way to A, and C takes over.
    /// 2. Now they stall on the way to C, and nothing large goes to A. If A took over, leadership would alternate for ever.
    private func hasStalledLately(_ peer: Peer) -> Bool {
        peer.stalledAt.map { self.now - $0 < Detour.longestPause } ?? false
    }

    /// The groups that are led from one end of a broken link, and of whose voters this node is the first that reaches
    /// everyone.
    private func groupsToTakeOver() -> [GroupID] {
        let me = self.configuration.me
        let reached = self.roster.peers.filter { $0.isConnected && !$0.isUnreachable }
        let ends = reached.filter { peer in reached.contains { peer.cannotReach($0) && $0.cannotReach(peer) } }
        // A node that is unproven, stopping, or has a bad disk would have to hand the groups on at once.
        guard !ends.isEmpty, self.proof.identity.isProven, !self.turn.isStopping, self.disks.disk.isWell,
            !self.disks.slowDisk.isSlow
        else {
            return []
        }
        guard !ends.contains(where: self.hasStalledLately) else { return [] }
        let missing = self.roster.peers.filter(\.isUnreachable)
        // If another node reaches a peer that this one does not, taking over would only cut off that peer.
        guard missing.allSatisfy({ peer in reached.allSatisfy { $0.cannotReach(peer) } }) else { return [] }
        let bridges = reached.filter { peer in !reached.contains(where: peer.cannotReach) }.map(\.member)
        return self.table.groups.filter { group in
            let voters = group.replica.membership.voters
            return ends.contains { $0.member == group.replica.leader } && voters.contains(me) && group.isSound
                && !group.replica.isReluctant && !self.table.isKeptOut(me, of: group.id)
                // Only the bridge with the lowest number asks, or several would take the group from each other.
                && !bridges.contains { $0.node < me.node && voters.contains($0) }
        }.map(\.id)
    }
}
