import Cache
import Client

extension CacheAddresses {
    /// Takes a cache as one file, from the checkpoints of a backup's moment. Each can be taken once.
    ///
    /// - Parameter nodes: the one that has pinned each shard, or the whole cache.
    func copy(_ number: Int, pinnedFor token: UInt64, at nodes: [Int], _ take: (ArraySlice<UInt8>) throws -> Void)
        throws
    {
        func connect(to node: Int, shard: Int) throws -> RedisClient {
            guard let address = self.all.first(where: { $0.node == node })?.address else {
                throw ClientError(description: "node \(node) does not answer")
            }
            let client = try self.connect(to: address, number: number)
            _ = try client.command("REPLCONF", "SHARD", "\(shard)", "MOMENT", "\(Int64(bitPattern: token))")
            return client
        }
        guard nodes.count > 1 else { return try connect(to: nodes[0], shard: 1).copyOut(take) }
        var joiner = RedisFileJoiner()
        for (shard, node) in zip(1..., nodes) {
            try connect(to: node, shard: shard).copyOut { try take(joiner.take($0)[...]) }
            do { try joiner.endFile() } catch { throw ClientError(description: error.description) }
        }
        try take(joiner.trailer[...])
    }
}
