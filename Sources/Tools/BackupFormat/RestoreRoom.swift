package import AdminAPI

/// Whether a restored space fits into the memory and the disks of the nodes that would hold it.
package struct RestoreRoom {
    /// In bytes of the whole space, however it is divided among the nodes.
    package struct Need: Equatable {
        /// Of a cache, with all its keys.
        package private(set) var memory = 0
        /// It is a cache that may shrink to the room.
        package let evicts: Bool
        var disk: Int
        /// The memory of a bucket's names, which every node has.
        var names: Int

        /// - Parameters:
        ///   - streamBytes: of its copy in the backup.
        ///   - evicts: it is a cache that shrinks to any room.
        package init(of space: SpaceDefinition, streamBytes: Int, evicts: Bool, names: Int = 0) {
            self.names = names
            self.evicts = evicts
            // A dump has no indexes, and an RDB file is more compact than memory.
            let largest = max(streamBytes, space.bytes ?? 0)
            self.disk = space.kind == .postgres ? largest : streamBytes
            if space.kind == .cache { self.memory = space.bytes ?? streamBytes }
        }
    }

    private static let unlimited = Double(1 << 56)
    /// No space gets more of a node's memory, and caches evict only above nine tenths.
    private static let usableMemory = 0.875
    /// The rest is for logs, checkpoints and the other spaces.
    private static let usableDisk = 0.75
    /// A full cache leaves no idle memory. It gives up this much rather than have a small bucket deleted first.
    private static let negligibleMemory = 1.0 / 256

    private var memoryForNames = Self.unlimited
    private var idleMemory = Self.unlimited
    private var unpinnedMemory = Self.unlimited
    private var disk = Self.unlimited
    /// One of the nodes has another cache that would evict keys to make room.
    package private(set) var endangersKeys = false

    /// - Parameters:
    ///   - space: an empty one, placed as the restored one will be.
    ///   - nodes: those that answer.
    ///   - spaces: the cluster's, without one that is dropped first.
    package init(for space: SpaceInfo, on nodes: [Int: NodeReport.Resources], beside spaces: [SpaceInfo] = []) {
        let evicting = spaces.filter { $0.name != space.name && $0.evicts && $0.keys != 0 }
        for (node, resources) in nodes {
            let share = Self.share(of: space, on: node)
            guard share > 0 else { continue }
            if evicting.contains(where: { Self.share(of: $0, on: node) > 0 }) { self.endangersKeys = true }
            let limit = Double(resources.memory_limit_bytes)
            let idle = limit * Self.usableMemory - Double(resources.memory_bytes)
            let unpinned = (limit - Double(resources.memory_pinned_bytes ?? 0)) * Self.usableMemory
            self.memoryForNames = min(self.memoryForNames, max(idle, limit * Self.negligibleMemory))
            self.idleMemory = min(self.idleMemory, idle / share)
            self.unpinnedMemory = min(self.unpinnedMemory, unpinned / share)
            if let free = resources.disk_free_bytes {
                self.disk = min(self.disk, Double(free) * Self.usableDisk / share)
            }
        }
    }

    private static func share(of space: SpaceInfo, on node: Int) -> Double {
        // Every node has a bucket's names, but only some have its contents.
        if space.kind == .files { return min(1, Double(space.copies) / Double(max(1, space.nodes.count))) }
        return Double(space.parts.count { $0.nodes.contains(node) }) / Double(space.parts.count)
    }

    /// The quota under which a cache is built beside the others without evicting from them. Never 0, which means none.
    package var quota: Int { Int(max(1, self.idleMemory)) }

    /// A cache's memory is not estimated, because `quota` tells for certain.
    package func fitsBeside(_ need: Need) -> Bool {
        Double(need.disk) <= self.disk && Double(need.names) <= self.memoryForNames
    }

    /// By the estimate, which leaves out caches that evict.
    package func hasMemoryBeside(_ need: Need) -> Bool { need.evicts || need.memory <= self.quota }

    /// For a space that replaces none. A bucket's names may take any memory that no cache would pay for.
    package func fitsAsNew(_ need: Need) -> Bool {
        self.endangersKeys ? self.fitsBeside(need) : Double(need.disk) <= self.disk
    }

    /// The quota under which a cache with a policy is built if it cannot keep all its keys. Nil if only `max-memory` limits it.
    ///
    /// - Parameter later: the memory of such caches that the same restore builds afterwards. All shrink alike.
    package func quota(forShrinking need: Need, before later: Int) -> Int? {
        guard later > 0 else { return self.endangersKeys ? self.quota : nil }
        return Int(max(1, self.idleMemory * Double(need.memory) / (Double(need.memory) + Double(later))))
    }

    /// - Parameter live: the space that is dropped first.
    package func fitsInPlace(_ need: Need, of live: SpaceInfo?) -> Bool {
        let size = Double(live?.bytes ?? 0)
        guard Double(need.disk) <= self.disk + size else { return false }
        let freed = live?.kind == .cache ? size : 0
        if self.endangersKeys { return Double(need.memory) <= freed + max(0, self.idleMemory) }
        let pinned = live?.evicts == false ? freed : 0
        return need.evicts || Double(need.memory) <= max(pinned, self.unpinnedMemory + pinned * Self.usableMemory)
    }
}
