import Replication
import Testing

@testable import Cache

/// A cache, and the entries of its log. Times are milliseconds since `start`, by the cache's clock.
private final class ClockedCache {
    static let start: UInt64 = 1_800_000_000_000
    static let hour: UInt64 = 3_600_000

    private(set) var machine = CacheMachine.small()
    private let version: UInt16

    init(version: UInt16 = 10) {
        self.version = version
        self.move(to: 0)
    }

    private static func wall(_ time: UInt64) -> WallTime { WallTime(nanoseconds: .milliseconds(Self.start + time)) }

    var now: UInt64 { self.machine.nowAsDate - Self.start }

    /// An entry without commands.
    func move(to time: UInt64) {
        let entryTime = max(self.machine.time, self.machine.clock.correction.entryTime(at: Self.wall(time)))
        var call = Call(index: self.machine.appliedIndex + 1, time: entryTime)
        self.machine.advance(&call)
    }

    func jump(to time: UInt64) {
        let entryTime = max(self.machine.time, self.machine.clock.correction.entryTime(at: Self.wall(time)))
        var call = Call(index: self.machine.appliedIndex + 1, time: entryTime)
        self.machine.noteJump(self.machine.time..<entryTime, &call)
        self.machine.advance(&call)
    }

    func setBack(to time: UInt64) {
        var call = Call(index: self.machine.appliedIndex + 1, time: self.machine.time)
        self.machine.setClockBack(to: Self.wall(time), &call)
        self.machine.advance(&call)
    }

    func send(_ words: [[UInt8]]) -> [UInt8] {
        let spec = words[0].withUnsafeBytes { CommandTable.spec(named: $0)! }
        var call = Call(index: self.machine.appliedIndex + 1, time: self.machine.time)
        call.version = self.version
        _ = CommandCoding.encode(spec.id, Array(words.dropFirst())).withUnsafeBytes { self.machine.apply($0, &call) }
        return call.reply
    }

    /// A word such as `@5` stands for that time as a date. The reply has spaces for the ends of its lines.
    @discardableResult
    func run(_ line: String) -> String {
        let words = line.split(separator: " ").map { word in
            word.first == "@" ? "\(Self.start + UInt64(word.dropFirst())!)" : String(word)
        }
        let reply = String(decoding: self.send(words.map(bytes)), as: UTF8.self)
        return reply.split(separator: "\r\n").joined(separator: " ")
    }

    func dump(_ key: String) -> [UInt8] {
        Array(self.send([bytes("dump"), bytes(key)]).drop { $0 != 0x0a }.dropFirst().dropLast(2))
    }

    func restart() throws {
        let restored = CacheMachine.small()
        try self.machine.wholeCheckpoint().withUnsafeBytes { try restored.restore($0, isLast: true) }
        self.machine = restored
    }

    func export() throws -> [UInt8] {
        var writer = RedisFileWriter()
        return try self.machine.wholeCheckpoint().withUnsafeBytes { try writer.take($0) } + writer.end()
    }
}

@Suite struct CorrectedClockTests {
    private static let start = ClockedCache.start
    private static let hour = ClockedCache.hour

    /// Its clock has jumped ahead by two hours.
    private static func jumped() -> ClockedCache {
        let cache = ClockedCache()
        cache.run("set first 1")
        cache.jump(to: 2 * Self.hour)
        return cache
    }

    @Test(arguments: [false, true]) func datesKeepTheirTimeAndLifetimesTheirRemainder(restarts: Bool) throws {
        let cache = Self.jumped()
        let date = 3 * Self.hour
        for line in ["set a 1 pxat @\(date)", "set b 1", "pexpireat b @\(date)", "set c 1", "getex c pxat @\(date)"] {
            cache.run(line)
        }
        for line in ["set x 1 px 5000", "set y 1", "pexpire y 5000", "psetex z 5000 1"] { cache.run(line) }
        for line in ["copy a d", "rename b e", "set c 2 keepttl", "copy x u", "rename y v", "set z 2 keepttl"] {
            cache.run(line)
        }
        _ = cache.send(["restore", "f", "\(Self.start + date)"].map(bytes) + [cache.dump("a"), bytes("absttl")])
        _ = cache.send(["restore", "w", "5000"].map(bytes) + [cache.dump("a")])
        if restarts { try cache.restart() }
        cache.setBack(to: 1000)
        if restarts { try cache.restart() }
        for key in ["a", "c", "d", "e", "f"] {
            #expect(cache.run("pexpiretime \(key)") == ":\(Self.start + date)", "\(key)")
            #expect(cache.run("pttl \(key)") == ":\(date - 1000)", "\(key)")
        }
        for key in ["u", "v", "w", "x", "z"] {
            #expect(cache.run("pexpiretime \(key)") == ":\(Self.start + 6000)", "\(key)")
            #expect(cache.run("pttl \(key)") == ":5000", "\(key)")
        }
        #expect(cache.run("pexpireat x @5999 gt") == ":0" && cache.run("pexpire a \(date) lt") == ":0")
        cache.move(to: 8000)
        #expect(cache.machine.count == 6)
        cache.move(to: date)
        #expect(cache.run("exists a c d e f") == ":5")
        cache.move(to: date + 2000)
        #expect(cache.machine.count == 1 && cache.machine.nextExpiry == nil)
    }

    @Test(arguments: [false, true]) func soDoFields(restarts: Bool) throws {
        let cache = Self.jumped()
        let date = 2 * Self.hour + 1000
        cache.run("hset h a 1 x 2")
        cache.run("hpexpireat h @\(date) fields 1 a")
        cache.run("hpexpire h 5000 fields 1 x")
        cache.run("copy h g")
        cache.setBack(to: 1000)
        if restarts { try cache.restart() }
        _ = cache.send(["restore", "r", "0"].map(bytes) + [cache.dump("h")])
        for key in ["h", "g", "r"] {
            #expect(cache.run("hpexpiretime \(key) fields 2 a x") == "*2 :\(Self.start + date) :\(Self.start + 6000)")
        }
        cache.move(to: 6001)
        #expect(cache.run("hgetall h") == "%1 $1 a $1 1" && cache.run("hlen g") == ":1")
        cache.move(to: date)
        #expect(cache.run("exists h g r") == ":3")
        cache.move(to: date + 2000)
        #expect(cache.machine.count == 1)
    }

    /// They have ended within the second of the correction, so they were not freed yet.
    @Test func nothingThatHasExpiredComesBack() {
        let cache = Self.jumped()
        let date = 2 * Self.hour + 1
        for key in 0..<100 { cache.run("set k\(key) 1 pxat @\(date)") }
        cache.run("set later 1 pxat @\(date + 2)")
        cache.run("hset h a 1 b 2")
        cache.run("hpexpireat h @\(date) fields 1 a")
        cache.move(to: date + 1)
        #expect(cache.machine.count == 103 && cache.run("exists k0") == ":0")
        cache.setBack(to: 1000)
        #expect(cache.now == 1000 && cache.machine.count == 3)
        #expect(cache.run("hgetall h") == "%1 $1 b $1 2" && cache.run("exists later") == ":1")
        cache.move(to: date + 2000)
        #expect(cache.machine.count == 2)
    }

    @Test func itNeverGoesToBeforeTheJump() {
        let cache = ClockedCache()
        cache.run("set first 1")
        cache.move(to: 10_000)
        cache.setBack(to: 5000)
        #expect(cache.now == 10_000)
        cache.jump(to: Self.hour)
        cache.setBack(to: 9999)
        #expect(cache.now == Self.hour)
        cache.setBack(to: 20_000)
        #expect(cache.now == 20_000)
        cache.setBack(to: 9999)
        #expect(cache.now == 20_000)
    }

    @Test func twoJumpsAreUndoneTogether() {
        let cache = Self.jumped()
        cache.jump(to: 3 * Self.hour)
        cache.setBack(to: 1000)
        #expect(cache.now == 1000)
    }

    @Test func aStepBackIsRememberedForAnHourOrUntilTheCorrection() throws {
        let cache = Self.jumped()
        var call = Call(index: cache.machine.appliedIndex + 1, time: cache.machine.time)
        cache.machine.noteStepBack(&call)
        cache.machine.advance(&call)
        try cache.restart()
        let later = WallTime(nanoseconds: call.time.nanoseconds + .milliseconds(Self.hour))
        #expect(cache.machine.clock.hasRecentStepBack(at: call.time))
        #expect(!cache.machine.clock.hasRecentStepBack(at: later))
        cache.setBack(to: 1000)
        #expect(!cache.machine.clock.hasRecentStepBack(at: call.time))
    }

    @Test func aCacheThatWasNeverWrittenRemembersItsJump() throws {
        let cache = ClockedCache()
        cache.jump(to: Self.hour)
        try cache.restart()
        cache.setBack(to: 1000)
        #expect(cache.now == 1000)
    }

    @Test func streamsGoOn() {
        let cache = Self.jumped()
        let ahead = Self.start + 2 * Self.hour
        cache.run("xadd s * a 1")
        cache.run("xgroup create s g 0")
        cache.run("xreadgroup group g c streams s >")
        cache.setBack(to: 1000)
        cache.move(to: 1500)
        #expect(cache.run("xadd s * a 2") == "$15 \(ahead)-1")
        #expect(cache.run("xadd t * a 1") == "$15 \(Self.start + 1500)-0")
        _ = cache.send(["restore", "r", "0"].map(bytes) + [cache.dump("s")])
        for key in ["s", "r"] { #expect(cache.run("xpending \(key) g - + 1").hasSuffix(":500 :1")) }
        #expect(cache.run("xinfo stream s full").contains("seen-time :\(Self.start + 1000) "))
        cache.run("xclaim s g c 0 \(ahead)-0 time @1400 justid")
        #expect(cache.run("xpending s g - + 1").hasSuffix(":100 :1"))
    }

    @Test func anExportHasDates() throws {
        let corrected = Self.jumped()
        corrected.run("set a 1 pxat @\(3 * Self.hour)")
        corrected.run("set x 1 px 5000")
        corrected.setBack(to: 1000)
        let file = try corrected.export()
        for date in [3 * Self.hour, 6000] {
            #expect(file.contains([RedisFileWriter.Mark.expiry] + (Self.start + date).littleEndianBytes))
        }
    }

    @Test func entriesOfVersion9LeaveNoTrace() throws {
        let cache = ClockedCache(version: 9)
        cache.move(to: 2 * Self.hour)
        cache.run("set a 1 pxat @\(3 * Self.hour)")
        cache.setBack(to: 1000)
        #expect(cache.now == 2 * Self.hour)
        let checkpoint = cache.machine.wholeCheckpoint()
        #expect(checkpoint[32..<36].allSatisfy { $0 == 0 })
        #expect(checkpoint.contains((Self.start + 3 * Self.hour).littleEndianBytes))
    }

    /// Two replicas that differ in their indexes of expiries, as one starts from a checkpoint now and then.
    @Test(arguments: 1...10 as ClosedRange<UInt64>) func replicasAgreeAndFreeEverything(seed: UInt64) throws {
        var random = Random(seed: seed)
        let caches = [ClockedCache(), ClockedCache()]
        for _ in 0..<300 {
            let now = caches[0].now
            let key = random.below(12)
            let lifetime = 1 + random.below(20_000)
            let field = "fields 1 f\(random.below(4)) v"
            let lines = [
                "set k\(key) v px \(lifetime)", "set k\(key) v pxat @\(now + lifetime)",
                "hsetex h\(key) px \(lifetime) \(field)", "hsetex h\(key) pxat @\(now + lifetime) \(field)",
            ]
            let line = lines[Int(random.below(4))]
            let step = random.below(random.chance(1, in: 10) ? 10_000 : 300)
            let back = random.chance(1, in: 10) ? min(now, random.below(8000)) : 0
            for cache in caches {
                cache.run(line)
                cache.jump(to: now + step)
                let alive = cache.run("keys *")
                cache.setBack(to: cache.now - back)
                try #require(cache.run("keys *") == alive, "seed \(seed)")
            }
            try #require(caches[0].machine.wholeCheckpoint() == caches[1].machine.wholeCheckpoint(), "seed \(seed)")
            if random.chance(1, in: 10) { try caches[1].restart() }
        }
        #expect(caches[0].machine.clock.undoneMilliseconds > 0)
        while let next = caches[0].machine.nextExpiry {
            var call = Call(index: caches[0].machine.appliedIndex + 1, time: next)
            caches[0].machine.advance(&call)
        }
        #expect(caches[0].machine.count == 0)
    }

    @Test func theEntriesTimeMeetsTheClockAgain() {
        func wall(_ seconds: UInt64) -> WallTime { WallTime(nanoseconds: .seconds(seconds)) }
        let correction = CorrectedClock.Correction(entryTime: wall(1100), time: wall(1000))
        #expect(correction.entryTime(at: wall(1500)) == wall(1550) && correction.time(at: wall(1550)) == wall(1500))
        #expect(correction.entryTime(at: wall(2000)) == wall(2000) && correction.time(at: wall(3000)) == wall(3000))
        let last = WallTime(nanoseconds: .max)
        #expect(correction.entryTime(at: last) == last && correction.time(at: last) == last)
    }
}
