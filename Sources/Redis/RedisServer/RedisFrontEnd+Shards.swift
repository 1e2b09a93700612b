import Cache
import Catalog
import Logging
import Node
import NodeCore
import Replication
import Sharding

/// Connections know a sharded cache as one space, by its first shard's group. `ShardRouter` makes it look like one.
extension RedisFrontEnd: ShardRouterDelegate {
    /// A map stays until its cache is dropped, because the catalog is empty while it is read anew.
    func followShards() {
        for parts in self.node.shardedCaches where self.maps[parts[0].group.id] == nil {
            let map = ShardMap(parts: parts)
            for shard in map.shards { self.maps[shard.group] = map }
        }
    }

    func shards(of space: GroupID) -> ShardMap? { self.maps[space] }
    func space(of group: GroupID) -> GroupID { self.maps[group]?.parent ?? group }
    func groups(of space: GroupID) -> [GroupID] { self.maps[space]?.shards.map(\.group) ?? [space] }

    func forward(
        _ kind: RequestKind, _ command: UnsafeRawBufferPointer, from client: ClientID, to shard: GroupID, mayWait: Bool
    )
        throws(Refusal) -> Admission
    {
        try self.node.submit(kind, command: command, from: client, to: shard, mayWait: mayWait)
    }

    /// Cluster clients ask every master, and add up the replies.
    func listedShards(of map: ShardMap, for client: ClientID) -> [Int] {
        guard self.server.connections[client]?.port == .cluster else { return Array(map.shards.indices) }
        let me = NodeID(self.context.configuration.node)
        return map.shards.indices.filter { self.server.discovery.choice(for: map.shards[$0].group).master ?? me == me }
    }

    func scannedShards(of map: ShardMap, for client: ClientID) -> [Int] {
        let listed = self.listedShards(of: map, for: client)
        guard self.server.connections[client]?.port == .cluster else { return listed }
        let discovery = self.server.discovery
        discovery.observeLeaders(of: map.shards.map(\.group))
        return map.shards.indices.filter { listed.contains($0) || discovery.coverage.covers(map.shards[$0].group) }
    }

    // MARK: Functions and settings

    func command(ordering change: [UInt8], in space: GroupID, isRepeatable: Bool) -> [UInt8]? {
        guard self.maps[space] != nil else { return nil }
        return self.node.definitions(of: space)?.command(ordering: change, isRepeatable: isRepeatable)
    }

    func spreadDefinitions(of space: GroupID, _ completion: @escaping ([String]) -> Void) {
        guard let definitions = self.node.definitions(of: space) else { return completion([self.node.name(of: space)]) }
        definitions.spread(completion)
    }

    /// Once a second. A shard may have been down during a change, or the node that made the change may have died.
    func catchUpShards() {
        for (group, map) in self.maps where group == map.parent && !self.catchingUp.contains(group) {
            guard let definitions = self.node.definitions(of: group) else { continue }
            self.catchingUp.insert(group)
            definitions.catchUp { self.catchingUp.remove(group) }
        }
    }

    // MARK: Replies

    func deliver(_ bytes: UnsafeRawBufferPointer, ofShard reply: Reply, to client: ClientID) {
        if case .notice = reply.outcome { return self.answer(client, reply.outcome, bytes) }
        self.router.receive(reply.outcome, bytes, for: reply.client)
        guard bytes.count > 1024, self.router.heldBytes(of: client) > self.server.options.outputLimit,
            let connection = self.server.connections[client], !connection.isClosing
        else { return }
        self.context.logger.warning(
            "too many replies wait for a slow shard: the connection is closed",
            metadata: ["client": "\(connection.remoteAddress)"])
        connection.cutOff()
    }
}
