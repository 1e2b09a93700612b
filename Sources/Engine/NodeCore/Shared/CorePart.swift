import Catalog
import Replication

/// What every part of a core shares. A part gets the other parts that it calls when it is made, so it can call only
/// those that were made before it (docs/decisions/0037-owners-in-the-core.md).
package class CorePart {
    package final let configuration: NodeConfiguration
    package final let effects: NodeEffects
    package final let turn: Turn
    package final let roster: NodeRoster
    package final let table: GroupTable

    init(_ table: GroupTable) {
        self.configuration = table.configuration
        self.effects = table.effects
        self.turn = table.turn
        self.roster = table.roster
        self.table = table
    }

    final var now: Instant { self.turn.now }
    final var wall: WallTime { self.turn.wall }
    final var system: Group { self.table.system }
    final var catalog: CatalogMachine { self.table.catalog }
}
