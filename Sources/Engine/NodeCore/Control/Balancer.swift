package import Catalog
package import Replication

/// What a node remembers between two looks at the balance.
struct BalanceState {
    var survey: Survey
    var reportedAt: Instant
    var lookedAt: Instant
    var nextPlan: Instant
    /// The members that are up, and since when that set has not changed.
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
    /// The groups whose copies are moving, and the one that would move next.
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
package final class Balancer: CorePart {
    /// How many handovers one node begins in one look. Each holds up a group's writes for a moment.
    private static let maxHandOvers = 8

    private let book: IncidentBook
    private let decisions: Decisions
    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private let eligibility: LeaderEligibility
    private let changer: MemberChanger
    private let placer: Placer
    private var balance: BalanceState
    /// Set by the shell, for this node's `Layout.Site`.
    package var relayAddress: (host: String, port: UInt16) = ("", 0)

    init(
        _ table: GroupTable, book: IncidentBook, decisions: Decisions, disks: DiskWatch, memory: MemoryKeeper,
        eligibility: LeaderEligibility, changer: MemberChanger, placer: Placer
    ) {
        self.book = book
        self.decisions = decisions
        self.disks = disks
        self.memory = memory
        self.eligibility = eligibility
        self.changer = changer
        self.placer = placer
        self.balance = BalanceState(now: table.now)
        super.init(table)
    }

    func superviseBalance() {
        // A catalog that is behind has an outdated layout, and older nodes could not apply the entries of balancing.
        guard let rules = self.configuration.balance, self.mayBalance, self.table.isCatalogCurrent,
            !self.turn.isStopping
        else {
            return
        }
        self.considerSite(by: rules)
        guard self.now - self.balance.lookedAt >= rules.lookInterval else { return }
        self.balance.lookedAt = self.now
        // A peer that does not answer has no current round trip, and an old one would pass for its distance.
        for peer in self.roster.peers where !peer.isInDoubt {
            self.balance.survey.add(peer.awaited.roundTrip.estimate, to: peer.member.node, now: self.now)
        }
        let present = self.presentMembers
        if present != self.balance.present.nodes { self.balance.present = (present, self.now) }
        self.considerPlan(by: rules)
        self.considerHandOvers(by: rules)
    }

    package var pendingBalance: PendingBalance {
        let copies = self.movingGroups + (self.nextMove().map { [$0.group] } ?? [])
        return PendingBalance(
            copies: copies, leaders: self.preferredLeaders().keys.sorted(), held: self.currentHolds.keys.sorted(),
            leaderless: self.table.spaces.map(\.group.id).filter { self.leadership(of: $0) == nil },
            withoutRoom: copies.isEmpty ? self.nextMove(needsRoom: false) : nil,
            isInformed: self.presentMembers.allSatisfy { self.table.layout.sites[$0] != nil })
    }

    /// The command that keeps balancing from undoing an operator's transfer, which is about to begin.
    package func hold(_ id: GroupID, at node: NodeID?) -> CatalogCommand? {
        guard self.mayBalance, let served = self.leadership(of: id) else { return nil }
        return .layout(.hold(id, Layout.Hold(node: node, after: served.term)))
    }

    // MARK: The system group's leader

    private func considerPlan(by rules: BalanceRules) {
        let calm = self.now - self.balance.present.since
        // A plan waits until the set of present nodes has been calm. Otherwise each restart would move leaders away and
        // back.
        guard self.now >= self.balance.nextPlan, calm >= rules.window, self.placer.mayDecidePlacements,
            !self.system.replica.isTransferring
        else { return }
        // Moving a copy is costly, so it needs the longer calm.
        if calm >= rules.patience, let move = self.nextMove(),
            let placement = self.catalog.spaces[move.group]?.placement
        {
            let wanted = placement.wanted.map { $0 == move.from ? move.to : $0 }
            let change = PlacementChange(
                move.group, madeOf: placement.version, .want(wanted, resting: placement.resting))
            self.effects.events.append(.movingCopy(move.group, from: move.from, to: move.to))
            return self.decisions.decide(.place([change]), in: self.system)
        }
        if self.movingGroups.isEmpty {
            self.balance.nextPlan = self.now + rules.planInterval
        }
        let preferred = self.preferredLeaders()
        let holds = self.currentHolds
        // An unchanged plan is not written, so that a quiet cluster adds nothing to its log.
        guard preferred != self.table.layout.preferred || holds != self.table.layout.holds else { return }
        self.decisions.decide(
            .layout(.plan(preferred: preferred, holds: holds, madeOf: self.table.layout.version)), in: self.system)
    }

    private func nextMove(needsRoom: Bool = true) -> CopyPlanner.Move? {
        let layout = self.table.layout
        // Only placed spaces have copies that can move. All others are on every node.
        guard let rules = self.configuration.balance, layout.mode == .on, self.table.hasPlacedSpaces else { return nil }
        let present = self.presentMembers
        let sizes = self.table.spaces.map(self.placer.footprint)
        let budgets = self.placer.budgets(of: present, with: zip(self.table.spaces, sizes))
        var groups: [CopyPlanner.Group] = []
        for (space, size) in zip(self.table.spaces, sizes) {
            guard let placement = space.placement else { continue }
            let status = self.table.status(of: space)
            let isSound = status.size != nil && !status.members.voters.contains { self.roster.isAway($0) }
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
            // A quarter of the memory stays free, so that a move does not make the node refuse writes or evict.
            let room = budget.maxMemory / 4 * 3 - budget.memory
            let takesCopies = !site.isImpeded && budget.diskRoom != nil
            var taker = CopyPlanner.Node(node, zone: site.zone, room: takesCopies ? room : nil)
            taker.diskRoom = budget.diskRoom ?? 0
            return taker
        }
        return CopyPlanner(nodes: nodes, groups: groups).nextMove(leastGap: rules.leastGap)
    }

    private func preferredLeaders() -> [GroupID: NodeID] {
        let layout = self.table.layout
        let holds = self.currentHolds
        guard layout.mode != .off else { return [:] }
        let fit = self.presentMembers.filter { layout.sites[$0]?.isImpeded != true }
        var nearest: [[NodeID]: [NodeID]] = [:]
        func group(_ id: GroupID) -> LeaderPlanner.Group? {
            guard let leader = self.leadership(of: id)?.leader else { return nil }
            let voters = self.table.members(of: id).voters.filter { !self.table.isKeptOut($0, of: id) }.map(\.node)
            let candidates =
                nearest[voters] ?? LeaderPlanner.nearest(voters.filter { fit.contains($0) }, to: voters, in: layout)
            nearest[voters] = candidates
            return LeaderPlanner.Group(id, leader: leader, candidates: holds[id] == nil ? candidates : [])
        }
        func plan(_ sets: [[GroupID]]) -> [GroupID: NodeID] {
            LeaderPlanner.plan(sets.map { $0.compactMap(group) }, after: layout.preferred)
        }
        // A cache with a shard for each node is spread by itself, or an idle space could take a shard's place.
        var apart = [[GroupID]]()
        var together = [GroupID]()
        for space in self.table.spaces where !space.rules.isSupervised && !space.isHidden {
            let ids = self.table.parts(of: space).map(\.group.id)
            if ids.count >= max(2, fit.count) { apart.append(ids) } else { together += ids }
        }
        // Leading the system group is little work: only its distance matters.
        return plan([together] + apart).merging(plan([[.system]])) { first, _ in first }
    }

    /// The groups whose copies are moving. A group that only waits for an absent node is left out, such as an in-sync
    /// space with a copy that has left its set.
    private var movingGroups: [GroupID] {
        self.table.spaces.filter { $0.placement?.unsettled.contains(where: self.roster.isUp) ?? false }.map(\.group.id)
    }

    private var presentMembers: [NodeID] {
        let voters = self.system.replica.membership.voters
        return voters.filter {
            self.roster.register[$0.node]?.part == .member && self.roster.isUp($0.node) && !self.roster.isAway($0)
        }
        .map(\.node)
    }

    private var currentHolds: [GroupID: Layout.Hold] {
        var holds = self.table.layout.holds.filter { !self.table.hasDropped($0.key) }
        for (id, hold) in holds {
            if let served = self.leadership(of: id) { holds[id] = hold.following(served.leader, in: served.term) }
        }
        return holds
    }

    private func leadership(of id: GroupID) -> (leader: NodeID, term: Term)? {
        (self.table.guests[id] ?? self.table.groups[id] as Entrance?)?.servedBy
    }

    // MARK: A group's leader

    private func considerHandOvers(by rules: BalanceRules) {
        var handOvers = 0
        for group in self.table.groups {
            defer { group.probation.mark = group.replica.commitIndex }
            // The probation begins anew whenever the preferred node is not ready, so one that comes and goes never gets
            // the group.
            guard group.isLeader, let node = self.preferredLeader(of: group), self.changer.isReady(node, toLead: group)
            else {
                group.probation.interrupt()
                continue
            }
            // A handover would interrupt a change of the members or a snapshot that this leader is sending.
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
        guard group.isSupervised else { return self.table.layout.preferred[group.id] }
        guard self.table.layout.mode != .off, let space = self.book.supervised[group.id], space.isServing else {
            return nil
        }
        return space.primary
    }
}

/// Each node keeps its own `Layout.Site` in the catalog up to date.
extension Balancer {
    /// Whether all nodes know zones and balancing.
    package var mayBalance: Bool { self.table.hasAgreed(on: .balancing) }

    /// This node has a zone, and some node that is up has not reported yet.
    package var awaitsZones: Bool {
        self.configuration.zone != .unnamed && self.mayBalance
            && self.table.nodes.contains { self.roster.isUp($0.node) && self.table.layout.sites[$0.node] == nil }
    }

    /// A new zone or relay address is reported at once, and all else at the end of a window.
    private func considerSite(by rules: BalanceRules) {
        let me = self.configuration.me.node
        let reported = self.table.layout.sites[me]
        let isWindowOver = self.now - self.balance.reportedAt >= rules.window
        let reportedAddress = (host: reported?.relayHost ?? "", port: reported?.relayPort ?? 0)
        let hasNewAddress = reportedAddress != self.relayAddress
        guard isWindowOver || hasNewAddress || self.table.layout.zone(of: me) != self.configuration.zone else { return }
        // While an earlier report may be under way, the catalog does not show it, and it would be sent again at each
        // tick.
        guard self.system.origin.isEmpty else { return }
        guard self.system.servedBy != nil, self.catalog.register[me] != nil else { return }
        var site = Layout.Site(zone: self.configuration.zone, maxMemory: self.memory.memoryLimit)
        site.isImpeded = !self.disks.takesWrites(me) || self.eligibility.clockAhead != nil || self.disks.slowDisk.isSlow
        site.relayHost = self.relayAddress.host
        site.relayPort = self.relayAddress.port
        // The free space is rounded to three significant bits, so that the report seldom changes.
        let free = self.disks.room.available(for: .contents)
        let noise = max(0, Int.bitWidth - free.leadingZeroBitCount - 3)
        site.freeDisk = (free >> noise) << noise
        for node in self.roster.peerNodes {
            site.distances[node] = self.balance.survey.distance(to: node, reported: reported?.distances[node])
        }
        self.balance.reportedAt = self.now
        guard site != reported else { return }
        self.table.tellCatalog(.layout(.report(me, site)))
        self.effects.wantsTurn = true
    }
}
