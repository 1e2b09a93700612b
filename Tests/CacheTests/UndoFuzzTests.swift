import Fuzzing
import Replication
import Testing

@testable import Cache

/// Drawn transactions and scripts under small limits, on replicas that differ in all that replicas may differ in.
@Suite struct UndoFuzzTests {
    @Test func aRefusalLeavesNoTrace() throws {
        for seed in FuzzInputs("runs of 150 transactions and scripts", quick: 2).lazy.map(\.seed) {
            let fuzz = UndoFuzz(seed: seed)
            for round in 0..<150 {
                if round % 50 == 0 { try fuzz.refill() }
                try fuzz.step()
            }
            try fuzz.drain()
            #expect((30...120).contains(fuzz.refusals), "seed \(seed): both outcomes have to be common")
        }
    }
}

private final class UndoFuzz {
    /// Of each type a small value, one that expires during the run, and one with several levels of nodes.
    private static let fill = """
        local R = redis.call
        R('flushall')
        for k = 1, 3 do
            R('set', 's:' .. k, ('text'):rep(k * 40), 'ex', 900)
            R('xgroup', 'create', 'x:' .. k, 'group0', 0, 'mkstream')
            for i = 1, k < 3 and 3 or 100 do
                local m = 'm' .. i .. (i > 3 and ('-'):rep(400) or '')
                R('hset', 'h:' .. k, m, i) R('rpush', 'l:' .. k, m) R('sadd', 't:' .. k, m)
                R('zadd', 'z:' .. k, i, m) R('xadd', 'x:' .. k, i, 'field' .. i % 2, m)
            end
            R('xreadgroup', 'group', 'group0', 'consumer0', 'count', 2, 'streams', 'x:' .. k, '>')
            R('hexpire', 'h:' .. k, 900, 'fields', 1, 'm1')
            R('hpexpire', 'h:' .. k, 10, 'fields', 1, 'm2')
        end
        for type in ('shltzx'):gmatch('.') do R('pexpire', type .. ':2', 25) end
        """
    /// Each command follows the number of its words. Every error is caught. As the script begins with a write, it never gets
    /// the `OOM` that Redis lets it catch.
    private static let script = """
        redis.call('del', 'none')
        local at, replies = 2, {}
        while ARGV[at] do
            replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
            at = at + ARGV[at] + 1
        end
        pcall(loadstring(ARGV[1]))
        return replies
        """
    /// What the grammar draws seldom or never. Most of it changes something outside of records.
    private static let rareCommands = [
        "flushall", "flushdb", "swapdb 0 1", "script flush", "function flush", "publish channel news", "move l:3 1",
        "setrange s:3 5 edit", "append s:3 more", "expire s:3 77", "setbit s:3 9 1", "bitfield s:3 incrby u16 8 257",
        "ltrim l:3 20 -30", "lset l:3 50 new", "xtrim x:3 maxlen 40", "zremrangebyrank z:3 10 70", "spop t:3 30",
        "copy z:3 z:0 replace", "rename h:3 h:0", "sunionstore t:0 t:3 t:1", "del l:3 x:3", "setrange s:0 40000000 x",
    ]
    private static let library =
        "#!lua name=m1\nredis.register_function('m1', function() return redis.call('incr', 'n') end)"

    private let seed: UInt64
    private var grammar: CommandGrammar
    private(set) var refusals = 0

    /// It never pauses.
    private let whole = ServedCache()
    /// It pauses wherever it can, while a checkpoint advances.
    private let stepwise = ServedCache()
    /// It is restored again and again, so its tables and trees have another shape.
    private var restored = ServedCache()
    /// It has neither limits nor an undo log, and is given only what the others have not refused.
    private let model = ServedCache()

    private var replicas: [ServedCache] { [self.whole, self.stepwise, self.restored] }

    init(seed: UInt64) {
        self.seed = seed
        self.grammar = CommandGrammar(seed: seed, memberCount: 4)
        for cache in self.replicas { Self.serve(cache) }
        self.model.version = Feature.meteredScripts.version
        // The model has no undo log, but its checkpoints are to have the others' format.
        self.model.machine.takesCorrections = true
        self.runEverywhere(CommandCoding.encode(.setting, ["notify-keyspace-events", "AKEn"].map(bytes)))
    }

    /// Its clients listen to all events, track all keys, and wait for all lists, sorted sets and streams.
    private static func serve(_ cache: ServedCache) {
        cache.version = Feature.undoneTransactions.version
        for key in ["l", "z", "x"].flatMap({ type in (0..<4).map { "\(type):\($0)" } }) {
            cache.machine.setAwaited(DatabaseKey(database: 0, key: bytes(key)), true)
        }
    }

    private func runEverywhere(_ command: [UInt8]) {
        for cache in self.replicas + [self.model] {
            cache.stateLimit = .max
            cache.machine.limits = AttemptLimits()
            #expect(!cache.run(command).reply.hasPrefix("-"))
        }
    }

    func refill() throws {
        self.runEverywhere(ServedCache.command("eval", Self.fill, "0"))
        self.runEverywhere(ServedCache.command("function", "load", "replace", Self.library))
        self.restored = ServedCache(try .restored(self.restored.machine.wholeCheckpoint()))
        Self.serve(self.restored)
        try #require(self.restored.machine.countedBytes == self.whole.machine.countedBytes, "seed \(self.seed)")
    }

    func step() throws {
        let command = self.drawAttempt()
        let text: Comment =
            "seed \(self.seed), entry \(self.whole.machine.appliedIndex + 1): \(String(decoding: command.suffix(600), as: UTF8.self).debugDescription)"
        self.drawLimits()
        let before = self.whole.machine.contents
        let expected = self.whole.run(command)
        try #require(self.restored.run(command) == expected, text)
        let paused = try self.runBesideCheckpoint(command, text)
        try #require(paused.reply == expected.reply, text)
        // A command that pauses may wake a key's waiters more than once.
        try #require(Set(paused.notices) == Set(expected.notices), text)

        let isRefused = expected.reply.hasPrefix("-")
        self.model.run(isRefused ? ServedCache.command("exists", "none") : command)
        let after = self.whole.machine.contents
        for cache in [self.stepwise, self.restored, self.model] {
            let isEqual = cache.machine.contents == after
            try #require(isEqual, text)
        }
        guard isRefused else { return }
        self.refusals += 1
        let isUnchanged = after == before
        try #require(isUnchanged, text)
        try #require(expected.notices.isEmpty, text)
    }

    /// The checkpoint ends before, within or after the command, and must have the state before it.
    private func runBesideCheckpoint(_ command: [UInt8], _ text: Comment) throws -> ServedCache.Outcome {
        let machine = self.stepwise.machine
        let expected = machine.wholeCheckpoint()
        let blockBytes = 1 << self.grammar.below(20)
        var written: [UInt8] = []
        machine.beginCheckpoint()
        let outcome = self.stepwise.run(command) { _ in
            var block: [UInt8] = []
            _ = machine.nextCheckpointBlock(into: &block, maxBytes: blockBytes)
            written += block
            return 1
        }
        let isExact = written + machine.checkpointBytes() == expected
        try #require(isExact, text)
        return outcome
    }

    /// All that has an expiry is freed in the end, and then no block is left over.
    func drain() throws {
        let machines = (self.replicas + [self.model]).map(\.machine)
        for machine in machines {
            machine.budget = .max
            machine.time = WallTime(nanoseconds: .seconds(100_000))
            machine.expire()
            for record in machine.shards.flatMap({ $0.sortedRecords() }) {
                try #require(
                    record.firstDeadline(Timescale(CorrectedClock())) ?? .max > 90_000_000, "seed \(self.seed)")
            }
        }
        try #require(Set(machines.map(\.contents.checkpoint)).count == 1, "seed \(self.seed)")
        for machine in machines {
            for words in [["flushall"], ["script", "flush"], ["function", "flush"]] {
                machine.write(words.map(bytes), index: machine.appliedIndex + 1)
            }
            while machine.isFreeing { machine.expire() }
            #expect(machine.elementBytes == 0, "seed \(self.seed)")
            #expect(machine.slabs.used == Slabs.capacity(of: machine.contentBytes), "seed \(self.seed)")
        }
    }

    // MARK: Drawing

    private func drawLimits() {
        var limits = AttemptLimits()
        limits.writeReplyBytes = self.grammar.pick([40, 200, 1 << 20, 1 << 20])
        limits.toleratedBytes = self.grammar.pick([0, 300, 3000])
        let room = self.grammar.pick([500, 5000, 1 << 20])
        for cache in self.replicas {
            cache.machine.limits = limits
            cache.stateLimit = self.whole.machine.countedBytes + room
        }
    }

    private func drawAttempt() -> [UInt8] {
        guard self.grammar.chance(50) else { return self.drawScript() }
        var commands = (0...self.grammar.below(12)).map { _ in ServedCache.command(self.drawWords()) }
        if self.grammar.chance(20) { commands.insert(self.drawScript(), at: self.grammar.below(commands.count)) }
        return CommandCoding.encode(.exec, [[0, 0, 0, 0]] + commands)
    }

    private func drawScript() -> [UInt8] {
        let ending = self.grammar.chance(5) ? UndoTests.endlessWork : ""
        var words = ["eval", Self.script, "0", ending].map(bytes)
        for _ in 0...self.grammar.below(12) {
            let call = self.drawWords()
            words += [bytes("\(call.count)")] + call
        }
        return ServedCache.command(words)
    }

    private func drawWords() -> [[UInt8]] {
        if self.grammar.chance(15) {
            return self.grammar.pick(Self.rareCommands).split(separator: " ").map { Array($0.utf8) }
        }
        while true {
            let words = self.grammar.request()
            // As a count or an offset, such a number takes long.
            let numbers = words.compactMap { Int(String(decoding: $0.drop { $0 == 0x23 }, as: UTF8.self)) }
            if !numbers.contains(where: { (5000..<1 << 31).contains($0.magnitude) }) { return words }
        }
    }
}
