import Catalog
import Replication

/// The bytes that a node needs for a copy of a space.
struct Footprint {
    let memory: Int
    let disk: Int

    init(of kind: SpaceKind, _ size: StateSize?) {
        let bytes = min(max(0, size?.bytes ?? 0), MemoryLevel.unlimited / SpaceTable.maxSpaces)
        // A database's pages lie on the disk. A new snapshot is written before the old one is deleted.
        (self.memory, self.disk) = (kind == .database ? 0 : bytes, 2 * bytes)
    }
}
