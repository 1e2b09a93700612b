import Replication
import Testing

@testable import Cache

extension CacheMachine {
    /// All that a command can change, without the index and the time, which every entry advances.
    struct Contents: Equatable {
        var checkpoint: [UInt8]
        var digest: Hash128
        var counters: [Int]
        var libraries: [[UInt8]]
    }

    var contents: Contents {
        var checkpoint = self.wholeCheckpoint()
        checkpoint.removeSubrange(8..<24)
        let counters = [
            self.count, self.countWithExpiry, self.expiringHashes, self.contentBytes, self.expiringBytes,
            self.elementBytes,
        ]
        return Contents(
            checkpoint: checkpoint, digest: self.digest, counters: counters, libraries: self.libraries.map(\.name))
    }
}

/// A transaction or script that meets one of the cache's own limits has no effect.
@Suite struct UndoTests {
    /// Each of these sorts is charged in full before it fails, so the limit is met within milliseconds.
    static let endlessWork = "local t = {} for i = 1, 1000 do t[i] = i end while true do pcall(table.sort, t, 1) end"
    private static let outOfMemory = "OOM command not allowed when used memory > 'maxmemory'."
    private static let megabyte = String(repeating: "x", count: 1_000_000)

    private let cache = ServedCache()
    private var machine: CacheMachine { self.cache.machine }

    init() {
        self.cache.version = Feature.undoneTransactions.version
        self.cache.stateLimit = .max
    }

    private static func command(_ line: String) -> [UInt8] {
        ServedCache.command(line.split(separator: " ").map { Array($0.utf8) })
    }

    private static func transaction(_ lines: [String]) -> [UInt8] {
        CommandCoding.encode(.exec, [[0, 0, 0, 0]] + lines.map(Self.command))
    }

    private static func script(_ text: String) -> [UInt8] {
        ServedCache.command("eval", "local R, long = redis.call, ARGV[1] " + text, "0", Self.megabyte)
    }

    @discardableResult
    private func run(_ command: [UInt8]) -> String { self.cache.run(command).reply }

    private func push(megabytes: Int, to key: String) {
        self.run(Self.script("for i = 1, \(megabytes) do R('rpush', '\(key)', long) end"))
    }

    private func leaveRoom(_ bytes: Int) {
        self.cache.stateLimit = self.machine.countedBytes(inEntryOf: self.cache.version) + bytes
    }

    private func expectRefusal(of command: [UInt8], saying words: String) {
        let before = self.machine.contents
        let outcome = self.cache.run(command)
        let reply = String(outcome.reply.prefix(300))
        #expect(reply.hasPrefix("-") && reply.contains(words))
        #expect(outcome.notices.isEmpty)
        let isUnchanged = self.machine.contents == before
        #expect(isUnchanged)
    }

    // MARK: Replies

    private static let collectors = [
        Self.transaction(["lrange events 0 -1", "del events"]),
        Self.script("local all = R('lrange', 'events', 0, -1) R('del', 'events') return all"),
    ]

    @Test(arguments: 0..<2) func aBacklogThatCannotBeReturnedStays(collector: Int) {
        self.push(megabytes: 68, to: "events")
        self.expectRefusal(of: Self.collectors[collector], saying: "more than 64 MiB")
    }

    @Test(arguments: 0..<4) func aWriteReturnsMoreThanItDidInVersion9(collector: Int) {
        let pops = [Self.command("lpop events 99"), Self.transaction(["rpop events 99"])]
        self.push(megabytes: 17, to: "events")
        let replyBytes = self.run((Self.collectors + pops)[collector]).utf8.count
        #expect(replyBytes > 17_000_000)
        #expect(self.machine.ask("exists", "events") == ":0\r\n")
    }

    @Test(arguments: [false, true]) func whatOnlyReadsReturnsAsMuchAsAPlainRead(isRead: Bool) {
        let script = ServedCache.command(isRead ? "eval_ro" : "eval", "return redis.call('lrange', 'l', 0, -1)", "0")
        self.push(megabytes: 67, to: "l")
        for command in [Self.transaction(["lrange l 0 -1"]), script] {
            #expect(self.cache.run(command, isRead: isRead).reply.utf8.count > 67_000_000)
        }
        let twice = self.cache.run(Self.transaction(["lrange l 0 -1", "lindex l 0"]), isRead: isRead).reply
        #expect(twice.prefix(200).hasPrefix("-EXECABORT Transaction discarded because of: ERR the reply would"))
    }

    // MARK: Scripts

    @Test(arguments: [
        (Self.endlessWork, "was ended"),
        ("local t = {} for i = 1, 70 do t[i] = long .. i end", "not enough memory"),
        ("local t = {} for i = 1, 70 do t[i] = long end R('exists', unpack(t))", "not enough memory"),
        ("local t = {} for i = 1, 70 do t[i] = long end cmsgpack.pack(t)", "not enough memory"),
        ("R('setrange', 'new', 4e7, 'x')", "maximum allowed size"),
        ("R('setbit', 'new', 4e8, 1)", "out of range"),
        ("R('srandmember', 'set', -2e7)", "more than 64 MiB"),
        ("for i = 1, 99 do R('rpush', 'new', long) end", "OOM"),
        ("for i = 1, 40 do R('publish', 'news', long) end", "OOM"),
    ])
    func aLimitCannotBeCaught(code: String, words: String) {
        self.run(Self.transaction(["rpush jobs a b", "sadd set a"]))
        self.leaveRoom(3_000_000)
        let script = "R('lpop', 'jobs') R('publish', 'taken', 'a') pcall(function() \(code) end) return 1"
        self.expectRefusal(of: Self.script(script), saying: words)
    }

    @Test func errorsThatRedisHasUndoNothing() {
        let reply = self.run(Self.transaction(["set a 1", "lpop a", "setrange a 600000000 x", "incr a"]))
        #expect(reply.hasPrefix("*4\r\n+OK\r\n-WRONGTYPE") && reply.hasSuffix("(proto-max-bulk-len)\r\n:2\r\n"))
        #expect(self.run(Self.script("R('incr', 'a') R('lpop', 'a')")).hasPrefix("-WRONGTYPE"))
        #expect(self.run(Self.script("R('incr', 'a') error('no')")).hasPrefix("-ERR"))
        self.leaveRoom(0)
        #expect(self.run(Self.script("return redis.pcall('set', 'b', 1).err")).contains("\r\n" + Self.outOfMemory))
        #expect(self.machine.ask("get", "a") == "$1\r\n4\r\n")
    }

    // MARK: Memory

    @Test(arguments: [
        "'rpush', 'k', long", "'hset', 'k', i, long", "'sadd', 'k', long .. i", "'zadd', 'k', i, long .. i",
        "'xadd', 'k', '*', long .. i, 'v'", "'xgroup', 'createconsumer', 'x', 'g', long .. i",
        "'copy', 'l', i, 'replace'",
        "'xreadgroup', 'group', 'g', long .. i, 'streams', 'x', 0", "'rename', i, long .. i",
    ])
    func allGrowthCounts(call: String) {
        self.push(megabytes: 1, to: "l")
        self.run(Self.script("R('xgroup', 'create', 'x', 'g', 0, 'mkstream') for i = 1, 9 do R('set', i, i) end"))
        self.leaveRoom(2_000_000)
        self.expectRefusal(of: Self.script("for i = 1, 9 do R(\(call)) end"), saying: Self.outOfMemory)
    }

    @Test(arguments: [
        "sunionstore new s", "sinterstore new s", "sdiffstore new s", "zunionstore new 1 s", "zinterstore new 1 s",
        "zdiffstore new 1 s", "zrangestore new z 0 -1", "sort s alpha store new", "bitop not new text", "copy s new",
    ])
    func aSingleCommandIsChargedWhatItStores(line: String) {
        let fill = """
            R('setrange', 'text', 3e6, 'x')
            for i = 1, 99 do R('sadd', 's', i) end
            for i = 1, 3 do R('sadd', 's', long .. i) R('zadd', 'z', i, long .. i) end
            """
        self.run(Self.script(fill))
        self.leaveRoom(1_000_000)
        self.expectRefusal(of: Self.command(line), saying: "-" + Self.outOfMemory + "\r\n")
    }

    @Test func aFullCacheLetsScriptsTakeMoveAndFinishJobs() {
        self.push(megabytes: 20, to: "waiting")
        self.run(Self.script("R('lpush', 'waiting', long .. long)"))
        let take = "local job = R('lpop', 'waiting') R('rpush', 'active', job) return R('set', 'lock', 1)"
        self.leaveRoom(-2_000_000)
        #expect(self.run(Self.script(take)) == "+OK\r\n")
        // However full it is, a script may do what adds nothing in the end.
        self.cache.stateLimit = 0
        #expect(self.run(Self.script("return R('rpush', 'active', R('lpop', 'waiting'))")) == ":2\r\n")
        #expect(self.run(Self.script("R('lpop', 'active') return R('incr', 'done')")) == ":1\r\n")
        #expect(self.run(Self.transaction(["expire waiting 99", "flushall"])) == "*2\r\n:1\r\n+OK\r\n")
    }

    @Test func aWorkerOfAFullCacheMayBeginWithAWriteThatAdds() {
        self.push(megabytes: 20, to: "waiting")
        self.leaveRoom(-1000)
        let heartbeat = "R('zadd', 'workers', 1, 'w') "
        self.expectRefusal(of: Self.script(heartbeat + "R('rpush', 'waiting', 1)"), saying: Self.outOfMemory)
        self.expectRefusal(of: Self.script("R('rpush', 'waiting', 1)"), saying: Self.outOfMemory)
        #expect(self.run(Self.script("R('rpoplpush', 'waiting', 'active') return R('set', 'lock', 1)")) == "+OK\r\n")
        #expect(self.run(Self.script(heartbeat + "return R('rpush', 'active', R('lpop', 'waiting'))")) == ":2\r\n")
    }

    @Test func workersHaveRoomThatProducersCannotUseUp() {
        self.push(megabytes: 20, to: "waiting")
        self.run(Self.script("R('xadd', 's', '*', 'a', 1) R('xgroup', 'create', 's', 'g', 0)"))
        self.run(Self.command("zadd window 0 old"))
        let take = Self.script("R('rpush', 'active', R('lpop', 'waiting')) return R('sadd', 'locks', R('incr', 'n'))")
        let read = Self.script("R('xreadgroup', 'group', 'g', 'c', 'streams', 's', '>') return R('set', 'lock', 1)")
        self.cache.stateLimit = 16_000_000
        let produce = "R('zremrangebyscore', 'window', 0, 1) R('rpush', 'waiting', long:sub(1, 999))"
        self.expectRefusal(of: Self.script(produce), saying: Self.outOfMemory)
        #expect([self.run(take), self.run(read)] == [":1\r\n", "+OK\r\n"])
        self.cache.stateLimit = 13_000_000
        self.expectRefusal(of: take, saying: Self.outOfMemory)
    }

    @Test func manyMessagesPassWhereThereIsRoom() {
        self.leaveRoom(50_000_000)
        #expect(self.cache.run(Self.script("for i = 1, 40 do R('publish', 'news', long) end")).notices.count == 40)
    }

    @Test func aTransactionMayChangeAllOfASmallCache() {
        self.run(Self.script("for i = 1, 30 do R('set', i, long) end"))
        self.leaveRoom(2_000_000)
        #expect(self.run(Self.transaction((1...30).map { "rename \($0) new\($0)" })).hasPrefix("*30\r\n+OK"))
    }

    @Test func smallScriptsCannotFillACacheWithoutEnd() {
        self.push(megabytes: 2, to: "waiting")
        self.cache.stateLimit = 0
        self.expectRefusal(of: Self.script("R('del', 'none') R('rpush', 'waiting', 1)"), saying: Self.outOfMemory)
    }

    @Test func whatIsKeptForUndoingHasALimit() {
        self.machine.limits.keptBytes = 0
        self.run(Self.script("for i = 1, 8 do R('set', i, long) end"))
        self.leaveRoom(1_100_000)
        #expect(self.run(Self.script("for i = 1, 5 do R('set', i, long) end")) == "_\r\n")
        self.expectRefusal(of: Self.script("for i = 1, 8 do R('set', i, long) end"), saying: Self.outOfMemory)
    }

    /// The memory in use at each pause of the command, less that before it.
    private func peakMemory(of command: [UInt8]) -> Int {
        let before = self.machine.usedMemory
        var peak = before
        self.cache.run(command) { _ in
            peak = max(peak, self.machine.usedMemory)
            return 1
        }
        return peak - before
    }

    @Test func aChangeCopiesNeitherItsCollectionNorItsString() {
        self.run(Self.script("R('set', 's', long) for i = 1, 2000 do R('rpush', 'l', long:sub(1, 500)) end"))
        self.run(Self.command("append s x"))
        #expect(self.peakMemory(of: Self.transaction(["lset l 999 new", "rpop l", "setbit s 0 1"])) < 5000)
    }

    @Test func whatATransactionMakesAndDeletesIsFreedAtOnce() {
        self.run(Self.script("for i = 1, 1000 do R('rpush', 'l', long:sub(1, 1000)) end"))
        let copies = Array(repeating: ["copy l m", "del m"], count: 10).flatMap { $0 }
        #expect(self.peakMemory(of: Self.transaction(copies)) < 1_200_000)
    }

    /// Each of these passes the point at which its log stops recording every change.
    @Test(arguments: [
        "for i = 1, 20 do R('setrange', 's', i, ('%d'):format(i) .. long:sub(99)) end R('append', 's', 'y')",
        "for i = 1, 34000 do R('lset', 'l', i % 100, long:sub(1, 600 + i % 7)) end",
        "local t = {} for i = 1, 2000 do t[i] = i end R('set', 'stays', 1) "
            + "for i = 1, 70 do R('mset', unpack(t)) R('del', unpack(t)) end",
    ])
    func aLongRunOfChangesIsUndone(code: String) {
        self.machine.tracksChanges = false
        self.run(Self.script("R('setrange', 's', 0, long) for i = 1, 100 do R('rpush', 'l', long:sub(1, 600)) end"))
        let used = self.machine.slabs.used
        self.expectRefusal(of: Self.script(code + " R('setrange', 'new', 4e7, 'x')"), saying: "maximum allowed size")
        #expect(self.machine.slabs.used == used)
    }

    // MARK: Version 9

    @Test(arguments: 0..<2) func anEntryOfVersion9LeavesOutALongReply(collector: Int) {
        self.cache.version = Feature.meteredScripts.version
        self.push(megabytes: 17, to: "events")
        #expect(self.run(Self.collectors[collector]).contains("-ERR done; its reply is left out\r\n"))
        #expect(self.machine.ask("exists", "events") == ":0\r\n")
    }

    @Test func anEntryOfVersion9KeepsWhatItsScriptWrote() {
        self.cache.version = Feature.meteredScripts.version
        self.leaveRoom(2_000_000)
        let ended = self.run(Self.script("R('incr', 'n') " + Self.endlessWork))
        #expect(ended == "-ERR the script was ended: it did more than one may; what it wrote stays\r\n")
        let caught = "R('incr', 'n') return {pcall(function() local t = {} for i = 1, 70 do t[i] = long .. i end end)}"
        #expect(self.run(Self.script(caught)) == "*2\r\n_\r\n$17\r\nnot enough memory\r\n")
        #expect(self.run(Self.script("R('incr', 'n') for i = 1, 9 do R('set', i, long) end")).hasPrefix("-OOM"))
        #expect(self.machine.ask("get", "n") == "$1\r\n3\r\n" && self.machine.ask("dbsize") == ":4\r\n")
    }

    @Test func anEntryOfVersion9CountsNoElements() {
        self.cache.version = Feature.meteredScripts.version
        self.leaveRoom(2_000_000)
        self.push(megabytes: 9, to: "l")
        #expect(self.run(Self.command("sort l alpha store m")) == ":9\r\n")
        #expect(self.machine.countedBytes(inEntryOf: Feature.meteredScripts.version) < 1000)
        #expect(self.machine.countedBytes(inEntryOf: Feature.undoneTransactions.version) > 18_000_000)
    }
}
