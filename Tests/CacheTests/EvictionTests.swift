import Cache
import Replication
import Testing

extension CacheMachine {
    /// Applies a command as the next entry.
    @discardableResult
    func enter(_ id: CommandID, _ arguments: [[UInt8]], version: UInt16 = 7, limit: Int = .max) -> String {
        var call = Call(index: self.appliedIndex + 1, time: self.time)
        (call.version, call.stateLimit) = (version, limit)
        _ = CommandCoding.encode(id, arguments).withUnsafeBytes { self.apply($0, &call) }
        return String(decoding: call.reply, as: UTF8.self)
    }

    @discardableResult
    func enter(_ id: CommandID, _ words: String...) -> String { self.enter(id, words.map(bytes)) }

    func enter(decision: [UInt8]) {
        var call = Call(index: self.appliedIndex + 1, time: self.time)
        decision.withUnsafeBytes { self.evict($0, &call) }
    }

    func victims(_ bytes: Int = .max) -> [UInt8] { self.chooseVictims(freeing: bytes, at: self.time).decision }

    fileprivate func wait(seconds: UInt64) {
        self.time = WallTime(nanoseconds: self.time.nanoseconds + .seconds(seconds))
    }

    fileprivate func present(_ keys: Range<Int>) -> Int { keys.count { self.ask("exists", "k\($0)") == ":1\r\n" } }
}

@Suite struct EvictionTests {
    /// 200 keys, which expire in the reverse order of their numbers.
    private func filled(_ policy: EvictionPolicy) -> CacheMachine {
        let cache = CacheMachine.small()
        cache.enter(.setting, "maxmemory-policy", policy.rawValue)
        for key in 0..<200 { cache.enter(.set, "k\(key)", "value", "ex", "\(100_000 - key)") }
        return cache
    }

    @Test func aReadWithNoTouchLeavesTheKeyIdle() {
        let cache = CacheMachine.small()
        cache.enter(.set, "key", "value")
        cache.wait(seconds: 100)
        var read = CommandCoding.encode(.get, [bytes("key")])
        CommandCoding.markAsNoTouch(&read)
        var call = Call(index: cache.appliedIndex, time: cache.time)
        _ = read.withUnsafeBytes { cache.read($0, &call) }
        #expect(call.reply == bytes("$5\r\nvalue\r\n") && cache.ask("object", "idletime", "key") != ":0\r\n")
        _ = cache.ask("get", "key")
        #expect(cache.ask("object", "idletime", "key") == ":0\r\n")
    }

    @Test(arguments: EvictionPolicy.allCases) func onlyAllowedKeysGo(_ policy: EvictionPolicy) throws {
        let cache = self.filled(policy)
        cache.enter(.rpush, "queue", "job")
        cache.enter(.script, "load", "return 1")
        cache.enter(.move, "k0", "9")
        cache.enter(decision: cache.victims())
        let left = policy == .noEviction ? 201 : policy.rawValue.hasPrefix("volatile") ? 1 : 0
        let restored = try CacheMachine.restored(cache.wholeCheckpoint(), blockBytes: 7)
        #expect(restored.count == left && restored.evictedKeys == UInt64(201 - left))
        #expect(restored.scriptCount == 1 && restored.memoryUse.policy == policy)
        #expect(restored.memoryUse.pinned == restored.usedMemory)
        #expect(restored.wholeCheckpoint() == cache.wholeCheckpoint())
    }

    @Test(arguments: [EvictionPolicy.allKeysLRU, .allKeysLFU, .volatileLRU, .volatileLFU, .volatileTTL])
    func keysReadElsewhereStay(_ policy: EvictionPolicy) {
        let (leader, follower) = (self.filled(policy), self.filled(policy))
        for cache in [leader, follower] { cache.wait(seconds: 10) }
        for key in 0..<40 { _ = follower.ask("get", "k\(key)") }
        leader.note(hints: follower.takeHints(), at: leader.time)
        let decision = leader.victims(100 * 56)
        for cache in [leader, follower] { cache.enter(decision: decision) }
        #expect(leader.count == 100 && leader.present(0..<40) == 40)
        #expect(leader.wholeCheckpoint() == follower.wholeCheckpoint())
    }

    @Test func subcommandsThatAddNothingPassWhenFull() {
        let cache = CacheMachine.small()
        cache.enter(.xgroup, "create", "s", "g", "0", "mkstream")
        #expect(cache.enter(.xgroup, ["create", "s", "h", "0"].map(bytes), limit: 0).hasPrefix("-OOM"))
        #expect(cache.enter(.xgroup, ["destroy", "s", "g"].map(bytes), version: 6, limit: 0).hasPrefix("-OOM"))
        #expect(cache.enter(.xgroup, ["destroy", "s", "g"].map(bytes), limit: 0) == ":1\r\n")
        #expect(cache.enter(.function, [bytes("flush")], limit: 0) == "+OK\r\n")
    }

    @Test func aKeyInConstantUseIsHintedOncePerEpoch() {
        let cache = self.filled(.allKeysLRU)
        let hinted = (1...200).count { step in
            _ = cache.ask([bytes("get"), bytes("k0")], clock: WallTime(nanoseconds: .milliseconds(10 * UInt64(step))))
            return !cache.takeHints().isEmpty
        }
        #expect(hinted == 10)
    }

    @Test func changesAfterTheChoiceSpareVictims() {
        let cache = self.filled(.allKeysRandom)
        cache.enter(.persist, "k0")
        let decision = cache.victims()
        cache.enter(.set, "k1", "new", "ex", "100")
        cache.enter(.setting, "maxmemory-policy", "volatile-lru")
        cache.enter(decision: decision)
        #expect(cache.count == 2 && cache.present(0..<2) == 2)
    }

    @Test func frequencyRisesSurvivesWritesAndDecays() {
        let cache = self.filled(.allKeysLFU)
        cache.enter(.setting, "lfu-log-factor", "0")
        for _ in 0..<10 { _ = cache.ask("get", "k0") }
        cache.enter(.append, "k0", "x")
        cache.enter(.mset, "k0", "x")
        #expect(cache.ask("object", "freq", "k0") == ":17\r\n")
        cache.wait(seconds: 180)
        #expect(cache.ask("object", "freq", "k0") == ":14\r\n")
        #expect(cache.enter(.object, "freq", "k0") == ":0\r\n")
        #expect(cache.ask("object", "idletime", "k0").hasPrefix("-ERR An LFU"))
    }

    @Test func malformedDecisionsAndHintsChangeNothing() {
        let cache = self.filled(.allKeysLFU)
        let digest = cache.digest
        var random = Random(seed: 1)
        for length in 0..<200 {
            let noise = (0..<length).map { _ in UInt8(random.below(length % 2 == 0 ? 20 : 256)) }
            cache.enter(decision: noise)
            cache.note(hints: noise, at: cache.time)
        }
        #expect(cache.digest == digest)
    }

    @Test func settingsNeedVersion7() {
        let cache = CacheMachine.small()
        #expect(cache.enter(.setting, ["maxmemory", "1mb"].map(bytes), version: 6) == "-ERR malformed command\r\n")
        for bad in ["", "-1", "1.5mb", "1tb", "9223372036854775807kb"] {
            #expect(cache.enter(.setting, "maxmemory", bad).hasPrefix("-ERR"))
        }
        #expect(cache.memoryUse.quota == nil)
        cache.enter(.setting, "maxmemory", "2K")
        #expect(cache.memoryUse.quota == 2000)
    }

    @Test func aLimitDoesNotSplitTransactionsOrScripts() {
        let cache = CacheMachine.small()
        let sets = (0..<10).map { CommandCoding.encode(.set, [bytes("k\($0)"), bytes("v")]) }
        cache.enter(.exec, [[0, 0, 0, 0]] + sets, limit: sets.joined().count)
        #expect(cache.count == 10)
        let add = "return redis.call('sadd', 'active', 'job')"
        #expect(cache.enter(.eval, [add, "0"].map(bytes), limit: 0).hasPrefix("-OOM"))
        #expect(cache.enter(.eval, ["redis.call('del', 'k0') " + add, "0"].map(bytes), limit: 0) == ":1\r\n")
    }
}
