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
        let caches = self.node.shardedCaches
        for parts in caches where self.maps[parts[0].group.id] == nil {
            let map = ShardMap(parts: parts)
            for shard in map.shards { self.maps[shard.group] = map }
        }
        guard self.discoveryPorts.contains(.cluster) else { return }
        let heirs = self.cacheNames.observe(
            groups: self.node.spaces, names: self.node.directory.names(of: .cache),
            sharded: caches.map { ($0[0].name, $0[0].group.id) })
        heirs.flatMap(self.groups).forEach(self.server.discovery.cover)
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

    /// Cluster clients ask every master of their map, and add up the replies.
    func listedShards(of map: ShardMap, for client: ClientID) -> [Int] {
        guard let connection = self.server.connections[client], connection.port == .cluster else {
            return Array(map.shards.indices)
        }
        let (discovery, groups) = (self.server.discovery, map.shards.map(\.group))
        let me = NodeID(self.context.configuration.node)
        discovery.observeLeaders(of: groups)
        let listed = groups.indices.filter {
            discovery.coverage.covers(groups[$0]) || discovery.choice(for: groups[$0]).master ?? me == me
        }
        connection.redirection.listedShards.formUnion(listed.map { groups[$0] })
        return listed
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
