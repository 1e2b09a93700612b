extension SpaceInfo {
    /// A sharded cache is as healthy as its worst shard, and a change is done when it is in all. Nil without shards.
    package init?(shards: [SpaceInfo]) {
        guard let first = shards.first else { return nil }
        func sum(_ field: (SpaceInfo) -> Int?) -> Int? {
            field(first).map { _ in shards.compactMap(field).reduce(0, &+) }
        }
        func union<Element: Hashable & Comparable>(_ field: (SpaceInfo) -> [Element]?) -> [Element]? {
            field(first).map { _ in Set(shards.flatMap { field($0) ?? [] }).sorted() }
        }
        self = first
        self.shards = shards
        self.slots = nil
        self.strategy = shards.map(\.strategy).first { $0 != first.asked?.strategy } ?? first.strategy
        self.copies = shards.map(\.copies).first { $0 != first.asked?.copies } ?? first.copies
        self.leader = shards.allSatisfy { $0.leader != nil } ? first.leader : nil
        self.survives = shards.map(\.survives).min() ?? 0
        self.settled = shards.allSatisfy { $0.settled != false }
        self.awaits = shards.contains { $0.settled == false && $0.awaits == [] } ? [] : union { $0.awaits }
        self.nodes = union { $0.nodes } ?? []
        self.wanted = union { $0.wanted }
        self.critical_zones = union { $0.critical_zones }
        self.keys = shards.allSatisfy { $0.keys != nil } ? sum { $0.keys } : nil
        self.bytes = sum { $0.bytes } ?? 0
        self.disk_bytes = sum { $0.disk_bytes }
        self.maxmemory = sum { $0.maxmemory }
        self.maxmemory_used = sum { $0.maxmemory_used }
    }

    /// Its replication groups: the shards, or the space alone.
    package var parts: [SpaceInfo] { self.shards ?? [self] }

    /// The names of its groups that have no leader.
    package var leaderless: [String] { self.parts.filter { $0.leader == nil }.map(\.name) }
}
