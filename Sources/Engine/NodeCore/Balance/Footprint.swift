import Catalog
import Replication

/// The bytes that a node needs for a copy of a space.
struct Footprint {
    let memory: Int
    let disk: Int

    init(of kind: SpaceKind, _ size: StateSize?) {
        let bytes = min(max(0, size?.bytes ?? 0), MemoryLevel.unlimited / SpaceTable.maxSpaces)
        self.memory = kind.rules.countsAsMemory ? bytes : 0
        // A new snapshot is written before the old one is deleted.
        self.disk = 2 * bytes
    }
}
