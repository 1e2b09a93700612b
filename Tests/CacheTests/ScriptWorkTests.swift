import Cache
import Foundation
import Replication
import Testing

@Suite struct ScriptWorkTests {
    private static func eval(_ script: String) -> [UInt8] { ServedCache.command("eval", script, "0") }

    /// The ends of the loops that do far more work here than in Redis, and do not fit. `docs/redis.md` lists them.
    private static let costlier = [
        "R('set','k',s)|R('set','k',s)", "|R('expire','k',99)", "R('copy','l','m','replace')", "R('randomkey')",
        "R('pfadd','p','a')", "R('pfcount','p')",
    ]

    /// `Benchmarks/script_loops.py` has recorded the rounds. A few of them tell what each costs.
    @Test func whatRedisRunsInHalfASecondFits() throws {
        func work(_ setup: Substring, _ loop: String = "") throws -> Int64 {
            let cache = ServedCache(.small(shards: 256))
            (cache.stateLimit, cache.machine.tracksChanges) = (.max, false)
            #expect(cache.meter(Self.eval("local R, t, x, s = redis.call, {}, 0 \(setup) \(loop)")).reply == "_\r\n")
            return try #require(cache.work)
        }
        let file = URL(filePath: #filePath).appending(path: "../../Fixtures/script-loops.txt").standardized
        var setups: [Substring: Int64] = [:]
        for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") {
            let parts = line.split(separator: "|", omittingEmptySubsequences: false)
            let rounds = try #require(Int64(parts[0]))
            let (sample, setup) = (max(1, rounds / 2000), try setups[parts[1]] ?? work(parts[1]))
            setups[parts[1]] = setup
            let loop = try work(parts[1], "for i = 1, \(sample) do \(parts[2]) end") - setup
            let fits = setup + loop * rounds / sample < PausedScript.mostMilliseconds * 1_000_000
            #expect(fits != Self.costlier.contains { line.hasSuffix($0) }, "\(line): \(loop / sample) a round")
        }
    }

    @Test(arguments: ["'expire', 'k', i", "'rename', ('kmn'):sub(i, i), ('kmn'):sub(i + 1, i + 1)"])
    func onlyTheFirstRewriteOfAStringIsFree(call: String) throws {
        for rounds in 1...2 {
            let cache = ServedCache()
            cache.run(ServedCache.command("set", "k", String(repeating: "x", count: 200_000)))
            cache.meter(Self.eval("for i = 1, \(rounds) do redis.call(\(call)) end"))
            #expect((try #require(cache.work) < 200_000) == (rounds == 1))
        }
    }

    @Test func anEntryOfVersion8IsChargedByTheSizeOfItsData() {
        for (version, length) in [(UInt16(8), 501), (9, 1000)] {
            let cache = CacheMachine.small()
            cache.enter(.rpush, Array(repeating: bytes("l"), count: 9971))
            let script = "for i = 1, 1000 do redis.call('rpush', 'done', i) redis.call('ltrim', 'l', 0, -1) end"
            let reply = cache.enter(.eval, [script, "0"].map(bytes), version: version)
            #expect(reply.contains("was ended") == (version == 8))
            #expect(cache.ask("llen", "done") == ":\(length)\r\n")
        }
    }

    /// The restored replica has smaller tables and other leaves. Some calls take several slices.
    @Test(arguments: [UInt16(9), 10]) func aRestoredReplicaChargesTheSame(version: UInt16) throws {
        let old = ServedCache()
        old.run(
            Self.eval(
                """
                for i = 1, 5000 do redis.call('set', i, i) redis.call('sadd', 's', i) redis.call('lpush', 'l', i % 7) end
                for i = 1, 3500 do redis.call('del', i) end
                """))
        let restored = ServedCache(try .restored(old.machine.wholeCheckpoint()))
        (restored.machine.notifies, restored.machine.tracksChanges, restored.machine.statistics) = (false, false, nil)
        old.version = version
        restored.version = version
        old.machine.beginCheckpoint()
        for call in [
            "'keys', '*'", "'scan', 0", "'randomkey'", "'sunionstore', 'u', 's', 's'", "'copy', 'l', 'm'",
            "'lrem', 'l', 0, 3",
            "'srem', 'u', unpack(redis.call('smembers', 's'))", "'setbit', 'b', 9999, 1", "'flushall'",
        ] {
            let script = Self.eval("return redis.call(\(call))")
            let (one, other) = (old.meter(script), restored.run(script) { _ in 1 })
            #expect(!one.reply.hasPrefix("-") && one.reply == other.reply && one.digest == other.digest, "\(call)")
            #expect(old.work != nil && old.work == restored.work, "\(call)")
        }
    }

    @Test func whatAScriptDeletesIsFreedWhileItRuns() {
        let cache = CacheMachine.small()
        cache.enter(.rpush, [bytes("l")] + Array(repeating: [UInt8](repeating: 1, count: 100), count: 2000))
        let (before, script) = (cache.usedMemory, "for i = 1, 100 do redis.call('copy', 'l', 'm', 'replace') end")
        #expect(cache.enter(.eval, [script, "0"].map(bytes), version: 9) == "_\r\n")
        #expect(cache.usedMemory < 4 * before)
    }

    /// A transaction makes no drafts. A checkpoint under way sees none of the edits.
    @Test(arguments: UInt64(0)..<4) func editsInPlaceEqualThoseOfATransaction(seed: UInt64) {
        var grammar = CommandGrammar(seed: seed)
        let (scripted, plain) = (ServedCache(), ServedCache())
        for cache in [scripted, plain] {
            cache.run(CommandCoding.encode(.setting, ["notify-keyspace-events", "AKEn"].map(bytes)))
        }
        for _ in 0..<10 {
            let calls = (0..<60).map { _ in
                let (key, number) = (grammar.pick(["a", "b"]), "\(grammar.below(3000))")
                let edits = [
                    ["append", key, number], ["setbit", key, number + "1", "1"], ["setrange", key, number, "xy"],
                    ["bitfield", key, "incrby", "u13", number, "77"], ["expire", key, "99"],
                ]
                let others = [
                    ["del", key], ["rename", key, "b"], ["copy", key, "c"], ["move", key, "1"], ["flushall"],
                ]
                return grammar.pick(grammar.chance(90) ? edits : others)
            }
            let script = calls.map { "redis.pcall('\($0.joined(separator: "', '"))')" }.joined(separator: " ")
            for cache in [scripted, plain] { cache.run(ServedCache.command("script", "load", script)) }
            let before = scripted.machine.wholeCheckpoint().hashValue
            scripted.machine.beginCheckpoint()
            let one = scripted.meter(Self.eval(script))
            let other = plain.run(
                CommandCoding.encode(.exec, [[0, 0, 0, 0]] + calls.map { ServedCache.command($0.map(bytes)) }))
            #expect(one.digest == other.digest && one.notices == other.notices)
            #expect(scripted.machine.checkpointBytes().hashValue == before)
            #expect(scripted.machine.wholeCheckpoint().hashValue == plain.machine.wholeCheckpoint().hashValue)
            #expect(scripted.machine.usedMemory == plain.machine.usedMemory)
        }
    }

    /// The replica that is always in a checkpoint has to copy the string for each command.
    @Test(arguments: UInt64(0)..<2, [UInt16(9), 10]) func editsInPlaceEqualCopies(seed: UInt64, version: UInt16) {
        var grammar = CommandGrammar(seed: seed)
        let (editing, copying) = (ServedCache(), ServedCache())
        for cache in [editing, copying] {
            cache.version = version
            cache.run(CommandCoding.encode(.setting, ["notify-keyspace-events", "AKEn"].map(bytes)))
        }
        for _ in 0..<300 {
            let number = "\(grammar.below(3000))"
            let words: [String] = grammar.pick([
                ["append", "k", number], ["setbit", "k", number + "1", "1"], ["setrange", "k", number, "xy"],
                ["bitfield", "k", "incrby", "u13", number, "77"], ["pexpire", "k", number], ["expire", "k", "9"],
                ["getex", "k", "px", "3"], ["set", "k", String(repeating: "x", count: 300), "keepttl"],
            ])
            let script = ["eval", "redis.call(unpack(ARGV)) return redis.call(unpack(ARGV))", "0"]
            let command = ServedCache.command((grammar.chance(50) ? script + words : words).map(bytes))
            let before = editing.machine.wholeCheckpoint()
            copying.machine.beginCheckpoint()
            #expect(editing.meter(command) == copying.meter(command), "\(words)")
            #expect(editing.work == copying.work, "\(words)")
            #expect(copying.machine.checkpointBytes() == before)
            #expect(editing.machine.usedMemory == copying.machine.usedMemory)
        }
    }

    @Test func smallEditsOfALongStringAreLittleWork() {
        let cache = CacheMachine.small()
        cache.write("setrange", "k", "\(16 << 20)", "x", index: 1)
        cache.write("expire", "k", "9", index: 2)
        cache.budget = 1 << 20
        cache.write("setbit", "k", "1", "1", index: 3)
        cache.write("setrange", "k", "9", "x", index: 4)
        cache.write("bitfield", "k", "incrby", "u8", "0", "1", index: 5)
        cache.write("append", "k", String(repeating: "x", count: 50_000), index: 6)
        cache.write("expire", "k", "99", index: 7)
        #expect(cache.budget > 0)
    }

    @Test(arguments: [UInt16(8), 9]) func theScriptsOfATransactionDrawTheirOwnNumbers(version: UInt16) {
        let cache = ServedCache()
        cache.version = version
        let draw = "redis.call('sadd', 's', math.random(1000000000))"
        cache.run(
            ServedCache.command(
                "function", "load", "#!lua name=l\nredis.register_function('f', function() \(draw) end)"))
        let (script, function) = (Self.eval(draw), ServedCache.command("fcall", "f", "0"))
        cache.run(ServedCache.transaction(script, script, function, function)) { _ in 1 }
        #expect(cache.machine.ask("scard", "s") == (version == 8 ? ":1\r\n" : ":4\r\n"))
    }
}
