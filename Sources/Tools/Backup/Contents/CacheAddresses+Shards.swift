package import AdminAPI
import Cache
import Client

extension CacheAddresses {
    /// Takes a sharded cache as one file, each shard as of an instant of its own. After a `ClientError`, start anew.
    ///
    /// - Parameter skipped: the names of shards to leave out. At least one has to remain.
    package func copyShards(
        of space: SpaceInfo, without skipped: [String] = [], _ take: (ArraySlice<UInt8>) throws -> Void
    ) throws {
        var joiner = RedisFileJoiner()
        for (number, shard) in zip(1..., space.parts) where !skipped.contains(shard.name) {
            try self.copy(shard, numbered: number, of: space) { piece in
                let bytes = joiner.take(piece)
                if !bytes.isEmpty { try take(bytes[...]) }
            }
            do { try joiner.endFile() } catch { throw ClientError(description: error.description) }
        }
        for name in skipped { try take(joiner.note(missingShard: name)[...]) }
        try take(joiner.trailer[...])
    }

    /// From the first node that begins to send. The leader is asked first, since it can start a checkpoint at once.
    private func copy(
        _ shard: SpaceInfo, numbered number: Int, of space: SpaceInfo, _ take: (ArraySlice<UInt8>) throws -> Void
    ) throws {
        let holders = self.all.filter { shard.nodes.contains($0.node) }
        var (reason, hasBegun) = ("no node with a replica can be reached", false)
        for holder in holders.sorted(by: { $0.node == shard.leader && $1.node != shard.leader }) where !hasBegun {
            do {
                let client = try self.connect(to: holder.address, number: space.number ?? 0)
                _ = try client.command("REPLCONF", "SHARD", "\(number)")
                return try client.copyOut { piece in
                    hasBegun = true
                    try take(piece)
                }
            } catch let error as ClientError { reason = error.description }
        }
        throw ClientError(description: "\(reason) (shard \(shard.name))")
    }
}
