import NodeCore
import Replication
import Testing

@testable import RedisServer

extension ClientSocket {
    /// All that comes up to the reply of an ECHO behind the lines, with spaces for the ends of lines.
    fileprivate func say(_ lines: String...) throws -> String {
        var request = (lines + ["echo end"]).flatMap { encode($0.split(separator: " ").map { Array($0.utf8) }) }
        var text = ""
        while case let reply = String(decoding: try self.replies(to: request, count: 1)[0], as: UTF8.self),
            reply != "$3\r\nend\r\n"
        {
            text += reply
            request = []
        }
        return text.split(separator: "\r\n").joined(separator: " ")
    }
}

@Suite final class TrackingTests {
    private let server: TestServer
    private let client: ClientSocket
    private let writer: ClientSocket

    init() throws {
        self.server = try TestServer(isDeferred: true, spaces: [16])
        self.client = try self.server.connect()
        self.writer = try self.server.connect()
        _ = try self.client.say("hello 3")
    }

    deinit { try? self.server.stop() }

    private func told(_ keys: String...) -> String {
        ">2 $10 invalidate *\(keys.count) " + keys.map { "$\($0.count) \($0)" }.joined(separator: " ")
    }

    private let flush = ">2 $10 invalidate _"

    /// What the client hears of another's writes.
    private func heard(after line: String) throws -> String {
        _ = try self.writer.say(line)
        return try self.client.say()
    }

    @Test func aKeyIsToldOnceForEachRead() throws {
        _ = try self.client.say("client tracking on", "mget a b")
        #expect(try self.heard(after: "mset a 1 c 1") == self.told("a"))
        #expect(try self.heard(after: "set a 2") == "")
        #expect(try self.heard(after: "flushall") == self.flush)
        _ = try self.client.say("get a", "client tracking off")
        #expect(try self.heard(after: "set a 3") == "")
    }

    @Test func itFollowsTheReplyThatItOutdates() throws {
        let replies = try self.client.say("client tracking on", "multi", "get a", "set a 1", "exec")
        #expect(replies.hasSuffix("*2 _ +OK " + self.told("a")))
    }

    @Test func aBlockedClientIsToldAtOnce() throws {
        _ = try self.client.say("client tracking on", "get a")
        try self.client.pushAll(Array("blpop l 0\r\n".utf8))
        while try !self.writer.say("info clients").contains("blocked_clients:1") {}
        _ = try self.writer.say("set a 1")
        #expect(try self.client.replies(to: [], count: 1)[0].first == UInt8(ascii: ">"))
    }

    @Test(arguments: [("optin", "yes", "b"), ("optout", "no", "a")])
    func anExceptionHoldsForOneCommandOrTransaction(mode: String, word: String, tracked: String) throws {
        _ = try self.client.say(
            "client tracking on \(mode)", "client caching \(word)", "multi", "get b", "exec", "get a")
        #expect(try self.heard(after: "mset a 1 b 1") == self.told(tracked))
    }

    @Test(arguments: [("ping", "client tracking on"), ("client tracking on optin", "client caching yes")])
    func aTransactionThatAsksForTrackingIsToldAtOnce(before: String, within: String) throws {
        let replies = try self.client.say(before, "multi", "get b", within, "get a", "exec")
        #expect(replies.hasSuffix("*3 _ +OK _ " + self.told("a")))
    }

    @Test func anExceptionEndsWithItsTransactionOrWithAnyCommand() throws {
        _ = try self.client.say("client tracking on optout", "multi", "client caching no", "get c", "exec", "get a")
        #expect(try self.heard(after: "set a 1") == self.told("a"))
        _ = try self.client.say("client caching no", "readonly", "get b")
        #expect(try self.heard(after: "set b 1") == self.told("b"))
    }

    @Test func aScriptsReadsAreTrackedThoughUndeclared() throws {
        _ = try self.client.say("client tracking on", "eval return(redis.call('get','a')) 1 b")
        #expect(try self.heard(after: "mset a 1 b 1") == self.told("a"))
    }

    @Test(arguments: [
        ("set get", false, true), ("get set", true, false), ("get set get", true, true), ("set get set", true, false),
    ])
    func aScriptsReadsAndWritesCountInTheirOrder(calls: String, isToldAtOnce: Bool, isToldLater: Bool) throws {
        let script = calls.split(separator: " ").map { "redis.call('\($0)','a'\($0 == "set" ? ",1" : ""));" }.joined()
        let replies = try self.client.say("client tracking on", "eval \(script) 0")
        #expect(replies == "+OK _" + (isToldAtOnce ? " " + self.told("a") : ""))
        #expect(try self.heard(after: "del a") == (isToldLater ? self.told("a") : ""))
    }

    @Test func aTransactionThatReadsStaysOutOfTheLogOnceAllNodesAreUpgraded() throws {
        for isUpgrading in [true, false] {
            try self.server.inspect { _, backend in backend.isUpgrading = isUpgrading }
            #expect(try self.client.say("multi", "pttl a", "get a", "exec").hasSuffix("*2 :-2 _"))
            #expect(try self.client.say("info kintsugi").contains("applied_index:1 "))
        }
    }

    @Test func broadcastFollowsPrefixesAndTheSelectedSpace() throws {
        _ = try self.client.say("client tracking on bcast prefix a prefix b noloop", "select 16")
        #expect(try self.heard(after: "set a 1") == "")
        _ = try self.writer.say("select 16")
        #expect(try self.heard(after: "mset a1 1 b 1 c 1 a2 1") == self.told("a1", "a2") + " " + self.told("b"))
        #expect(try self.client.say("set a 2") == "+OK")
    }

    @Test func expiryInvalidates() throws {
        _ = try self.client.say("client tracking on bcast noloop", "hset h a 1 b 2", "hpexpire h 1 fields 1 a")
        let push = try self.client.replies(to: [], count: 1)[0]
        #expect(push == Array(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nh\r\n".utf8))
    }

    @Test func aRedirectGoesToASubscriberUntilThatCloses() throws {
        let listener = try self.server.connect()
        let id = try listener.say("client id").dropFirst()
        _ = try listener.ask("subscribe", "__redis__:invalidate")
        _ = try self.client.say("client tracking on redirect \(id)", "mget a b")
        #expect(try self.heard(after: "set a 1") == "")
        let message = Reply(try listener.replies(to: [], count: 1)[0]).elements
        #expect(message[1].bytes == Array("__redis__:invalidate".utf8) && message[2].elements.map(\.bytes) == [[0x61]])
        // Its socket stays open.
        _ = try listener.ask("quit")
        #expect(try self.heard(after: "set b 1") == ">2 $21 tracking-redir-broken :\(id)")
    }

    @Test func theTableHasALimit() throws {
        _ = try self.client.say("config set tracking-table-max-keys 2", "client tracking on", "get a", "get b")
        #expect(try self.client.say("get c") == "_ " + self.told("a"))
        #expect(try self.client.say("info stats").contains("tracking_total_keys:2 "))
    }

    @Test func anotherStateFlushesAndTracksOn() throws {
        _ = try self.client.say("select 16", "client tracking on", "get a")
        try self.server.inspect { _, backend in backend.replaceMachine(of: 16, with: "l", "x", hasSkipped: false) }
        #expect(try self.client.say("get a") == self.flush + " _")
        _ = try self.writer.say("select 16")
        #expect(try self.heard(after: "set a 1") == self.told("a"))
    }

    @Test func newCommandsWaitForAllNodes() throws {
        try self.server.inspect { _, backend in backend.isUpgrading = true }
        for line in ["client tracking on", "client no-touch on", "hexpire h 1 fields 1 a"] {
            #expect(try self.client.say(line).contains("needs all nodes to be upgraded"))
        }
    }

    @Test func aGroupThatIsNotConfirmedGoesStale() {
        var watch = FreshnessWatch()
        func review(at second: UInt64) -> [Int] {
            let found = watch.review([.default], now: Instant(nanoseconds: second * 1_000_000_000))
            return [found.ask.count, found.stale.count]
        }
        #expect(review(at: 0) == [1, 0])
        watch.answered(.default, askedAt: Instant(nanoseconds: 0))
        #expect((1...6).map(review) == [[1, 0], [0, 0], [0, 1], [0, 0], [0, 0], [0, 1]])
    }
}
