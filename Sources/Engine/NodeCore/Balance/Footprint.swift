import Catalog
import Replication

/// The bytes that a node needs for a copy of a space.
package struct Footprint: Sendable {
    let memory: Int
    /// The part of `memory` that no eviction frees.
    let pinned: Int
    let disk: Int

    /// The footprint of a copy that another program keeps.
    package init(disk: Int) {
        self.memory = 0
        self.pinned = 0
        self.disk = Self.bounded(disk)
    }

    init(of kind: SpaceKind, _ size: StateSize?, _ use: MemoryUse? = nil) {
        let bytes = Self.bounded(size?.bytes ?? 0)
        self.memory = kind.rules.countsAsMemory ? bytes : 0
        if let use, use.policy != .noEviction {
            self.pinned = min(use.pinned, self.memory)
        } else {
            // Nothing of a space that does not evict can be freed.
            self.pinned = self.memory
        }
        // A new snapshot is written before the old one is deleted.
        self.disk = 2 * bytes
    }

    /// Clamps a size so that no sum overflows, whatever a peer reports.
    private static func bounded(_ bytes: Int) -> Int {
        min(max(0, bytes), MemoryLevel.unlimited / SpaceTable.maxSpaces)
    }
}
