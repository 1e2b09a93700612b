package import Catalog
package import NodeCore
package import Replication

extension ServiceHost {
    /// Otherwise every node has a copy of every space.
    package var hasPlacedSpaces: Bool { self.node.core.table.hasPlacedSpaces }

    /// The shards of each sharded cache, in the order of their slots.
    package var shardedCaches: [[Space]] {
        self.node.core.spaces.filter { $0.shard != nil && !$0.isHidden }.map(self.node.core.table.parts)
    }

    package func isSharded(_ space: GroupID) -> Bool { self.node.core.space(of: space)?.shard != nil }

    /// Nil unless the space is sharded, and all nodes order its functions and settings.
    package func definitions(of space: GroupID) -> ShardDefinitions? { ShardDefinitions(of: space, at: self.node) }

    /// The nodes' zones, and their free disk space if balancing may move copies to them.
    package var sites: [NodeID: (zone: Zone, room: Int?)] {
        let layout = self.node.core.table.layout
        return layout.sites.mapValues { ($0.zone, layout.mode == .on && !$0.isImpeded ? $0.freeDisk : nil) }
    }

    /// Whether the node is up, and its disk has room for this use.
    package func takesWrites(_ node: NodeID, for use: DiskRoom.Use) -> Bool {
        self.node.core.disks.takesWrites(node, for: use)
    }

    /// What each node has, and is about to get. O(spaces x nodes).
    package var budgets: [NodeID: NodeBudget] { self.node.core.control.planner.budgets }

    /// See `Space.diskQuota`.
    package func diskQuota(of space: GroupID) -> Int? { self.node.core.space(of: space)?.diskQuota }

    // MARK: Databases on some nodes (`GuestKeeper`)

    package var hasPlacedDatabases: Bool {
        self.node.core.spaces.contains { $0.rules.hasLocalSessions && $0.placement != nil }
    }

    package func sqlHost(of space: GroupID) -> NodeID? { self.node.core.visits.sqlHost(of: space) }
    package func beginSQLSession(in space: GroupID) { self.node.core.visits.beginSQLSession(in: space) }
    package func endSQLSession(in space: GroupID) { self.node.core.visits.endSQLSession(in: space) }

    /// Tells the other nodes where this one takes the sessions that they relay.
    package func announceRelay(host: String, port: Int) {
        self.node.core.control.balancer.relayAddress = (host, UInt16(port))
    }

    package func relayAddress(of node: NodeID) -> (host: String, port: Int)? {
        self.node.core.table.layout.sites[node].flatMap { $0.relayPort == 0 ? nil : ($0.relayHost, Int($0.relayPort)) }
    }
}
