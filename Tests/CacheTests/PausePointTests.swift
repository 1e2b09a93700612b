import Cache
import Replication
import Testing

/// A replica with all that a node can turn on.
final class ServedCache {
    /// All that a command shows of itself.
    struct Outcome: Equatable {
        var reply: String
        var notices: [[UInt8]]
        var digest: Hash128
    }

    let machine: CacheMachine
    private(set) var pauses = 0
    /// What the last script was charged, if it paused.
    private(set) var work: Int64?
    /// The last command in the slow log.
    private(set) var slow: [[UInt8]] = []
    var stateLimit = 1 << 20
    var version = Feature.meteredScripts.version

    init(_ machine: CacheMachine = .small()) {
        self.machine = machine
        machine.notifies = true
        machine.tracksChanges = true
        machine.statistics = CommandStatistics()
        machine.statistics?.slowFrom = 0
    }

    static func command(_ words: [[UInt8]]) -> [UInt8] {
        CommandCoding.encode(words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.id }, Array(words.dropFirst()))
    }

    static func command(_ words: String...) -> [UInt8] { self.command(words.map(bytes)) }
    static func transaction(_ commands: [UInt8]...) -> [UInt8] {
        CommandCoding.encode(.exec, [[0, 0, 0, 0]] + commands)
    }

    /// - Parameter budget: of each turn, by its number. With 1 a command pauses wherever it can.
    @discardableResult
    func run(_ command: [UInt8], isRead: Bool = false, budget: (Int) -> Int = { _ in .max }) -> Outcome {
        let index = self.machine.appliedIndex + 1
        var call = Call(index: index, time: WallTime(nanoseconds: index * 1_000_000), random: index)
        (call.version, call.stateLimit) = (self.version, self.stateLimit)
        var script: PausedScript?
        for turn in 0..<2_000_000 {
            call.budget = budget(turn)
            _ = command.withUnsafeBytes { isRead ? self.machine.read($0, &call) : self.machine.apply($0, &call) }
            guard self.machine.isPaused else { break }
            script = PausedScript(in: self.machine) ?? script
            self.pauses += 1
        }
        #expect(!self.machine.isPaused, "it does not advance")
        self.work = script?.work
        let notices = call.notices.filter { notice in
            guard case .slow(_, let words)? = notice.withUnsafeBytes({ Notice($0) }) else { return true }
            self.slow = words
            return false
        }
        return Outcome(
            reply: String(decoding: call.reply, as: UTF8.self), notices: notices, digest: self.machine.digest)
    }

    /// Pauses only before a script begins, so that its `work` is known.
    @discardableResult
    func meter(_ command: [UInt8]) -> Outcome { self.run(command) { $0 == 0 ? 1 : .max } }
}

/// Replicas pause a command at different points, or not at all, and must agree all the same.
@Suite struct PausePointTests {
    private static let pausing = Set(
        """
        mget mset msetnx lcs del unlink exists touch keys flushdb flushall eval eval_ro fcall function hset hmset hmget hdel \
        hkeys hvals hgetall hrandfield hexpire hpexpire hexpireat hpexpireat httl hpttl hexpiretime hpexpiretime hpersist \
        hgetex hsetex hgetdel rpush lpush rpushx lpushx lrange sadd srem smismember srandmember sinter sinterstore \
        sintercard sunion sunionstore sdiff sdiffstore smembers zadd zincrby zrem zunionstore zinterstore zdiffstore zunion \
        zinter zintercard zdiff zrange zrangebyscore zrevrangebyscore zrangebylex zrevrangebylex zrevrange zmscore \
        zrandmember geoadd xrange xrevrange
        """.split(separator: " ").map(String.init))

    /// Small values, which a command can empty. Of each type one key is absent, and one has expired.
    private static let fill = """
        redis.call('flushall')
        for k = 1, 3 do
          redis.call('set', 's:' .. k, 'text' .. k)
          for i = 1, k + 1 do
            local m = 'm' .. i % 3
            redis.call('hset', 'h:' .. k, m, i) redis.call('rpush', 'l:' .. k, m) redis.call('sadd', 't:' .. k, m)
            redis.call('zadd', 'z:' .. k, i, m) redis.call('xadd', 'x:' .. k, i, m, i)
          end
        end
        redis.call('hpexpire', 'h:2', 1, 'fields', 1, 'm0')
        for type in ('shltzx'):gmatch('.') do redis.call('pexpire', type .. ':3', 1) end
        """
    private static let library =
        "#!lua name=m1\nredis.register_function('m1', function() return redis.call('incr', 'n') end)"

    @Test(arguments: UInt64(0)..<2) func everyCommandIsTheSameWhereverItPauses(seed: UInt64) throws {
        var grammar = CommandGrammar(seed: seed, memberCount: 3)
        var random = Random(seed: seed)
        let (whole, stepwise, uneven) = (ServedCache(), ServedCache(), ServedCache())
        func compare(_ command: [UInt8], isRead: Bool = false, isScript: Bool = false) throws {
            let text: Comment = "seed \(seed): \(String(decoding: command.prefix(300), as: UTF8.self).debugDescription)"
            let expected = isScript ? whole.meter(command) : whole.run(command, isRead: isRead)
            try #require(stepwise.run(command, isRead: isRead) { _ in 1 } == expected, text)
            try #require(uneven.run(command, isRead: isRead) { _ in 1 + Int(random.below(1500)) } == expected, text)
            if isScript { try #require(whole.work != nil && stepwise.work == whole.work, text) }
            guard !isRead else { return }
            let states = Set([whole, stepwise, uneven].map { $0.machine.wholeCheckpoint() }).count
            try #require(states == 1, text)
        }
        func draw(_ name: String) -> [[UInt8]] {
            while true {
                let words = grammar.request(named: name)
                // As a count or an offset, such a number takes long.
                let numbers = words.compactMap { Int(String(decoding: $0.drop { $0 == 0x23 }, as: UTF8.self)) }
                if !numbers.contains(where: { (5000..<1 << 31).contains($0.magnitude) }) { return words }
            }
        }
        try compare(CommandCoding.encode(.setting, ["notify-keyspace-events", "AKEn"].map(bytes)))
        for name in CommandGrammar.names + ["flushdb", "flushall"] {
            var (round, pausedRounds) = (0, 0)
            while round < 3 || Self.pausing.contains(name) && pausedRounds < 2 {
                try #require(round < 3000, "\(name) never pauses")
                if round % 8 == 0 {
                    for cache in [whole, stepwise, uneven] {
                        cache.run(ServedCache.command("eval", Self.fill, "0"))
                        cache.run(ServedCache.command("function", "load", "replace", Self.library))
                    }
                }
                let (words, before) = (draw(name), stepwise.pauses)
                let isRead = words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.kind == .read }
                try compare(ServedCache.command(words), isRead: isRead)
                if stepwise.pauses > before { pausedRounds += 1 }
                round += 1
                guard stepwise.pauses > before || round == 1 else { continue }
                let other = ServedCache.command(draw(grammar.pick(CommandGrammar.names)))
                try compare(ServedCache.transaction(other, ServedCache.command(words), ServedCache.command(draw(name))))
                let script = ["eval", "return redis.pcall(unpack(ARGV))", "0"].map(bytes)
                try compare(ServedCache.command(script + draw(name)), isScript: true)
            }
            #expect(pausedRounds == 0 || Self.pausing.contains(name), "\(name) is missing from the list")
        }
    }

    @Test(arguments: [
        "srem t:1 m1 m2", "hdel h:1 m1 m2", "zrem z:1 m1 m2", "hgetdel h:2 fields 3 m1 m2 m0", "rpush l:3 a",
        "hset h:3 a b",
        "hsetex h:1 pxat 1 fields 3 m1 a m2 b m3 c", "hpexpireat h:1 1 fields 2 m1 m2",
    ])
    func aKeyThatIsEmptiedOrCreatedLeavesTheSameTombstones(line: String) {
        let results = [1, Int.max].map { budget in
            let cache = ServedCache()
            cache.run(ServedCache.command("eval", Self.fill, "0"))
            cache.run(CommandCoding.encode(.setting, ["notify-keyspace-events", "AKEn"].map(bytes)))
            let outcome = cache.run(ServedCache.command(line.split(separator: " ").map { Array($0.utf8) })) { _ in
                budget
            }
            return (outcome: outcome, state: cache.machine.wholeCheckpoint().hashValue)
        }
        #expect(results[0].outcome == results[1].outcome)
        #expect(results[0].state == results[1].state)
    }

    @Test func aTransactionPausesAfterItsLastCommand() {
        let cache = ServedCache()
        let outcome = cache.run(ServedCache.transaction(ServedCache.command("set", "k", "v"))) { _ in 1 }
        #expect(outcome.reply == "*1\r\n+OK\r\n" && cache.pauses == 1)
        let counted = cache.machine.statistics?.used.first { $0.name == "exec" }?.1
        #expect(counted?.calls == 1 && counted?.failed == 0)
    }

    @Test func aLibraryThatWasAdmittedIsNotRefusedWhenItResumes() {
        let cache = ServedCache()
        cache.stateLimit = 1500
        let grow = ServedCache.command("eval", "redis.call('set', 'k', ('x'):rep(1250))", "0")
        let both = ServedCache.transaction(grow, ServedCache.command("function", "load", Self.library))
        #expect(cache.run(both) { _ in 1 }.reply == "*2\r\n_\r\n$2\r\nm1\r\n")
    }

    @Test func theSlowLogShowsAScriptAndNotItsLastCall() {
        let (cache, words) = (ServedCache(), ["eval", "redis.call('set', 'k', 'v')", "0"].map(bytes))
        cache.run(ServedCache.transaction(ServedCache.command(words)))
        #expect(cache.slow == words)
    }

    @Test(arguments: [["sunion"], ["zunion", "400"], ["hrandfield", "h", "-400"]])
    func aCommandAdvancesThoughItsLookupsFillEachTurn(words: [String]) {
        let cache = ServedCache()
        let fill =
            "for i = 1, 400 do redis.call('sadd', i, i) redis.call('hsetex', 'h', 'px', 1, 'fields', 1, i, i) end"
        cache.run(ServedCache.command("eval", fill, "0"))
        cache.run(ServedCache.command("hset", "h", "stays", "1"))
        let keys = words[0] == "hrandfield" ? [] : (1...400).map { "\($0)" }
        let outcome = cache.run(ServedCache.command((words + keys).map(bytes))) { _ in 50_000 }
        #expect(outcome.reply.dropFirst().hasPrefix("400") && cache.pauses < 10)
    }

    @Test func saturatedRegistersAreCounted() {
        let cache = CacheMachine.small()
        let registers = [UInt8](repeating: 0xff, count: 12288)
        cache.enter(.set, [bytes("p"), bytes("HYLL") + [UInt8](repeating: 0, count: 12) + registers])
        #expect(cache.ask("pfcount", "p") == ":\(Int64.max)\r\n")
    }
}
