package import Catalog
package import Replication

/// What a node remembers between two looks at the balance.
struct Balancer {
    var survey: Survey
    var reportedAt: Instant
    var lookedAt: Instant
    var nextPlan: Instant
    /// The members that are up, and since when it has been these.
    var present: (nodes: [NodeID], since: Instant)

    init(now: Instant) {
        self.survey = Survey(now: now)
        self.reportedAt = now
        self.lookedAt = now
        self.nextPlan = now
        self.present = ([], now)
    }
}

/// The groups that balancing has yet to deal with, as one node sees them.
package struct PendingBalance: Sendable {
    /// Those that are moving, and the next one.
    package var copies: [GroupID]
    package var leaders: [GroupID]
    package var held: [GroupID]
    package var leaderless: [GroupID]
    /// The move that would be next if its node had the memory and the disk space.
    package var withoutRoom: CopyPlanner.Move?
    /// All nodes that are up have reported.
    var isInformed: Bool

    package var isSettled: Bool {
        self.isInformed && self.copies.isEmpty && self.leaders.isEmpty && self.leaderless.isEmpty
    }
}

/// Spreads leaders and copies (docs/decisions/0048-zones-and-balance.md).
///
/// | who | does |
/// |---|---|
/// | every node | reports its zone, memory and distances |
/// | the system group's leader | wants one copy elsewhere, or names preferred leaders |
/// | a group's leader | hands over when the preferred node has passed its probation |
extension NodeCore {
    /// By one node in one look. Each holds up a group's writes for a moment.
    private static let maxHandOvers = 8

    func superviseBalance() {
        guard let rules = self.configuration.balance, self.mayBalance, self.isCatalogCurrent, !self.isStopping else {
            return
        }
        self.considerSite(by: rules)
        guard self.now - self.balancer.lookedAt >= rules.lookInterval else { return }
        self.balancer.lookedAt = self.now
        for peer in self.peers where !peer.isInDoubt {
            self.balancer.survey.add(peer.awaited.roundTrip.estimate, to: peer.member.node, now: self.now)
        }
        let present = self.presentMembers
        if present != self.balancer.present.nodes { self.balancer.present = (present, self.now) }
        self.considerPlan(by: rules)
        self.considerHandOvers(by: rules)
    }

    package var pendingBalance: PendingBalance {
        let copies = self.movingGroups + (self.nextMove().map { [$0.group] } ?? [])
        return PendingBalance(
            copies: copies, leaders: self.preferredLeaders().keys.sorted(), held: self.currentHolds.keys.sorted(),
            leaderless: self.spaces.map(\.group.id).filter { self.leadership(of: $0) == nil },
            withoutRoom: copies.isEmpty ? self.nextMove(needsRoom: false) : nil,
            isInformed: self.presentMembers.allSatisfy { self.layout.sites[$0] != nil })
    }

    /// The command that keeps balancing from undoing an operator's transfer, which is about to begin.
    package func hold(_ id: GroupID, at node: NodeID?) -> CatalogCommand? {
        guard self.mayBalance, let served = self.leadership(of: id) else { return nil }
        return .layout(.hold(id, Layout.Hold(node: node, after: served.term)))
    }

    // MARK: The system group's leader

    private func considerPlan(by rules: BalanceRules) {
        let calm = self.now - self.balancer.present.since
        guard self.now >= self.balancer.nextPlan, calm >= rules.window, self.mayDecidePlacements,
            !self.system.replica.isTransferring
        else { return }
        if calm >= rules.patience, let move = self.nextMove(),
            let placement = self.catalog.spaces[move.group]?.placement
        {
            let wanted = placement.wanted.map { $0 == move.from ? move.to : $0 }
            let change = PlacementChange(
                move.group, madeOf: placement.version, .want(wanted, resting: placement.resting))
            self.effects.events.append(.movingCopy(move.group, from: move.from, to: move.to))
            return self.decide(.place([change]), in: self.system)
        }
        if self.movingGroups.isEmpty {
            self.balancer.nextPlan = self.now + rules.planInterval
        }
        let (preferred, holds) = (self.preferredLeaders(), self.currentHolds)
        guard preferred != self.layout.preferred || holds != self.layout.holds else { return }
        self.decide(.layout(.plan(preferred: preferred, holds: holds, madeOf: self.layout.version)), in: self.system)
    }

    private func nextMove(needsRoom: Bool = true) -> CopyPlanner.Move? {
        let layout = self.layout
        guard let rules = self.configuration.balance, layout.mode == .on, self.hasPlacedSpaces else { return nil }
        let present = self.presentMembers
        let sizes = self.spaces.map(self.footprint)
        let budgets = self.budgets(of: present, with: zip(self.spaces, sizes))
        var groups: [CopyPlanner.Group] = []
        for (space, size) in zip(self.spaces, sizes) {
            guard let placement = space.placement else { continue }
            let status = self.status(of: space)
            let isSound = status.size != nil && !status.members.voters.contains { self.isAway($0) }
            var group = CopyPlanner.Group(
                space.group.id, wanted: placement.wanted, bytes: size.memory, leader: isSound ? status.leader : nil)
            group.moving = placement.unsettled
            group.isHeld = layout.holds[space.group.id] != nil
            group.parent = space.parent
            group.diskBytes = size.disk
            groups.append(group)
        }
        let nodes = present.compactMap { node -> CopyPlanner.Node? in
            guard let site = layout.sites[node], let budget = budgets[node] else { return nil }
            guard needsRoom else { return CopyPlanner.Node(node, zone: site.zone, room: site.isImpeded ? nil : .max) }
            // A quarter stays free, so that a move does not bring the node to refuse writes or to evict.
            let room = budget.maxMemory / 4 * 3 - budget.memory
            let takesCopies = !site.isImpeded && budget.diskRoom != nil
            var taker = CopyPlanner.Node(node, zone: site.zone, room: takesCopies ? room : nil)
            taker.diskRoom = budget.diskRoom ?? 0
            return taker
        }
        return CopyPlanner(nodes: nodes, groups: groups).nextMove(leastGap: rules.leastGap)
    }

    private func preferredLeaders() -> [GroupID: NodeID] {
        let (layout, holds) = (self.layout, self.currentHolds)
        guard layout.mode != .off else { return [:] }
        let fit = self.presentMembers.filter { layout.sites[$0]?.isImpeded != true }
        var nearest: [[NodeID]: [NodeID]] = [:]
        func group(_ id: GroupID) -> LeaderPlanner.Group? {
            guard let leader = self.leadership(of: id)?.leader else { return nil }
            let voters = self.members(of: id).voters.filter { !self.isKeptOut($0, of: id) }.map(\.node)
            let candidates =
                nearest[voters] ?? LeaderPlanner.nearest(voters.filter { fit.contains($0) }, to: voters, in: layout)
            nearest[voters] = candidates
            return LeaderPlanner.Group(id, leader: leader, candidates: holds[id] == nil ? candidates : [])
        }
        func plan(_ sets: [[GroupID]]) -> [GroupID: NodeID] {
            LeaderPlanner.plan(sets.map { $0.compactMap(group) }, after: layout.preferred)
        }
        // A cache with a shard for each node is spread by itself, or an idle space could take a shard's place.
        var (apart, together) = ([[GroupID]](), [GroupID]())
        for space in self.spaces where !space.rules.isSupervised && !space.isHidden {
            let ids = self.parts(of: space).map(\.group.id)
            if ids.count >= max(2, fit.count) { apart.append(ids) } else { together += ids }
        }
        // Leading the system group is little work: only its distance matters.
        return plan([together] + apart).merging(plan([[.system]])) { first, _ in first }
    }

    /// Not those that only wait for an absent node, as an in-sync space does for a copy that has left its set.
    private var movingGroups: [GroupID] {
        self.spaces.filter { $0.placement?.unsettled.contains(where: self.isUp) ?? false }.map(\.group.id)
    }

    private var presentMembers: [NodeID] {
        let voters = self.system.replica.membership.voters
        return voters.filter { self.register[$0.node]?.part == .member && self.isUp($0.node) && !self.isAway($0) }
            .map(\.node)
    }

    private var currentHolds: [GroupID: Layout.Hold] {
        var holds = self.layout.holds.filter { !self.hasDropped($0.key) }
        for (id, hold) in holds {
            if let served = self.leadership(of: id) { holds[id] = hold.following(served.leader, in: served.term) }
        }
        return holds
    }

    private func leadership(of id: GroupID) -> (leader: NodeID, term: Term)? {
        (self.guests[id] ?? self.groups[id] as Entrance?)?.servedBy
    }

    // MARK: A group's leader

    private func considerHandOvers(by rules: BalanceRules) {
        var handOvers = 0
        for group in self.groups {
            defer { group.probation.mark = group.replica.commitIndex }
            guard group.isLeader, let node = self.preferredLeader(of: group), self.isReady(node, toLead: group) else {
                group.probation.interrupt()
                continue
            }
            guard handOvers < Self.maxHandOvers, !group.replica.isTransferring, !group.replica.isMembershipChanging,
                group.outgoing.isEmpty, group.probation.passes(node, now: self.now, patience: rules.patience),
                group.replica.transfer(to: node, now: self.now, into: &group.effects)
            else { continue }
            handOvers += 1
            group.isDue = true
            self.effects.events.append(.movingLeader(group.id, to: node))
        }
    }

    /// A supervised space's primary asks its group before every reply, which is cheapest if that node leads it too.
    private func preferredLeader(of group: Group) -> NodeID? {
        guard group.isSupervised else { return self.layout.preferred[group.id] }
        guard self.layout.mode != .off, let space = self.supervised[group.id], space.isServing else { return nil }
        return space.primary
    }

    func isReady(_ node: NodeID, toLead group: Group) -> Bool {
        guard let at = self.place(ofPeer: node), self.layout.sites[node]?.isImpeded != true else { return false }
        let peer = self.peers[at]
        // A leader at one end of a broken link would be asked to hand over again (`NodeCore+Detours`).
        let reachesAll = self.peers.allSatisfy { $0.isUnreachable || !peer.cannotReach($0) }
        return self.mayJoin(peer) && reachesAll && !self.isKeptOut(peer.member, of: group.id)
            && group.replica.isReadyToLead(peer.member)
            && group.replica.matchIndex(of: peer.member) >= group.probation.mark
    }
}
