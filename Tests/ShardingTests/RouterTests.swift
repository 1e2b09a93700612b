import Cache
import NodeCore
import Replication
import Sharding
import Testing

struct RouterTests {
    let cache = ShardedCache()

    @Test func repliesWaitForASlowerShard() throws {
        for line in ["incrby a 1", "incrby b 2", "rename a b", "mget a x b", "incrby c 3"] { try self.cache.send(line) }
        self.cache.run(1, 0)
        #expect(self.cache.answers == [] && self.cache.router.heldBytes(of: 7) > 0)
        self.cache.run(2)
        #expect(self.cache.answers.map { $0.prefix(10) } == [":1", ":2", "-CROSSSLOT", "*3 $1 1 _ ", ":3"])
        #expect(self.cache.router.heldBytes(of: 7) == 0)
    }

    @Test func commandsForManyKeysAreDivided() throws {
        #expect(try self.cache.ask("mset a 1 b 22 c 333 a 4") == "+OK")
        #expect(self.cache.machines.map(\.count) == [1, 1, 1])
        #expect(try self.cache.ask("mget c a x b a") == "*5 $3 333 $1 4 _ $2 22 $1 4")
        #expect(try self.cache.ask("exists a b x a") == ":3")
        #expect(try self.cache.ask("mset a 1 b").hasPrefix("-ERR wrong number"))
        #expect(try self.cache.ask("del a b x") == ":2")
        #expect(try ["keys *", "randomkey", "dbsize"].map(self.cache.ask) == ["*1 $1 c", "$1 c", ":1"])
        #expect(try ["flushall", "randomkey", "dbsize"].map(self.cache.ask) == ["+OK", "_", ":0"])
    }

    /// `b` and `f` are in one shard.
    @Test(arguments: [
        "rename b f", "msetnx b 1 f 2", "blpop b f 0", "watch b f", "eval return 2 b f", "zunionstore b 1 f",
        "sort b store f",
        "sort b by w*", "xread streams b f 0 0", "bitop or b f", "georadius b 0 0 1 m store f",
    ])
    func otherCommandsNeedOneSlot(_ line: String) throws {
        try self.cache.send(line)
        #expect(self.cache.answers.map { $0.prefix(10) } == ["-CROSSSLOT"] && self.cache.inboxes.allSatisfy(\.isEmpty))
    }

    @Test func aTransactionHasOneSlotWithItsWatchedKeys() throws {
        func exec(watching key: String, _ lines: String...) throws -> String {
            let watch: [[UInt8]] = [[1, 0, 0, 0], [UInt8](repeating: 0, count: 8) + key.utf8]
            return try self.cache.ask(
                (.write, CommandCoding.encode(.exec, watch + lines.map { ShardedCache.encode($0).command })))
        }
        #expect(try exec(watching: "b", "incr a").hasPrefix("-CROSSSLOT"))
        #expect(try exec(watching: "a", "incr a", "incr b").hasPrefix("-CROSSSLOT"))
        #expect(try exec(watching: "a", "incr a", "flushall").hasPrefix("-CROSSSLOT a transaction"))
        #expect(try exec(watching: "a", "incr a", "incr {a}2") == "*2 :1 :1")
    }

    @Test func aScriptKeepsToItsSlot() throws {
        #expect(try self.cache.ask("eval return(redis.call('incr','{b}2')) 1 b") == ":1")
        for call in ["('incr','f') 1 b", "('incr','b') 0", "('flushall') 1 b"] {
            #expect(try self.cache.ask("eval redis.call" + call).hasPrefix("-CROSSSLOT"))
        }
        #expect(try self.cache.ask("dbsize") == ":1")
    }

    @Test func aScriptExistsIfEveryShardHasIt() throws {
        let name = try self.cache.ask("script load return(5)").suffix(40)
        #expect(try ["evalsha \(name) 1 a", "script exists x \(name)"].map(self.cache.ask) == [":5", "*2 :0 :1"])
        _ = self.cache.apply(ShardedCache.encode("script flush").command, at: 1)
        #expect(try self.cache.ask("script exists \(name)") == "*1 :0")
    }

    @Test func aLoadedScriptOutlastsThoseOfEvalInEveryShard() throws {
        _ = try self.cache.ask("eval return(0) 1 a")
        let name = try self.cache.ask("script load return(0)").suffix(40)
        for number in 1...600 { _ = try self.cache.ask("eval return(\(number)) 1 a") }
        #expect(self.cache.machines.map(\.scriptCount) == [1, 1, 501])
        #expect(try self.cache.ask("script exists \(name)") == "*1 :1")
    }

    @Test func aShardRefusesOtherSlots() {
        #expect(self.cache.apply(ShardedCache.encode("mset b 1 c 2").command, at: 0).starts(with: "-NOTHERE".utf8))
        #expect(self.cache.machines[0].count == 0)
    }

    @Test(arguments: [[0, 1, 2], [0, 2], [1], []])
    func scanShowsEachListedKeyOnce(listed: [Int]) throws {
        let keys = (0..<90).map { "key\($0)" }
        for key in keys { _ = try self.cache.ask("set \(key) 1") }
        self.cache.listed = listed
        var (cursor, found) = ("0", [String]())
        repeat {
            let words = try self.cache.ask("scan \(cursor) count 3").split(separator: " ").map(String.init)
            cursor = words[2]
            found += words.filter { $0.hasPrefix("key") }
        } while cursor != "0"
        #expect(
            found.sorted()
                == keys.filter { listed.contains(self.cache.map.position(of: HashSlot.of($0.utf8))) }.sorted())
        #expect(try ["scan x", "scan \(UInt64.max)"].map(self.cache.ask) == ["-ERR invalid cursor", "*2 $1 0 *0"])
    }

    @Test func theQuotaIsDividedBySlots() throws {
        #expect(try self.cache.ask("setting maxmemory 1000000") == "+OK")
        #expect(self.cache.machines.map(\.memoryUse.quota) == [333_312, 333_313, 333_375])
        #expect(self.cache.machines[0].value(of: .quota) == Array("1000000".utf8))
    }

    @Test func aWriteThatSomeShardsTookIsUnknown() throws {
        try self.cache.send("mset a 1 b 2")
        self.cache.end(at: 2, .notWritten)
        self.cache.run(0)
        try self.cache.send("mset a 1 b 2")
        for shard in [0, 2] { self.cache.end(at: shard, .notWritten) }
        #expect(self.cache.answers.map { $0.prefix(10) } == ["-UNKNOWN o", "notWritten"])

        self.cache.admissions[1] = .failure(.outOfMemory)
        #expect(try self.cache.ask("mset b 1 c 2").hasPrefix("-UNKNOWN only some shards have applied it: OOM"))
        #expect(throws: Refusal.outOfMemory) { try self.cache.send("mset c 1 a 2") }
        #expect(try self.cache.ask("exists a") == ":0")
    }

    @Test func aQueuedRequestIsAdmittedOnceOrTakenBack() throws {
        self.cache.admissions = [0: .success(.queued), 1: .success(.queued)]
        #expect(try self.cache.send("del a b c") == .queued)
        #expect(!self.cache.router.withdraw(7) { _ in true })
        for shard in [0, 1] { self.cache.end(at: shard, .admitted) }
        self.cache.run(0, 1, 2)
        try self.cache.send("incr b")
        self.cache.end(at: 0, .refused(.busy))
        try self.cache.send("incr b")
        #expect(self.cache.router.withdraw(7) { $0 == self.cache.inboxes[0].removeFirst().client })
        #expect(try self.cache.ask("incr a") == ":1")
        #expect(self.cache.answers.map { $0.prefix(7) } == ["admitte", ":0", "refused"])
    }

    @Test func waitCountsTheWrittenShardWithFewestCopies() throws {
        _ = try self.cache.ask("mset c 1 a 1")
        try self.cache.send((.wait, NodeCore.waitRequest(replicas: 2, timeoutMilliseconds: 1)))
        self.cache.end(at: 1, .copies(2))
        self.cache.end(at: 2, .copies(1))
        #expect(self.cache.answers == ["copies(1)"])
    }
}
