import AdminAPI
import BackupFormat
import Cache
import Client

/// A cache: a record with its settings as JSON, then an RDB file.
struct CacheContents: SpaceContents {
    let cluster: ClusterClient
    let name: String
    let number: Int
    /// The most bytes that a restore may take. It then evicts nothing, and throws `NoRoom` instead.
    var room: Int?
    /// It evicts its own keys to stay within `room`, if its policy allows that.
    var shrinks = false

    private var addresses: CacheAddresses {
        CacheAddresses(self.cluster.nodes.map { ($0.id, $0.redis) }, access: self.cluster.access)
    }

    var sender: CacheSender { CacheSender(addresses: self.addresses, number: self.number == 0 ? nil : self.number) }

    func save(to writer: SpaceWriter, series: String) throws {
        let space = try self.cluster.space(named: self.name)
        let holders = self.cluster.nodes.filter { space?.nodes.contains($0.id) == true }
        // The leader can ask for the checkpoint at once.
        guard let node = holders.first(where: { $0.id == space?.leader }) ?? holders.first else {
            throw ClientError(description: "no node with a replica can be reached")
        }
        let client = try self.addresses.connect(to: node.redis, number: self.number)
        try writer.write(record: AdminJSON.encode(self.settings(at: node, client)))
        if let space, space.shards != nil { return try self.addresses.copyShards(of: space) { try writer.write($0) } }
        try client.copyOut { try writer.write($0) }
    }

    /// - Parameter nodes: the one that has pinned each shard, or the whole cache.
    func save(to writer: SpaceWriter, pinnedFor token: UInt64, at nodes: [Int]) throws {
        guard let node = self.cluster.nodes.first(where: { $0.id == nodes.first }) else {
            throw ClientError(description: "the node that has pinned it does not answer")
        }
        let client = try self.addresses.connect(to: node.redis, number: self.number)
        try writer.write(record: AdminJSON.encode(self.settings(at: node, client)))
        try self.addresses.copy(self.number, pinnedFor: token, at: nodes) { try writer.write($0) }
    }

    private func settings(at node: ClusterClient.Node, _ client: RedisClient) throws -> [String: String] {
        // A read brings the replica up to date.
        if case .error(let text) = try client.command("DBSIZE") { throw ClientError(description: text) }
        var settings: [String: String] = [:]
        for name in CacheSetting.allCases.map(\.rawValue) {
            guard case .array(let pair) = try client.command("CONFIG", "GET", name), let value = pair.last?.text else {
                throw ClientError(description: "node \(node.id) does not tell the setting \(name)")
            }
            settings[name] = value
        }
        // Without a quota, CONFIG GET shows the node's limit.
        settings[CacheSetting.quota.rawValue] = "\(try self.cluster.space(named: self.name, at: node)?.maxmemory ?? 0)"
        return settings
    }

    /// Returns how many keys were evicted.
    @discardableResult
    func restore(from reader: SpaceReader) throws -> Int {
        let json = String(decoding: try reader.record(), as: UTF8.self)
        guard let settings = AdminJSON.decode([String: String].self, from: json) else {
            throw BackupError("the cache's settings are malformed")
        }
        let sender = self.sender
        // The quota comes last, since a full cache would not fit under it again.
        var loading = settings
        loading[CacheSetting.quota.rawValue] = "\(self.room.map { max($0, 1) } ?? 0)"
        if self.room != nil, !self.shrinks { loading[CacheSetting.policy.rawValue] = "noeviction" }
        try sender.configure(loading)
        let evicted: Int
        do {
            evicted = try sender.load { body in
                try reader.rewind()
                _ = try reader.record()
                try RedisFile.forEach(reading: reader.next, body)
            }
        } catch let error as ClientError {
            if self.room != nil, error.code == ClientError.outOfMemory { throw NoRoom(description: error.description) }
            // The sender has repeated all that could help.
            throw BackupError(error.description)
        }
        try sender.configure(settings)
        return evicted
    }
}
