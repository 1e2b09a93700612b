import AdminAPI
import BackupFormat
import Cache

extension SpaceRestorer {
    /// Fills a new space that replaces none, without making another cache evict. A cache with a policy shrinks if it has to.
    func fillWithinRoom(_ space: SpaceInfo, _ order: Order) throws {
        let need = order.source.need
        let room = try self.room(for: space) { $0.fitsAsNew(need) && (!$0.endangersKeys || need.memory <= $0.quota) }
        guard room.fitsAsNew(need) else { throw BackupError("the nodes lack the memory or the disk space for it") }
        do {
            if need.evicts {
                try self.fillEvictingCache(space, order, in: room)
            } else {
                try self.fill(space, order, memory: room.endangersKeys ? room.quota : nil)
            }
        } catch is NoRoom {
            throw BackupError(
                "the nodes lack the memory for it, unless other caches evict keys: raise max-memory, or give those a lower quota"
            )
        }
    }

    /// The same for an empty cache that clients can reach. After a failure it gets its own limits back.
    func fillLiveCacheWithinRoom(_ cache: SpaceInfo, _ order: Order) throws {
        do { try self.fillWithinRoom(cache, order) } catch {
            try? CacheContents(cluster: self.cluster, name: cache.name, number: cache.number ?? 0).sender.configure([
                CacheSetting.quota.rawValue: "\(cache.maxmemory ?? 0)",
                CacheSetting.policy.rawValue: cache.evictionPolicy,
            ])
            throw error
        }
    }

    private func fillEvictingCache(_ space: SpaceInfo, _ order: Order, in room: RestoreRoom) throws {
        let need = order.source.need
        guard let quota = room.quota(forShrinking: need, before: order.laterMemory) else {
            return try self.fill(space, order)
        }
        // With its policy, it would begin to evict well below the quota.
        if need.memory <= quota, let number = space.number {
            do { return try self.fill(space, order, memory: quota) } catch is NoRoom {
                let cache = CacheContents(cluster: self.cluster, name: space.name, number: number)
                try cache.sender.makeRoom(in: space.name, replaces: true)
            }
        }
        try self.fill(space, order, memory: quota, shrinks: true)
    }
}

extension [RestorePlan.Step] {
    /// A cache with a policy takes what the other spaces leave. Built before them, it could leave them nothing.
    ///
    /// A replacement keeps its place, because a later step may need a number that it frees. That of `default` frees none.
    func withEvictingCachesLast(of sources: [RestoreSource]) -> Self {
        let evicting = Set(sources.filter(\.need.evicts).map(\.name))
        func comesLast(_ step: RestorePlan.Step) -> Bool {
            guard step.spaces.allSatisfy({ evicting.contains($0.name) }) else { return false }
            if case .create = step { return true }
            return step.spaces.map(\.name) == [RestorePlan.defaultSpace]
        }
        return self.filter { !comesLast($0) } + self.filter(comesLast)
    }
}
