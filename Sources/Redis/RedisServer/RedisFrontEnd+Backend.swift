import AdminAPI
import Cache
import Formats
import Journal
import Node
import NodeCore
import Replication
import Sharding

extension RedisFrontEnd: RedisBackend {
    func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from connection: ConnectionID, to space: GroupID,
        mayWait: Bool
    ) throws(Refusal) -> Admission {
        // A SELECT may ask the catalog while shards still owe replies.
        guard let map = self.maps[space] ?? (self.router.owesReplies(to: connection) ? ShardMap(unsharded: space) : nil)
        else {
            return try self.node.submit(kind, command: command, from: connection, to: space, mayWait: mayWait)
        }
        return try self.router.submit(kind, command, from: connection, to: map, mayWait: mayWait)
    }

    func withdraw(_ connection: ConnectionID) -> Bool {
        self.node.withdraw(connection) || self.router.withdraw(connection, by: self.node.withdraw)
    }

    var hasServed: Bool { self.node.hasServed }

    func closed(_ connection: ConnectionID) {
        self.node.closed(connection)
        self.router.close(connection).forEach(self.node.closed)
    }

    func space(numbered number: UInt32) -> GroupID? {
        guard let space = self.node.space(numbered: number) else { return nil }
        // A turn's replies come before its events, so the cache may be newer than the maps.
        if self.maps[space] == nil, self.node.isSharded(space) { self.followShards() }
        return space
    }

    func name(ofSpace space: GroupID) -> String? { self.node.spaces.contains(space) ? self.node.name(of: space) : nil }

    func wait(replicas: Int, timeoutMilliseconds: UInt64, from connection: ConnectionID, in space: GroupID) -> Bool {
        let request = NodeCore.waitRequest(replicas: replicas, timeoutMilliseconds: timeoutMilliseconds)
        if case .failure = self.submit(.wait, request, from: connection, to: space, mayWait: false) { return false }
        return true
    }

    func setAwaited(_ keys: Set<DatabaseKey>, _ isAwaited: Bool, in space: GroupID) {
        for key in keys {
            let group = self.maps[space].map { $0.shards[$0.position(of: HashSlot.of(key.key))].group } ?? space
            self.cache(of: group)?.setAwaited(key, isAwaited)
        }
    }

    func value(of setting: CacheSetting, in space: GroupID) -> [UInt8] {
        // The first of the shards with the latest settings.
        self.groups(of: space).compactMap(self.cache).max { $0.definitionsVersion < $1.definitionsVersion }?
            .value(of: setting) ?? []
    }

    func memory(of space: GroupID) -> (use: MemoryUse, reserved: Int)? {
        guard var use = self.node.memoryUse(of: space) else { return nil }
        let groups = self.groups(of: space)
        for shard in groups.dropFirst().compactMap(self.node.memoryUse) {
            use.used += shard.used
            use.quota = use.quota.map { $0 &+ (shard.quota ?? 0) }
        }
        return (use, groups.reduce(0) { $0 + (self.cache(of: $1)?.reservedMemory ?? 0) })
    }

    var supportsEviction: Bool { self.node.supports(.eviction) }
    func rollbacks(of space: GroupID) -> Int { self.groups(of: space).reduce(0) { $0 + self.node.rollbacks(of: $1) } }

    func supports(_ feature: Feature) -> Bool { self.node.supports(feature) }
    func hasAgreed(on feature: Feature) -> Bool { self.node.hasAgreed(on: feature) }
    var highestNumber: UInt32 { self.node.highestNumber }

    func pausedScript(in space: GroupID) -> PausedScript? {
        self.groups(of: space).compactMap(self.cache).compactMap(PausedScript.init).first
    }

    var listener: Listener { Listener(node: self.context.configuration.node, run: self.context.directory.identity.run) }

    func turn() { self.node.scheduleTurn() }

    func describeSpaces() -> [(space: SpaceInfo, expiring: Int)] {
        self.node.admin.knownSpaces.map { space in
            let groups = space.number.flatMap { self.space(numbered: UInt32($0)) }.map(self.groups) ?? []
            return (space, groups.reduce(0) { $0 + (self.cache(of: $1)?.databaseSizes.first?.expiring ?? 0) })
        }
    }

    func describe() -> RedisNodeDescription {
        let group = self.node.groups.first { $0.id == .default }
        let leader = (group == nil ? self.node.topology(of: .default).leader : group?.leader).flatMap {
            self.node.redisAddress(of: $0)
        }
        let cache = self.cache(of: .default)
        let used = self.node.usedMemory
        let (configuration, identity) = (self.context.configuration, self.context.directory.identity)
        return RedisNodeDescription(
            node: configuration.node, isLeader: group?.role == .leader, leaderHost: leader?.host ?? "",
            leaderPort: leader?.port ?? 0, term: group?.term ?? 0, commitIndex: group?.commit ?? 0,
            appliedIndex: group?.applied ?? 0,
            run: identity.run, cluster: "\(identity.cluster)", incarnation: "\(identity.incarnation)",
            databases: cache?.databaseSizes ?? [], scripts: cache?.scriptCount ?? 0, usedMemory: used,
            peakMemory: max(used, self.node.peakMemory),
            maxMemory: configuration.maxMemory, isDiskWell: self.node.isDiskWell, scrub: self.node.scrubLines,
            events: self.node.metrics.counters.map { "\($0.name):\($0.value)" },
            peers: self.node.peers.map { peer in
                let address = self.node.redisAddress(of: peer.node)
                return (peer.node.rawValue, address?.host ?? "", address?.port ?? 0, peer.isUp, peer.matchIndex)
            })
    }
}
