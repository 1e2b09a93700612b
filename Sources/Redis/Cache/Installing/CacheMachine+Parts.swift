import Replication

extension CacheMachine {
    private static let blockBytes = 1 << 20

    /// Gives what a file of this cache would have, without making the file. For a machine that no node drives.
    package func forEachPart(_ body: (RedisFile.Part) throws -> Void) throws {
        var writer = RedisFileWriter()
        var hasMore = true
        var hasEnded = false
        func next() throws -> [UInt8]? {
            guard !hasEnded else { return nil }
            guard hasMore else {
                hasEnded = true
                return try writer.end()
            }
            var block: [UInt8] = []
            hasMore = self.nextCheckpointBlock(into: &block, maxBytes: Self.blockBytes)
            return try block.withUnsafeBytes { try writer.take($0) }
        }
        self.beginCheckpoint()
        defer { self.cancelCheckpoint() }
        try RedisFile.forEach(reading: next, body)
    }

    /// By the names of `CacheSetting`.
    package var settings: [String: String] {
        let pairs = CacheSetting.allCases.map { ($0.rawValue, String(decoding: self.value(of: $0), as: UTF8.self)) }
        return Dictionary(uniqueKeysWithValues: pairs)
    }

    /// Whether it has a key or a function.
    package var holdsData: Bool { self.count > 0 || !self.libraries.isEmpty }
}
