import Catalog
import NodeCore
import Replication

/// An operator who asks for read leases, and changes strategies.
///
/// Spaces change their strategies among all other faults. Where the run's own loses nothing, so do those that its spaces go over to:
/// what may be lost is the same in all checks.
final class SpaceOperator: WorldPart, SimulatedLoad {
    /// Beyond the clients of `SpaceLoad`. What they are answered does not matter.
    private var lastClient = SpaceLoad.firstClient + (1 << 61)

    func injectStrategyChange(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let next = Strategy.allCases[Int(draw.below(3))]
        let place = draw.next()
        guard node.takesRequests, let core = node.core, self.present.count > 1,
            next.fateOfTail == .replaced || self.mayLoseTails
        else { return }
        let space = core.spaces[Int(place % UInt64(core.spaces.count))]
        self.wish(next, for: space, at: node)
    }

    func wish(_ next: Strategy, for space: Space, at node: SimulatedNode) {
        var change = SpaceTable.Change(name: space.name, strategy: next)
        if self.options.reads == .lease, !next.allowsLeases { change.reads = .quorum }
        self.note(.strategyWish, node, space.group.id.rawValue, UInt64(next.rawValue))
        self.alter(change, at: node)
    }

    private func alter(_ change: SpaceTable.Change, at node: SimulatedNode) {
        guard let core = node.core else { return }
        self.begin(node)
        self.lastClient += 1
        // Refused where another change is under way, or a copy is away.
        core.offer(.alter(change), from: self.lastClient)
        self.scheduleTurn(node)
    }

    /// Of the spaces that live to see the end. Each began an era; that of its birth is 1 where the catalog gives out its terms.
    var strategyChanges: Int {
        guard let core = self.nodes.lazy.compactMap(\.core).first else { return 0 }
        let isAppointed = self.options.strategy.isAppointed
        return core.spaces.reduce(0) { count, space in
            let isBornSo =
                isAppointed && (space.group.id == .default || self.world.spaces?.appointed.contains(space.name) ?? true)
            return count + Int(core.inspect(space.group.id)?.term.era ?? 0) - (isBornSo ? 1 : 0)
        }
    }

    func begin() {
        guard self.options.reads == .lease else { return }
        self.drawSlews()
        self.after(.milliseconds(50)) { self.askForLeases() }
    }

    /// Half of the clocks are at an end of the bound.
    private func drawSlews() {
        // These workloads compare the length of a lock or of a revocation with the true time.
        guard ![.locks, .access].contains(self.options.workload) else { return }
        let bound: Int64 = 100_000
        for node in self.nodes {
            let slew = Int64(self.random.below(UInt64(4 * bound))) - 2 * bound
            node.slew = min(max(slew, -bound), bound)
        }
    }

    /// An operator asks for them again and again, as spaces come and change.
    private func askForLeases() {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(150)) { self.askForLeases() }
        guard let node = self.anyOperatorsNode(&self.random), let core = node.core else { return }
        for space in core.spaces where space.reads.mode == .quorum && space.strategy.allowsLeases && !space.isHidden {
            self.choose(.lease, for: space, at: node)
        }
    }

    private func anyOperatorsNode(_ draw: inout Random) -> SimulatedNode? {
        let node = self.anyNode(&draw)
        return node.takesRequests ? node : nil
    }

    private func choose(_ reads: ReadMode, for space: Space, at node: SimulatedNode) {
        var change = SpaceTable.Change(name: space.name)
        change.reads = reads
        self.alter(change, at: node)
    }

    func injectReadsChange(_ draw: inout Random) {
        let place = draw.next()
        guard let node = self.anyOperatorsNode(&draw), let spaces = node.core?.spaces else { return }
        self.choose(.quorum, for: spaces[Int(place % UInt64(spaces.count))], at: node)
    }

    func take(_ reply: Reply, _ bytes: ArraySlice<UInt8>, _ node: SimulatedNode) -> Bool {
        if case .notice = reply.outcome { return false }
        guard reply.client >= SpaceLoad.firstClient else { return false }
        node.core!.desk.closed(reply.client)
        return true
    }
}

extension NodeCore {
    /// Submits a command to the catalog, and ignores a refusal.
    func offer(_ command: CatalogCommand, from client: ClientID) {
        command.encoded().withUnsafeBytes { _ = try? self.submit(.write, command: $0, from: client, to: .system) }
    }
}
