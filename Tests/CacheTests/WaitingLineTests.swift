import Cache
import Replication
import Testing

/// A cache whose commands carry claims. A worker's number divided by 100 is its node.
private final class Lines {
    let cache = CacheMachine.small()
    var milliseconds: UInt64 = 1_000_000
    var version = Feature.waitingLines.version
    var limit = Int.max
    private(set) var notices: [LineNotice] = []
    private var index: LogIndex = 0
    private var places: [UInt64: UInt64] = [:]

    init() { self.cache.notifies = true }

    static func command(_ text: String) -> [UInt8] {
        let words = text.split(separator: " ").map { Array($0.utf8) }
        let id = words[0].withUnsafeBytes { CommandTable.spec(named: $0)!.id }
        return CommandCoding.encode(id, Array(words.dropFirst()))
    }

    @discardableResult
    func apply(_ command: [UInt8]) -> [UInt8] {
        self.index += 1
        var call = Call(index: self.index, time: WallTime(nanoseconds: self.milliseconds * 1_000_000))
        call.version = self.version
        call.stateLimit = self.limit
        _ = command.withUnsafeBytes { self.cache.apply($0, &call) }
        self.cache.advance(&call)
        self.notices = call.notices.compactMap { bytes in
            if case .line(let notice)? = bytes.withUnsafeBytes({ Notice($0) }) { notice } else { nil }
        }
        return call.reply
    }

    func restart(node: UInt32) {
        var call = Call(index: self.index + 1, time: WallTime(nanoseconds: self.milliseconds * 1_000_000))
        self.cache.began(2, of: NodeID(node), after: 1, &call)
    }

    func write(_ text: String) { self.apply(Self.command(text)) }

    func claim(of worker: UInt64, milliseconds: UInt32, demand: UInt32 = 1) -> WaitingClaim {
        let listener = Listener(node: UInt32(worker / 100), run: 1)
        let ticket = WaitingTicket(place: self.places[worker] ?? 0, listener: listener, client: worker)
        return WaitingClaim(ticket: ticket, milliseconds: milliseconds, demand: demand)
    }

    /// The strings of the reply; or "waits", or "held" if an element was kept from the worker.
    @discardableResult
    func ask(_ worker: UInt64, _ text: String = "BLPOP jobs 0", milliseconds: UInt32 = .max) -> String {
        let command = Self.command(text)
        let demand = command.withUnsafeBytes { BlockingCommand($0)!.demand! }
        let reply = self.apply(command + self.claim(of: worker, milliseconds: milliseconds, demand: demand).encoded)
        let standing = reply.withUnsafeBytes { StandingReply($0) }
        self.places[worker] = standing?.place
        if let standing { return standing.heldKeys.isEmpty ? "waits" : "held" }
        let lines = String(decoding: reply, as: UTF8.self).split(separator: "\r\n")
        return lines.filter { !"*$".contains($0.first!) }.joined(separator: " ")
    }

    /// The workers that the last command has called.
    var called: [UInt64] {
        self.notices.compactMap { if case .called(let ticket, _) = $0 { ticket.client } else { nil } }
    }
}

@Suite struct WaitingLineTests {
    private let lines = Lines()

    @Test(arguments: [
        ("BLPOP k 0", "RPUSH k x"), ("BRPOP j k 0", "RPUSH k x"), ("BLMOVE k to LEFT LEFT 0", "RPUSH k x"),
        ("BRPOPLPUSH k to 0", "RPUSH k x"), ("BLMPOP 0 2 j k LEFT COUNT 5", "RPUSH k x"),
        ("BZPOPMIN k 0", "ZADD k 1 x"), ("BZPOPMAX j k 0", "ZADD k 1 x"), ("BZMPOP 0 1 k MIN", "ZADD k 1 x"),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s * f x"),
    ])
    func theFirstToComeIsServed(pop: String, push: String) {
        self.lines.write("XGROUP CREATE s g $ MKSTREAM")
        #expect([self.lines.ask(300, pop), self.lines.ask(100, pop)] == ["waits", "waits"])
        self.lines.write(push)
        #expect(self.lines.ask(100, pop) == "held" && self.lines.called == [300])
        #expect(self.lines.ask(101, pop) == "held")
        #expect(self.lines.ask(300, pop).contains("x"))
        self.lines.write(push)
        #expect(self.lines.ask(101, pop) == "held" && self.lines.called == [100])
    }

    @Test func theClientsOfAnEarlierRunHoldNobodyUp() {
        for worker in [100, 101, 200, 300] as [UInt64] { self.lines.ask(worker) }
        self.lines.restart(node: 1)
        self.lines.write("RPUSH jobs x")
        #expect(self.lines.ask(300) == "held" && self.lines.called == [200])
        #expect(self.lines.ask(200) == "jobs x")
    }

    @Test func aBacklogHoldsNobodyUp() {
        for worker in 100..<400 as Range<UInt64> { self.lines.ask(worker) }
        self.lines.write("RPUSH jobs" + String(repeating: " x", count: 301))
        #expect(self.lines.ask(500) == "jobs x" && self.lines.called == Array(100..<228))
        #expect(self.lines.ask(501) == "held")
        #expect(self.lines.ask(399) == "jobs x")
    }

    @Test func aLargeCountLeavesEnoughForThoseBefore() {
        self.lines.ask(100)
        self.lines.write("RPUSH jobs 1 2 3")
        #expect(self.lines.ask(200, "BLMPOP 0 1 jobs LEFT COUNT 3") == "held")
        #expect(self.lines.ask(100) == "jobs 1" && self.lines.called == [200])
        #expect(self.lines.ask(200, "BLMPOP 0 1 jobs LEFT COUNT 3") == "jobs 2 3")
    }

    @Test(arguments: [
        ("BLPOP high 0", "BLPOP high low 0", "RPUSH", ""),
        ("BZPOPMIN high 0", "BZMPOP 0 2 high low MAX COUNT 2", "ZADD", "1"),
        (
            "XREADGROUP GROUP g c BLOCK 0 STREAMS high >", "XREADGROUP GROUP g d BLOCK 0 STREAMS high low > >", "XADD",
            "* f"
        ),
    ])
    func aKeyThatIsHeldIsSkipped(first: String, second: String, verb: String, words: String) {
        if verb == "XADD" { for key in ["high", "low"] { self.lines.write("XGROUP CREATE \(key) g $ MKSTREAM") } }
        self.lines.ask(100, first)
        for key in ["high", "low"] { self.lines.write("\(verb) \(key) \(words) x") }
        let reply = self.lines.ask(200, second)
        #expect(reply.contains("low") && !reply.contains("high"), "\(reply)")
        #expect(self.lines.ask(100, first).contains("high"))
    }

    @Test func aKeyOfAnotherTypeIsAnErrorOnlyAtFirst() {
        self.lines.ask(100, "BLPOP a b 0")
        self.lines.write("SET a text")
        self.lines.write("RPUSH b x")
        #expect(self.lines.ask(200, "BLPOP a b 0").hasPrefix("-WRONGTYPE"))
        #expect(self.lines.ask(100, "BLPOP a b 0") == "b x")
    }

    @Test func aSilentNodeCostsOneTurnAndKeepsItsPlaces() {
        for worker in [100, 101, 102, 200, 300] as [UInt64] { self.lines.ask(worker) }
        self.lines.write("RPUSH jobs x")
        #expect(self.lines.ask(200) == "held")
        self.lines.milliseconds += WaitingLine.turnMilliseconds - 1
        #expect(self.lines.ask(200) == "held")
        self.lines.milliseconds += 1
        #expect(self.lines.ask(300) == "held" && self.lines.called == [200])
        #expect(self.lines.ask(200) == "jobs x")
        #expect(self.lines.ask(101) == "waits")
        self.lines.write("RPUSH jobs y")
        #expect(self.lines.ask(300) == "held" && self.lines.called == [101])
    }

    @Test func whoLeavesOrTimesOutHoldsNobodyUp() {
        self.lines.ask(100, milliseconds: 50)
        self.lines.ask(101)
        self.lines.ask(200)
        self.lines.milliseconds += 50
        self.lines.write("RPUSH jobs x")
        #expect(self.lines.ask(200) == "held" && self.lines.called == [101])
        let keys = Lines.command("BLPOP jobs 0").withUnsafeBytes { BlockingCommand($0)!.keys }
        self.lines.apply(CommandCoding.stand(self.lines.claim(of: 101, milliseconds: 0), for: .list, at: keys))
        #expect(self.lines.called == [200])
    }

    @Test func pollsLeaveNothingBehind() {
        self.lines.ask(100, milliseconds: 60_000)
        let before = self.lines.cache.usedMemory
        for worker in 200..<700 as Range<UInt64> {
            self.lines.milliseconds += 100
            self.lines.ask(worker, milliseconds: 100)
        }
        #expect(self.lines.cache.usedMemory < before + 500)
        self.lines.milliseconds += 30_000
        self.lines.write("DEL other")
        #expect(self.lines.cache.contentBytes == 0 && self.lines.cache.nextExpiry == nil)
    }

    @Test func aFullCacheHandsOutItsJobsInOrder() {
        self.lines.limit = 0
        #expect([self.lines.ask(100), self.lines.ask(200)] == ["waits", "waits"])
        self.lines.limit = .max
        self.lines.write("RPUSH jobs x")
        self.lines.limit = 0
        #expect([self.lines.ask(200), self.lines.ask(100)] == ["held", "jobs x"])
        #expect(Lines.command("BLPOP jobs 0").withUnsafeBytes(self.lines.cache.growth) == 0)
    }

    @Test func clientsSeeNoLineAndAFlushKeepsIt() throws {
        func exported() throws -> Int {
            var writer = RedisFileWriter()
            return try self.lines.cache.wholeCheckpoint().withUnsafeBytes { try writer.take($0) }.count
                + writer.end().count
        }
        self.lines.write("FLUSHALL")
        let empty = try exported()
        self.lines.ask(100)
        self.lines.write("FLUSHALL")
        #expect(try exported() == empty)
        #expect(self.lines.cache.ask("DBSIZE") == ":0\r\n" && self.lines.cache.ask("PUBSUB", "CHANNELS") == "*0\r\n")
        #expect(self.lines.cache.listeners.isEmpty)
        self.lines.write("RPUSH jobs x")
        #expect(self.lines.ask(200) == "held")
    }

    @Test func entriesOfVersion9MakeNoLine() {
        let plain = Lines()
        for lines in [plain, self.lines] { lines.version = 9 }
        plain.write("BLPOP jobs 0")
        self.lines.ask(100)
        let keys = Lines.command("BLPOP jobs 0").withUnsafeBytes { BlockingCommand($0)!.keys }
        let stand = CommandCoding.stand(self.lines.claim(of: 100, milliseconds: 1000), for: .list, at: keys)
        #expect(self.lines.apply(stand) == plain.apply([0xff, 0xff, 0, 0, 0, 0, 0, 0]))
        #expect(self.lines.cache.wholeCheckpoint() == plain.cache.wholeCheckpoint())
    }

    @Test func aQuarantinedPopIsReplayedWithoutItsClaim() {
        self.lines.write("RPUSH jobs x")
        let pop = Lines.command("BLPOP jobs 0") + self.lines.claim(of: 100, milliseconds: 1000).encoded
        let replay = Replay([pop], after: 1, maxBytes: 1 << 20)
        #expect(bulks(self.lines.apply(replay.parts[0].transaction)) == [bytes("jobs"), bytes("x")])
    }
}
