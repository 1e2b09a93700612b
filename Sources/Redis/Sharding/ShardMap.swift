import Cache
package import Catalog
package import Replication

/// Which group serves which slots of a cache.
package struct ShardMap: Equatable, Sendable {
    package struct Shard: Equatable, Sendable {
        package let group: GroupID
        package let slots: Range<Int>

        package init(_ group: GroupID, slots: Range<Int>) { (self.group, self.slots) = (group, slots) }
    }

    /// In the order of their slots, without gaps.
    package let shards: [Shard]

    package init(_ shards: [Shard]) { self.shards = shards }

    package init(parts: [Space]) {
        self.init(parts.map { Shard($0.group.id, slots: $0.shard?.slots ?? 0..<HashSlot.count) })
    }

    package init(unsharded group: GroupID) { self.init([Shard(group, slots: 0..<HashSlot.count)]) }

    /// The group by which connections know the cache.
    package var parent: GroupID { self.shards[0].group }

    /// In `shards`.
    package func position(of slot: Int) -> Int { self.shards.firstIndex { slot < $0.slots.upperBound }! }
}
