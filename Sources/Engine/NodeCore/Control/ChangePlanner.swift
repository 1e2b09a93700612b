package import Catalog
package import Replication

/// The effect of a change of the nodes.
package struct NodeChangePlan: Sendable {
    /// How many nodes the cluster can lose and still take writes, before and after the change.
    package var before: Int
    package var after: Int
    /// How many nodes vote after the change.
    package var nodes: Int
    /// The bytes that have to be copied before any node loses its vote.
    package var copyBytes = 0
    package var isUnderWay = false
    /// A node that leaves and does not answer. Data that only it has is lost.
    package var givenUp: NodeID?
    /// A clause about harm that only `--force` accepts, such as a node that would get more than it has memory for.
    package var warning: String?
    /// The nodes' budgets, including the copies that the change assigns.
    package var budgets: [NodeID: NodeBudget] = [:]

    /// An estimate of the duration: about 50 MB a second beside the clients' load, and a second to begin.
    package var seconds: Int { 1 + self.copyBytes / 50_000_000 }
}

/// Decides whether an operator's change of nodes or spaces may begin, and where a new space goes.
package final class ChangePlanner: CorePart {
    private let disks: DiskWatch
    private let placer: Placer

    init(_ table: GroupTable, disks: DiskWatch, placer: Placer) {
        self.disks = disks
        self.placer = placer
        super.init(table)
    }

    /// Works out the effect of a change. Refuses one that cannot be carried out, or would end the service.
    package func plan(_ change: NodeRegister.Change) throws(SpaceRefusal) -> NodeChangePlan {
        func refusal(_ reason: String) -> SpaceRefusal { SpaceRefusal(.refused, reason) }
        let register = self.roster.register
        let isUp = self.roster.isUp
        func known(_ node: NodeID) throws(SpaceRefusal) -> NodeRegister.Node {
            if let known = register[node] { return known }
            let numbers = register.nodes.map { "\($0.node)" }.joined(separator: ", ")
            throw refusal("there is no node \(node): the nodes are \(numbers)")
        }
        let node: NodeRegister.Node
        var successor: NodeRegister.Node?
        var leaves = true
        var isUnderWay = false
        switch change {
        case .remove(let number):
            node = try known(number)
            isUnderWay = node.part == .leaving(to: nil)
        case .replace(let number, let other):
            node = try known(number)
            successor = try known(other)
            isUnderWay = node.part == .leaving(to: other)
            guard isUp(other) else { throw refusal("node \(other) does not answer: start it first") }
        case .drain(let number, let isDrained):
            node = try known(number)
            leaves = false
            if isDrained { isUnderWay = node.part == .drained } else { successor = node }
        case .add, .move, .forget: fatalError("no change that takes a vote")
        }
        guard !leaves || node.node != self.configuration.me.node else {
            throw refusal("node \(node.node) cannot remove itself: ask another one")
        }
        let voters = self.table.nodes.map(\.node).filter { register.version == 0 || register.wants($0) }
        var rest = voters.filter { $0 != node.node }
        if let successor, !rest.contains(successor.node) { rest.append(successor.node) }
        let down = rest.filter { !isUp($0) }
        // The remaining voters have to commit the change and all that follows, so more than half of them must be up.
        guard (rest.count - down.count) * 2 > rest.count else {
            let names = down.map { "\($0)" }.joined(separator: ", ")
            throw refusal(
                "without node \(node.node) no majority would be left, as node \(names) does not answer: start it first")
        }
        var plan = NodeChangePlan(
            before: self.survives(voters.count), after: self.survives(rest.count), nodes: rest.count)
        plan.isUnderWay = isUnderWay
        if leaves, !isUp(node.node) { plan.givenUp = node.node }
        for space in self.table.spaces {
            let status = self.table.status(of: space)
            guard let placement = space.placement else {
                if let successor, !status.members.names(successor.node) { plan.copyBytes += status.size?.bytes ?? 0 }
                continue
            }
            guard placement.wants(node.node), successor != node else { continue }
            let up = status.members.voters.count { isUp($0.node) }
            // A copy moves only by a change that its group commits, or, under an appointed primary, from a copy that is
            // up.
            guard up * 2 > status.members.voters.count || status.strategy.isAppointed && up > 0 else {
                throw refusal(
                    "'\(space.name)' cannot move, as too few of its copies are available: start their nodes, or see `kintsugi space recover` and `drop`"
                )
            }
            if !rest.allSatisfy(placement.holders.contains) { plan.copyBytes += status.size?.bytes ?? 0 }
        }
        // The change is tried out on a copy of the register, to see which spaces would move.
        var next = register
        if (try? next.apply(change, madeOf: next.version)) != nil {
            let moves = self.placer.moves(of: self.table.spaces, by: next)
            plan.budgets = moves.budgets
            plan.warning = moves.shortage
            for shares in self.table.spaces.compactMap({ self.chunkShares(of: $0, on: voters) }) {
                var later = shares
                later.voters = rest
                let shortage = shares.charge(for: later, to: &plan.budgets)
                // Only the first warning is kept, here and below.
                plan.warning = plan.warning ?? shortage
            }
        }
        if let successor, !voters.contains(successor.node) {
            plan.warning = plan.warning ?? self.harm(ofPromoting: successor.node, beside: voters, plan.budgets)
        }
        if successor != node, !isUnderWay {
            plan.warning = plan.warning ?? self.harm(ofLeaving: rest, of: voters)
        }
        if plan.warning == nil, successor != node, self.criticalZone(among: voters) == nil,
            let zone = self.criticalZone(among: rest)
        {
            plan.warning = "the cluster would no longer survive the loss of zone \(zone)"
        }
        return plan
    }

    /// A zone without which these voters have no majority.
    private func criticalZone(among voters: [NodeID]) -> String? {
        Zone.domains(of: voters, by: self.table.layout.zone).first { 2 * $0.nodes.count >= voters.count }?.name
    }

    /// The harm of giving a vote to a node that is short of memory, since a voter limits the spaces that it holds. A
    /// node that is no smaller than some present voter makes nothing worse.
    private func harm(ofPromoting node: NodeID, beside voters: [NodeID], _ budgets: [NodeID: NodeBudget]) -> String? {
        guard let budget = budgets[node] else { return nil }
        let isSmallest = voters.allSatisfy { (budgets[$0]?.maxMemory ?? 0) > budget.maxMemory }
        guard isSmallest else { return nil }
        return budget.memoryShortage
    }

    /// The harm if only `rest` of the voters are left: writes would stop, or a space would fall below its `min-copies`.
    private func harm(ofLeaving rest: [NodeID], of voters: [NodeID]) -> String? {
        if let sick = rest.first(where: { self.roster.isUp($0) && !self.disks.takesWrites($0) }),
            2 * rest.count(where: { self.disks.takesWrites($0) }) <= rest.count
        {
            return "no majority would take writes, as the disk of node \(sick) is full or failing"
        }
        let before = voters.count { self.disks.takesWrites($0) }
        let after = rest.count { self.disks.takesWrites($0) }
        guard after < before, let space = self.table.spaces.first(where: { Int($0.minCopies) > after }) else {
            return nil
        }
        return "'\(space.name)' would have \(after) copies that take writes, and its min-copies is \(space.minCopies)"
    }

    /// How a bucket's chunks are spread over the voters. Nil if every node, even a spare, keeps all that the space has.
    private func chunkShares(of space: Space, on voters: [NodeID]) -> ChunkShares? {
        guard let contents = self.table.groups[space.group.id]?.machine as? any SpreadContents,
            let spread = contents.spread
        else { return nil }
        return ChunkShares(bytes: contents.chunkBytes, copies: spread.copies, voters: voters)
    }

    /// The budgets of all nodes, including the copies that are on their way.
    package var budgets: [NodeID: NodeBudget] {
        self.placer.moves(of: self.table.spaces, by: self.roster.register).budgets
    }

    /// Says how many copies a new space has, and which nodes may keep them.
    package func place(_ wish: inout SpaceTable.Wish) throws(SpaceRefusal) {
        // A node with an older program could not open a space of this kind.
        guard wish.kind.rules.creation.holds(at: self.table.agreedVersion) else {
            throw SpaceRefusal(
                .refused, "the kind \(wish.kind) needs all nodes to be upgraded: see `kintsugi node list`")
        }
        let nodes = wish.members.count
        if let refusal = self.refusal(ofCopies: wish.copies == 0 ? nodes : Int(wish.copies), under: wish.strategy) {
            throw SpaceRefusal(.refused, refusal)
        }
        guard wish.shards == nil || self.table.hasAgreed(on: .shards) else {
            throw SpaceRefusal(
                .refused, "shards need all nodes to have started with this release: see `kintsugi node list`")
        }
        wish.isPlaced =
            switch wish.kind.rules.placement {
            case .always: self.mayPlaceSpaces
            case .onRequest: wish.copies > 0 && self.table.hasAgreed(on: .placedDatabases)
            case .never: false
            }
        if wish.copies == 0 { wish.copies = wish.isPlaced ? max(3, wish.minCopies) : UInt8(nodes) }
        guard wish.isPlaced || wish.copies == nodes else {
            throw SpaceRefusal(
                .refused,
                "a space is on every node until all nodes have started with this release: see `kintsugi node list`")
        }
        guard wish.isPlaced else { return }
        // Nodes that are short of room, full or away are chosen only if there are too few others.
        let preferences: [(NodeID) -> Bool] = [
            { self.disks.takesWrites($0, for: .contents) }, { self.disks.takesWrites($0) }, self.roster.isUp,
            { _ in true },
        ]
        var chosen: [MemberID] = []
        for isPreferred in preferences {
            let further = wish.members.filter { isPreferred($0.node) && !chosen.contains($0) }
            chosen += chosen.isEmpty ? further[...] : further.prefix(max(0, Int(wish.copies) - chosen.count))
        }
        wish.members = chosen
    }

    package func refusal(ofCopies copies: Int, under strategy: Strategy) -> String? {
        let nodes = self.table.nodes.count
        if copies > nodes {
            return
                "\(copies) copies need as many nodes, and there are \(nodes): add one first, or ask for \(nodes), which would survive the loss of \((nodes - 1) / 2)"
        }
        guard strategy.isAppointed, copies < 2 else { return nil }
        return
            "\(strategy.name) keeps each write on two nodes or more, and \(nodes == 1 ? "there is one" : "one copy is asked for")"
    }

    /// Why a change cannot begin now, as far as this node knows. A request for the present strategy is not refused,
    /// because it takes back a pending change of strategy.
    package func refusal(of change: SpaceTable.Change) -> String? {
        guard let space = self.table.spaces.first(where: { $0.name == change.name }) else { return nil }
        if change.copies != nil, space.placement == nil {
            guard self.table.hasAgreed(on: .latePlacement) else {
                return
                    "'\(space.name)' is on every node until all nodes have started with this release: see `kintsugi node list`"
            }
            guard space.group.id != .default || self.configuration.mayPlaceDefault else {
                return "this program's state machine is on every node"
            }
        }
        return self.table.parts(of: space).compactMap { self.refusal(of: change, to: $0) }.first
    }

    /// A clause about a node that has no room for the copies that a change would give it.
    /// - Parameter chunkCopies: a bucket's new number of copies, which is not in the catalog.
    package func lackOfRoom(for change: SpaceTable.Change, chunkCopies: UInt8? = nil) -> String? {
        guard let space = self.catalog.spaces[change.name] else { return nil }
        if let chunkCopies, let shares = self.chunkShares(of: space, on: self.table.nodes.map(\.node)) {
            var later = shares
            later.copies = Int(chunkCopies)
            var budgets = self.budgets
            return shares.charge(for: later, to: &budgets)
        }
        guard let copies = change.copies, copies > space.copies else { return nil }
        var spaces = self.table.spaces
        for at in spaces.indices where spaces[at].parent == space.parent { spaces[at].copies = copies }
        return self.placer.moves(of: spaces, by: self.roster.register).shortage
    }

    /// The command that makes a change. With a number of copies, it places a space that is on all nodes.
    package func command(for change: SpaceTable.Change) -> CatalogCommand {
        var change = change
        if let space = self.catalog.spaces[change.name], space.placement == nil,
            self.table.hasAgreed(on: .latePlacement)
        {
            change.voters = self.table.status(of: space).members.voters
        }
        return .alter(change)
    }

    private func refusal(of change: SpaceTable.Change, to space: Space) -> String? {
        let isOther = change.strategy.map { $0 != self.table.status(of: space).strategy } ?? false
        let copies = change.copies.map(Int.init) ?? space.placement?.wanted.count ?? self.table.nodes.count
        if isOther || change.copies != nil,
            let refusal = self.refusal(ofCopies: copies, under: change.strategy ?? space.strategy)
        {
            return refusal
        }
        if change.copies != nil, self.table.status(of: space).leader == nil {
            return "'\(space.name)' has no reachable leader, so no copy can be made: see `kintsugi status`"
        }
        guard isOther else { return nil }
        return self.missingCopy(of: space.group.id).map {
            "node \($0) is down: the strategy of '\(space.name)' can change only when all its copies are available"
        }
    }

    /// How many nodes may be lost while all spaces still take writes, with this many voters.
    package func survives(_ voters: Int) -> Int {
        self.table.spaces.reduce((voters - 1) / 2) { least, space in
            let copies = space.placement == nil ? voters : min(voters, Int(space.copies))
            // A space that has asked for fewer copies than there are nodes does not lower the cluster's figure.
            guard copies == voters, let record = self.catalog.records.ofAppointed(space.group.id) else { return least }
            return min(least, max(0, copies - record.minCopies))
        }
    }

    /// Whether all nodes' programs know spaces that are on some of them.
    package var mayPlaceSpaces: Bool { self.table.hasAgreed(on: .placedCaches) }

    /// A node whose copy is away. A change of strategy has to wait for it, because it may return with more of the log
    /// than the others have.
    package func missingCopy(of id: GroupID) -> NodeID? {
        let members = self.table.members(of: id)
        return (members.voters + members.learners).first { self.roster.isAway($0) }?.node
    }

    /// Whether all copies of a space are in sync, as the catalog demands for a change of strategy.
    package func areCopiesInSync(of name: String) -> Bool {
        let parts = self.catalog.spaces[name].map(self.table.parts) ?? []
        return parts.allSatisfy { self.catalog.records[$0.group.id]?.isComplete(agreed: self.catalog.version) ?? true }
    }
}
