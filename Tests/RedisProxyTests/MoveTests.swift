import Cache
import RedisProxy
import Replication
import Testing

/// What a client takes along to another node, and when it goes.
@Suite struct MoveTests {
    private static let shard = GroupID(rawValue: 9)
    private static let flush = ">2\r\n$10\r\ninvalidate\r\n_"
    private let script = ScriptedSession.connected()

    private static func line(_ text: String) -> [UInt8] { Array("+\(text)\r\n".utf8) }

    private static func messages(_ text: String?, through count: UInt64) -> ProxyFrame {
        .messages(text.map(Self.line) ?? [], through: MessagePosition(shard: Self.shard, count: count))
    }

    private func subscribe(_ request: String) {
        self.script.ask(request)
        self.script.push(Self.messages(nil, through: 4), .confirmations(Self.line("confirmed")))
    }

    // MARK: Subscribers

    @Test func aSubscriberIsResumedWithWhatWasConfirmed() {
        for request in ["SUBSCRIBE b a c", "PSUBSCRIBE p*", "SSUBSCRIBE s", "UNSUBSCRIBE c", "PUNSUBSCRIBE"] {
            self.subscribe(request)
        }
        _ = self.script.got()
        self.script.push(Self.messages("first", through: 5))
        self.script.ask("SUBSCRIBE late")

        self.script.loseLink()
        #expect(self.script.sent() == ["greeting", "space", "hold", "SUBSCRIBE a b", "SSUBSCRIBE s", "resume 9 5"])
        self.script.answer("+OK", ScriptedSession.space, "+OK")
        self.script.push(.confirmations(Self.line("hidden")), .confirmations(Self.line("hidden")))
        self.script.push(Self.messages("missed", through: 6))
        self.script.answer("+OK")
        #expect(self.script.sent() == ["SUBSCRIBE late"])
        #expect(self.script.got() == ["+first", "+missed"])
    }

    @Test func aSubscriberIsClosedWhenThreeNodesLackItsMessages() {
        self.subscribe("SUBSCRIBE a")
        for _ in 0..<3 {
            #expect(!self.script.isClosed)
            self.script.move()
            self.script.answer("+OK", "+confirmed", "-NOQUORUM missing")
            self.script.ask("PING")
            #expect(self.script.sent() == [])
        }
        #expect(self.script.isClosed)
    }

    @Test func aHistoryVouchesOnlyForWhatItHasWithoutAGap() {
        var history = MessageHistory()
        func add(_ number: UInt64, bytes: Int = 1) -> Bool {
            let isWhole = history.reach(MessagePosition(shard: Self.shard, count: number - 1))
            let message = MessageHistory.Message(.channel, channel: [], text: Array(repeating: 0, count: bytes))
            history.append(message, to: Self.shard, now: Instant(nanoseconds: 0))
            return isWhole
        }
        func numbers(after count: UInt64) -> [UInt64]? {
            history.messages(of: [Self.shard], after: [MessagePosition(shard: Self.shard, count: count)])?.map(
                \.1.count)
        }
        #expect([add(3), add(4)] == [false, true])
        #expect([1, 2, 4, 5].map(numbers) == [nil, [3, 4], [], nil])
        #expect([add(6), add(7)] == [false, true])
        #expect([4, 5].map(numbers) == [nil, [6, 7]])
        #expect([add(8, bytes: 5 << 20), add(9, bytes: 5 << 20)] == [true, true])
        #expect([7, 8].map(numbers) == [nil, [9]])
        #expect(history.messages(of: [Self.shard], after: []) == nil)
    }

    // MARK: Tracking

    @Test func aTrackingClientForgetsAllAtOnceAndIsTrackedAgain() {
        self.script.ask("HELLO 3", "CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "GET a")
        self.script.answer("%0", "+OK", "+OK")
        _ = self.script.got()
        self.script.loseLink()
        #expect(self.script.got() == [Self.flush])
        #expect(self.script.sent().suffix(2) == ["CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES"])

        self.script.answer("+OK", "%0", ScriptedSession.space, "+OK", "+OK", "+value")
        self.script.loseLink()
        #expect(self.script.sent().last == "CLIENT TRACKING ON OPTIN", "the exception is used up")
    }

    @Test func aTrackingClientDoesNotKeepTheFirstReplyToAResentWrite() {
        self.script.ask("HELLO 3", "CLIENT TRACKING ON", "EVAL script 0")
        self.script.answer("%0", "+OK", ":0")
        self.script.loseLink()
        _ = self.script.got()
        self.script.answer("+OK", "%0", ScriptedSession.space, "+OK", ":4", "+old")
        #expect(self.script.got() == ["+old", Self.flush])
    }

    // MARK: Lost writes

    @Test func theNextNodeJudgesWhatTheClientHasSeen() {
        self.script.ask("INCR a")
        self.script.answer(":0")
        self.script.push(.progress(ShardPosition(shard: Self.shard, entry: LogPosition(term: 2, index: 70))))
        self.script.answer(":1")
        self.script.ask("INCR a")
        self.script.loseLink()
        #expect(self.script.sent() == ["greeting", "space 9 2 70"])
        self.script.answer("+OK", "-NOQUORUM lost")
        #expect(self.script.sent() == [])
        #expect(self.script.got() == [":1", "-UNKNOWN"])
        #expect(self.script.isClosed)
    }

    // MARK: When it goes

    @Test func aClientFollowsItsLeaderOnlyBetweenRequests() {
        self.script.ask("GET a")
        self.script.moveLeader()
        self.script.ask("GET b")
        #expect(self.script.sent() == ["GET a"])
        self.script.answer("+1")
        #expect(self.script.sent() == ["greeting", "space"])
        self.script.answer("+OK", ScriptedSession.space)
        #expect(self.script.sent() == ["GET b"])
    }

    @Test(arguments: ["WATCH a", "MULTI", "CLIENT TRACKING ON", "CLIENT ID"])
    func aClientThatWouldNoticeStays(request: String) {
        self.script.ask(request)
        self.script.answer("+OK")
        self.script.moveLeader()
        self.script.ask("GET a")
        #expect(self.script.sent() == [request, "GET a"])
    }

    @Test func aRequestThatMayCrashNodesIsHeldAndThenGivenUp() {
        self.script.ask("GET a")
        self.script.holdResending()
        self.script.loseLink()
        self.script.wait(seconds: 1)
        #expect(self.script.sent() == [])
        self.script.giveUpHarmfulRequests()
        #expect(self.script.got() == ["-NOQUORUM"])
        #expect(self.script.isClosed)
    }
}
