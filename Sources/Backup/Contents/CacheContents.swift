import AdminAPI
import BackupFormat
import Cache
import Client

/// A cache: a record with its settings as JSON, then an RDB file.
struct CacheContents: SpaceContents {
    let cluster: ClusterClient
    let name: String
    let number: Int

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

    func restore(from reader: SpaceReader) throws {
        let json = String(decoding: try reader.record(), as: UTF8.self)
        guard let settings = AdminJSON.decode([String: String].self, from: json) else {
            throw BackupError("the cache's settings are malformed")
        }
        var sender = self.sender
        // The quota comes last, since a full cache would not fit under it again.
        try sender.configure(settings.merging([CacheSetting.quota.rawValue: "0"]) { $1 })
        try RedisFile.forEach(reading: reader.next) { try sender.send($0) }
        try sender.configure(settings)
    }
}
