import Catalog
import Formats
import Replication

/// Spaces on some of the nodes: what each node does about `SpacePlacement`.
///
/// | who | does |
/// |---|---|
/// | the system group's leader | says where copies are wanted |
/// | a node that is wanted | tells the group's leader that it is ready; as a holder it opens a copy |
/// | who changes the group's members | goes by the placement as others go by the register (`Roster`) |
/// | the group's leader | tells the catalog who is ready, and who its members are |
/// | a node that is a holder no more | deletes its copy |
///
/// All the while a node's clients are answered: by its copy while that counts, else as a guest.
final class Placer: CorePart {
    private let decisions: Decisions
    private let disks: DiskWatch
    private let memory: MemoryKeeper
    private var placementsSeen: PlacementsSeen?

    init(_ table: GroupTable, decisions: Decisions, disks: DiskWatch, memory: MemoryKeeper) {
        self.decisions = decisions
        self.disks = disks
        self.memory = memory
        super.init(table)
    }

    // MARK: The system group's leader

    /// The inputs with which the placements were last found to need no change.
    struct PlacementsSeen: Equatable {
        var catalog: CatalogSeen
        var nodes: [NodeID]
        var writers: [NodeID]
    }

    /// Unfinished moves are checked again this often even if no input has changed, because a disk may fill while a copy
    /// moves to it.
    private static let ticksBetweenLooksAtMoves: UInt64 = 50

    /// This node leads the system group, and its catalog has the results of all earlier decisions.
    var mayDecidePlacements: Bool {
        let system = self.system
        return system.isLeader && system.replica.hasCommittedInTerm && self.table.isCatalogCurrent
            && system.appliedIndex == system.replica.commitIndex && !self.decisions.hasUndecided(system)
            && self.roster.register.version == self.catalog.register.version
    }

    /// Decides on new places for copies when nodes come or go, or a space is to have more or fewer. O(nodes) if nothing
    /// has changed.
    func considerPlacements() {
        let system = self.table.wake(.system)!
        guard self.table.hasPlacedSpaces, self.mayDecidePlacements else { return }
        let nodes = self.candidates(in: self.roster.register)
        let seen = PlacementsSeen(
            catalog: self.table.followed, nodes: nodes, writers: nodes.filter { self.disks.takesWrites($0) })
        let mayHaveStalled =
            self.turn.ticks % Self.ticksBetweenLooksAtMoves == 0
            && self.table.spaces.contains { $0.placement?.isSettled == false }
        guard seen != self.placementsSeen || mayHaveStalled else { return }
        let changes = self.moves(of: self.table.spaces, by: self.roster.register).changes
        if changes.isEmpty { self.placementsSeen = seen } else { self.decisions.decide(.place(changes), in: system) }
    }

    /// The nodes that may be given a copy. A node that was added but has never appeared is left out.
    func candidates(in register: NodeRegister) -> [NodeID] {
        register.nodes.filter {
            $0.part == .member && (self.roster.isUp($0.node) || self.system.replica.membership.names($0.node))
        }.map(\.node)
    }

    /// The changes that would put the spaces where they belong.
    struct Moves {
        var changes: [PlacementChange] = []
        /// The nodes' budgets, including the copies that the changes assign.
        var budgets: [NodeID: NodeBudget]
        /// A clause about the first node that gets a copy for which it has no room, as no other has any.
        var shortage: String?
    }

    func footprint(of space: Space) -> Footprint {
        Footprint(of: space.kind, self.table.status(of: space).size, self.memory.memoryUse(of: space.group.id))
    }

    /// The nodes' budgets, with the copies that they have and those that are on their way. A node that has not reported
    /// its `max-memory` is assumed to have as much as this one.
    func budgets(of nodes: [NodeID], with spaces: some Sequence<(Space, Footprint)>) -> [NodeID: NodeBudget] {
        var budgets: [NodeID: NodeBudget] = [:]
        for node in nodes {
            let maxMemory = self.table.layout.sites[node]?.maxMemory ?? self.memory.memoryLimit
            budgets[node] = NodeBudget(node, maxMemory: maxMemory, disk: self.disks.diskLevel(of: node))
        }
        for (space, size) in spaces {
            for node in nodes {
                if self.isMakingCopy(of: space, at: node) {
                    budgets[node]?.add(size)
                } else if Self.hasCopy(of: space, at: node) {
                    budgets[node]?.keep(size)
                }
            }
        }
        return budgets
    }

    /// A space without a placement is on every node.
    private static func hasCopy(of space: Space, at node: NodeID) -> Bool {
        guard let placement = space.placement else { return true }
        return placement.wants(node) || placement.holders.contains(node)
    }

    /// Whether the node is receiving a new copy. A copy that has only left its in-sync set is not new, unless another
    /// copy waits to be replaced.
    private func isMakingCopy(of space: Space, at node: NodeID) -> Bool {
        guard let placement = space.placement, placement.wants(node),
            !placement.members.voters.contains(where: { $0.node == node })
        else { return false }
        return !space.strategy.isAppointed || !placement.holders.contains(node)
            || placement.holders.contains(where: placement.isLeaving)
    }

    /// The moves for these spaces and this register, which may be hypothetical, to preview a command. O(spaces x
    /// nodes).
    func moves(of spaces: [Space], by register: NodeRegister) -> Moves {
        let nodes = self.candidates(in: register)
        let layout = self.table.layout
        let sizes = spaces.map(self.footprint)
        var moves = Moves(budgets: self.budgets(of: register.nodes.map(\.node), with: zip(spaces, sizes)))
        var loads: [NodeID: Int] = [:]
        func count(_ copies: Int, at nodes: [NodeID]) { for node in nodes { loads[node, default: 0] += copies } }
        for space in spaces { count(1, at: space.placement?.wanted ?? nodes) }
        var overfilled: [NodeID] = []
        for (space, size) in zip(spaces, sizes) {
            guard var placement = space.placement else { continue }
            // The space's own copies are left out of the loads while it is placed. Otherwise its present nodes would
            // look busier than the others.
            count(-1, at: placement.wanted)
            defer { count(1, at: placement.wanted) }
            let candidates = nodes.map { node in
                let budget = moves.budgets[node]!
                var candidate = SpacePlacement.Candidate(
                    node, isUp: self.disks.takesWrites(node), load: loads[node] ?? 0,
                    hasRoom: budget.hasRoom(for: size),
                    zone: layout.zone(of: node))
                candidate.isStalled =
                    self.roster.isUp(node) && self.isMakingCopy(of: space, at: node) && !budget.mayComplete(size)
                return candidate
            }
            let change =
                self.isHeir(of: space)
                ? .inherit(self.configuration.me)
                : placement.wish(copies: Int(space.copies), among: candidates, by: register)
            guard let change else { continue }
            moves.changes.append(PlacementChange(space.group.id, madeOf: placement.version, change))
            let counted = placement.wanted + placement.holders
            _ = placement.apply(change, madeOf: placement.version)
            for candidate in candidates where placement.wants(candidate.node) && !counted.contains(candidate.node) {
                moves.budgets[candidate.node]?.add(size)
                if !candidate.hasRoom { overfilled.append(candidate.node) }
            }
        }
        moves.shortage = overfilled.first.flatMap { moves.budgets[$0] }.flatMap { $0.diskShortage ?? $0.memoryShortage }
        return moves
    }

    /// Whether this node inherits the space: `kintsugi recover` has made a cluster of this disk, which has a copy of
    /// it.
    func isHeir(of space: Space) -> Bool {
        let id = space.group.id
        guard self.table.isAlone, space.placement?.members.all.contains(self.configuration.me) == false else {
            return false
        }
        // The group is already open if the catalog began with it on all nodes. `default` cannot be dropped, so it is
        // inherited even without a copy, and then starts empty.
        return self.table.groups[id].map { $0.placement == nil }
            ?? (self.table.recovered[id]?.isDropped == false || id == .default)
    }
}

/// A spare takes a lost node's place without a command, where `replaceAfter` says so.
///
/// Only one node is replaced at a time, and only while all other voters are up. Otherwise:
///
/// 1. A switch fails, and with it two of seven nodes, for longer than `replaceAfter`.
/// 2. Each is replaced, one after the other: everything that they hold is copied, though it is all there.
///
/// What the leader of the system group decides about a node's death is its own entry (`EntryKind.decision`): it is never sent
/// again, so it cannot take effect when that node is well.
extension Placer {
    func considerSpares() {
        guard let patience = self.configuration.replaceAfter else { return }
        let system = self.table.wake(.system)!
        // Only voters can be lost. A node that was added and has not appeared yet is none.
        let lost = system.replica.membership.voters.filter { !self.roster.isUp($0.node) }
        guard lost.count == 1, let node = lost.first?.node,
            self.roster.register.version == 0 || self.roster.register.wants(node)
        else {
            return self.decisions.endSoleLoss()
        }
        guard self.decisions.soleLoss(of: node, now: self.now) >= patience else { return }
        // The decision must rest on the newest catalog, and on the outcome of the last decision.
        guard system.isLeader, system.replica.hasCommittedInTerm, system.hasState,
            system.appliedIndex == system.replica.commitIndex,
            self.roster.register.version == self.catalog.register.version
        else { return }
        guard !self.roster.register.nodes.contains(where: self.isHandingOver), !self.decisions.hasUndecided(system)
        else { return }
        guard let spare = self.spare(for: node) else { return }
        self.decisions.decide(
            .changeNodes(.replace(node, by: spare.node), madeOf: self.roster.register.version), in: system)
        self.effects.events.append(.replaced(node, by: spare.node))
    }

    /// The spare that replaces a lost node: of those whose disks take writes, the one whose zone the other voters crowd
    /// least.
    private func spare(for lost: NodeID) -> NodeRegister.Node? {
        let layout = self.table.layout
        let others = self.table.nodes.filter { $0.node != lost }.map { layout.zone(of: $0.node) }
        return self.roster.register.nodes.filter { $0.part == .spare && self.disks.takesWrites($0.node) }.min {
            layout.zone(of: $0.node).crowding(beside: others) < layout.zone(of: $1.node).crowding(beside: others)
        }
    }

    /// Whether a leaving node still has something to hand over. A dead node that stays in the register only because it
    /// has some space's last copies does not count, since that may last for ever.
    private func isHandingOver(_ node: NodeRegister.Node) -> Bool {
        node.isLeaving
            && (self.roster.isUp(node.node)
                || self.table.groups.contains { group in
                    group.placement == nil && group.replica.membership.voters.contains { $0.node == node.node }
                })
    }
}
