import Cache
import Replication
import Testing

@Suite struct WatchTests {
    /// The arguments of an EXEC that watches the key from now on.
    private func watch(_ key: String, in cache: CacheMachine) throws -> [[UInt8]] {
        let state = try #require(WatchReply(bytes(cache.ask("watch", key))))
        let mark = WatchMark(database: 0, index: state.index, wasAbsent: state.wasAbsent(0))
        return [[1, 0, 0, 0], withUnsafeBytes(of: mark.rawValue.littleEndian) { Array($0) } + bytes(key)]
    }

    @Test func removingOtherKeysDoesNotAbort() throws {
        let cache = CacheMachine.small(shards: 1)
        cache.enter(.setting, "maxmemory-policy", "allkeys-lru")
        for key in 0..<100 { cache.enter(.set, "old\(key)", "v") }
        let (absent, present) = (try self.watch("absent", in: cache), try self.watch("old0", in: cache))
        cache.enter(decision: cache.victims())
        for round in 0..<50 {
            cache.enter(.set, "new\(round % 10)", "v")
            cache.enter(.del, "new\(round % 10)")
        }
        for cache in [cache, try CacheMachine.restored(cache.wholeCheckpoint(), shards: 1)] {
            #expect(cache.enter(.exec, absent) == "*0\r\n")
            #expect(cache.enter(.exec, present) == "*-1\r\n")
        }
    }

    @Test(arguments: [CommandID.del, .flushall], [0, 3, 40])
    func aKeyThatCameAndWentAborts(_ removal: CommandID, others: Int) throws {
        for version: UInt16 in [6, 7] {
            let cache = CacheMachine.small(shards: 1)
            cache.enter(.set, ["earlier", "v"].map(bytes), version: version)
            cache.enter(.del, [bytes("earlier")], version: version)
            let transaction = try self.watch("k", in: cache)
            cache.enter(.set, ["k", "v"].map(bytes), version: version)
            cache.enter(removal, removal == .del ? [bytes("k")] : [], version: version)
            for key in 0..<others {
                cache.enter(.set, "other\(key)", "v")
                cache.enter(.del, "other\(key)")
            }
            #expect(cache.enter(.exec, transaction) == "*-1\r\n")
        }
    }

    /// Replicas free expired keys in the order of their own tables.
    @Test func theOrderOfRemovalsLeavesNoTrace() {
        let keys = (0..<600).map { bytes("k\($0)") }
        let states = [keys, keys.reversed()].map { order in
            let cache = CacheMachine.small(shards: 2)
            for key in keys { cache.enter(.set, [key, key]) }
            cache.enter(.del, order)
            return cache.wholeCheckpoint()
        }
        #expect(states[0] == states[1])
    }
}
