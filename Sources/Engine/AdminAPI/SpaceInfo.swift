package struct SpaceList: Codable, Equatable, Sendable {
    package var spaces: [SpaceInfo]

    package init(spaces: [SpaceInfo]) { self.spaces = spaces }
}

/// Optional fields that cannot be null are missing from earlier releases.
package struct SpaceInfo: Codable, Equatable, Sendable {
    package struct Desired: Codable, Equatable, Sendable {
        package var strategy: StrategyName
        package var copies: Int

        package init(strategy: StrategyName, copies: Int) {
            self.strategy = strategy
            self.copies = copies
        }
    }

    package var name: String
    package var kind: KindName
    /// By which Redis clients select a cache.
    @Nullable package var number: Int?
    package var strategy: StrategyName
    package var copies: Int
    package var min_copies: Int
    /// The nodes that have a copy now.
    package var nodes: [Int]
    /// The nodes that are to have one.
    package var wanted: [Int]?
    @Nullable package var leader: Int?
    /// Of a cache.
    @Nullable package var keys: Int?
    package var bytes: Int
    /// What it takes on the disk of a node with a copy. Missing while that is not known.
    package var disk_bytes: Int?
    /// The limit on that, if there is one.
    package var max_disk: Int?
    /// quorum or lease. Nodes of earlier releases leave it out.
    package var reads: String?
    /// How many more nodes it can lose and still take writes.
    package var survives: Int
    /// The zones whose loss would stop its writes now. Missing if no node has a zone.
    package var critical_zones: [String]?
    /// All wanted copies are complete, and no other node has one to delete.
    package var settled: Bool?
    /// Nodes that are away, if nothing else keeps it from being settled.
    package var awaits: [Int]?
    /// What the last command asked for.
    package var asked: Desired?
    /// The quota in bytes, if there is one.
    package var maxmemory: Int?
    /// What counts against it.
    package var maxmemory_used: Int?
    /// Of a cache.
    package var maxmemory_policy: String?
    package var postgres: PostgresInfo?
    /// Of a sharded cache, whose other fields then summarize these. `leader` is the first shard's, or null if any has none.
    package var shards: [SpaceInfo]?
    /// The names of the shards that lack the cache's latest functions and settings. Missing if there are none.
    package var shards_behind: [String]?
    /// Of a shard: its first and last slot.
    package var slots: [Int]?
    /// True if it cannot be dropped or replaced, and otherwise missing.
    package var protected: Bool?
    /// True if `space convert` has replaced it. It takes no writes.
    package var retired: Bool?
    /// While a restore builds it: the space whose place it is to take.
    package var replaces: String?
    /// Only in the reply to `SpaceRequest.find`.
    package var availability: AvailabilityInfo?

    package init(
        name: String, kind: KindName, number: Int? = nil, strategy: StrategyName, copies: Int, min_copies: Int,
        nodes: [Int],
        wanted: [Int]? = nil, leader: Int? = nil, keys: Int? = nil, bytes: Int, survives: Int, settled: Bool? = nil,
        awaits: [Int]? = nil, asked: Desired? = nil
    ) {
        self.name = name
        self.kind = kind
        self.number = number
        self.strategy = strategy
        self.copies = copies
        self.min_copies = min_copies
        self.nodes = nodes
        self.wanted = wanted
        self.leader = leader
        self.keys = keys
        self.bytes = bytes
        self.survives = survives
        self.settled = settled
        self.awaits = awaits
        self.asked = asked
    }
}

extension SpaceInfo {
    /// Databases and buckets never evict.
    package var evictionPolicy: String { self.maxmemory_policy ?? "noeviction" }
    package var evicts: Bool { self.evictionPolicy != "noeviction" }

    /// What counts against the quota and cannot be evicted. Of an evicting cache, only nodes with a copy know that.
    package func pinnedBytes(by reports: [NodeReport]) -> Int? {
        self.evicts ? reports.compactMap { $0.pinned_bytes?[self.name] }.max() : self.maxmemory_used
    }

    /// Set if 95% of the quota is pinned, so that the space refuses writes or soon will. Each shard has a part of the quota,
    /// and `shard` names the first that is full.
    package func exhaustedQuota(by reports: [NodeReport]) -> (used: Int, limit: Int, shard: String?)? {
        for part in self.parts {
            if let limit = part.maxmemory, let used = part.pinnedBytes(by: reports), used >= limit - limit / 20 {
                return (used, limit, self.shards == nil ? nil : part.name)
            }
        }
        return nil
    }
}

extension [SpaceInfo] {
    /// Sentences on what the loss of a zone would do. Nil if no node has a zone, or a space has stopped already.
    package var zoneTolerance: String? {
        guard self.contains(where: { $0.critical_zones != nil }),
            self.allSatisfy({ $0.leader != nil || $0.survives > 0 })
        else { return nil }
        let sentences = Set(self.flatMap { $0.critical_zones ?? [] }).sorted().map { zone in
            let names = self.filter { $0.critical_zones?.contains(zone) == true }.map(\.name)
            let more = names.count > 5 ? " and \(names.count - 5) more" : ""
            return "The loss of zone \(zone) would stop \(names.prefix(5).joined(separator: ", "))\(more)."
        }
        return sentences.isEmpty ? "Every space survives the loss of any one zone." : sentences.joined(separator: " ")
    }
}

/// How far one node's copy of a space has come.
package struct SpaceCopy: Codable, Equatable, Sendable {
    package var leads: Bool
    package var term: UInt64
    package var index: UInt64
    /// It is neither corrupt nor still being loaded.
    package var whole: Bool

    package init(leads: Bool, term: UInt64, index: UInt64, whole: Bool) {
        self.leads = leads
        self.term = term
        self.index = index
        self.whole = whole
    }
}

/// What happens to absent nodes after a space has continued with an older copy.
package struct SpaceRecovery: Codable, Equatable, Sendable {
    /// Their disks are set aside when they return.
    package var aside: [Int]
    /// They delete only their copy of this space.
    package var deleted: [Int]?
    /// They set aside only their copy of this space, which has started empty.
    package var copy_aside: [Int]?

    package init(aside: [Int], deleted: [Int]? = nil) {
        self.aside = aside
        self.deleted = deleted
    }
}
