import AdminAPI
import Cache
import Formats
import Journal
import Node
import NodeCore
import Replication

extension RedisFrontEnd: RedisBackend {
    func submit(
        _ kind: RequestKind, command: UnsafeRawBufferPointer, from connection: ConnectionID, to space: GroupID,
        mayWait: Bool
    ) throws(Refusal) -> Admission {
        try self.node.submit(kind, command: command, from: connection, to: space, mayWait: mayWait)
    }

    func withdraw(_ connection: ConnectionID) -> Bool { self.node.withdraw(connection) }

    var hasServed: Bool { self.node.hasServed }

    func closed(_ connection: ConnectionID) { self.node.closed(connection) }

    func space(numbered number: UInt32) -> GroupID? { self.node.space(numbered: number) }

    func name(ofSpace space: GroupID) -> String? { self.node.spaces.contains(space) ? self.node.name(of: space) : nil }

    func wait(replicas: Int, timeoutMilliseconds: UInt64, from connection: ConnectionID, in space: GroupID) {
        do {
            try self.node.wait(
                replicas: replicas, timeoutMilliseconds: timeoutMilliseconds, from: connection, in: space)
        } catch {
            var reply = ReplyBuffer()
            reply.error("BUSY too many requests of this connection wait: try again")
            return reply.bytes.withUnsafeBytes { self.server.deliver($0, to: connection) }
        }
    }

    func awaits(_ keys: Set<DatabaseKey>, in space: GroupID) { self.cache(of: space)?.awaited = keys }

    func value(of setting: CacheSetting, in space: GroupID) -> [UInt8] {
        self.cache(of: space)?.value(of: setting) ?? []
    }

    func memory(of space: GroupID) -> (use: MemoryUse, reserved: Int)? {
        self.node.memoryUse(of: space).map { ($0, self.cache(of: space)?.reservedMemory ?? 0) }
    }

    var supportsVersion7: Bool { self.node.supportsVersion7 }

    func pausedScript(in space: GroupID) -> PausedScript? { self.cache(of: space).flatMap(PausedScript.init) }

    var listener: Listener { Listener(node: self.context.configuration.node, run: self.context.directory.identity.run) }

    func turn() { self.node.scheduleTurn() }

    func describeSpaces() -> [(space: SpaceInfo, expiring: Int)] {
        self.node.admin.knownSpaces.map { space in
            let cache = space.number.flatMap { self.space(numbered: UInt32($0)) }.flatMap(self.cache)
            return (space, cache?.databaseSizes.first?.expiring ?? 0)
        }
    }

    func describe() -> RedisNodeDescription {
        let group = self.node.groups.first { $0.id == .default }!
        let leader = group.leader.flatMap { self.node.redisAddress(of: $0) }
        let cache = self.cache(of: .default)!
        let used = self.node.usedMemory
        let (configuration, identity) = (self.context.configuration, self.context.directory.identity)
        return RedisNodeDescription(
            node: configuration.node, isLeader: group.role == .leader, leaderHost: leader?.host ?? "",
            leaderPort: leader?.port ?? 0, term: group.term, commitIndex: group.commit, appliedIndex: group.applied,
            run: identity.run, cluster: "\(identity.cluster)", incarnation: "\(identity.incarnation)",
            databases: cache.databaseSizes, scripts: cache.scriptCount, usedMemory: used,
            peakMemory: max(used, self.node.peakMemory),
            maxMemory: configuration.maxMemory, isDiskWell: self.node.isDiskWell, scrub: self.node.scrubLines,
            events: self.node.metrics.counters.map { "\($0.name):\($0.value)" },
            peers: self.node.peers.map { peer in
                let address = self.node.redisAddress(of: peer.node)
                return (peer.node.rawValue, address?.host ?? "", address?.port ?? 0, peer.isUp, peer.matchIndex)
            })
    }
}
