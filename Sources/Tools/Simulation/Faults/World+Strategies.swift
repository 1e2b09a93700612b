import Catalog
import NodeCore
import Replication

/// Spaces change their strategies among all other faults. Where the run's own loses nothing, so do those that its spaces go over to:
/// what may be lost is the same in all checks.
extension World {
    /// Beyond the clients of `SpaceLoad`. What they are answered does not matter.
    private static let firstOperator = SpaceLoad.firstClient + (1 << 61)

    func injectStrategyChange(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let next = Strategy.allCases[Int(draw.below(3))]
        let place = draw.next()
        guard node.isRunning, !node.isPaused, !node.isStopping, let core = node.core, self.present.count > 1,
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

    func alter(_ change: SpaceTable.Change, at node: SimulatedNode) {
        guard let core = node.core else { return }
        let command = CatalogCommand.alter(change).encoded()
        self.begin(node)
        self.counts.alterations += 1
        let client = Self.firstOperator + self.counts.alterations
        // Refused where another change is under way, or a copy is away.
        try? command.withUnsafeBytes { _ = try core.submit(.write, command: $0, from: client, to: .system) }
        self.scheduleTurn(node)
    }

    /// Of the spaces that live to see the end. Each began an era; that of its birth is 1 where the catalog gives out its terms.
    var strategyChanges: Int {
        guard let core = self.nodes.lazy.compactMap(\.core).first else { return 0 }
        let isAppointed = self.options.strategy.isAppointed
        return core.spaces.reduce(0) { count, space in
            let isBornSo =
                isAppointed && (space.group.id == .default || self.spaces?.appointed.contains(space.name) ?? true)
            return count + Int(core.inspect(space.group.id)?.term.era ?? 0) - (isBornSo ? 1 : 0)
        }
    }
}
