import Cache
import NIOCore
import Replication
import Testing

@testable import RedisServer

/// A client comes to a node that has just started: one of three addresses behind a name, chosen by chance. Or to one that has
/// too much to do.
@Suite struct PostponedRequestTests {
    private static let pipeline = ["SET k 1", "PING", "INCR k"].flatMap { text in
        encode(text.split(separator: " ").map { Array($0.utf8) })
    }

    @Test(arguments: [false, true])
    func aRequestWaitsUntilTheNodeServes(isDeferred: Bool) throws {
        let server = try TestServer(isDeferred: isDeferred)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.refusals = .max }
        let (one, other) = (try server.connect(), try server.connect())
        #expect(try one.ask("PING") == "+PONG\r\n", "what needs no state is answered at once")
        try one.pushAll(Self.pipeline)
        try other.pushAll(
            ["WATCH k", "MULTI", "GET k", "EXEC"].flatMap { text in
                encode(text.split(separator: " ").map { Array($0.utf8) })
            })
        while try server.inspect({ server, _ in server.postponed.count }) < 2 {}
        try server.inspect { _, backend in backend.refusals = 0 }
        #expect(
            try one.replies(to: [], count: 3).map { String(decoding: $0, as: UTF8.self) } == [
                "+OK\r\n", "+PONG\r\n", ":2\r\n",
            ])
        #expect(try other.replies(to: [], count: 4).count == 4)
        #expect(try server.inspect { server, _ in server.postponed.isEmpty })
    }

    @Test func aSubscriptionWaitsToo() throws {
        let server = try TestServer()
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.refusals = .max }
        let socket = try server.connect()
        try socket.pushAll(encode([Array("SUBSCRIBE".utf8), Array("news".utf8)]))
        while try server.inspect({ server, _ in server.postponed.isEmpty }) {}
        try server.inspect { _, backend in backend.refusals = 0 }
        let confirmed = String(decoding: try socket.replies(to: [], count: 1)[0], as: UTF8.self)
        #expect(confirmed == "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n")
        #expect(try server.connect().ask("PUBLISH", "news", "it works") == ":1\r\n")
    }

    @Test func itWaitsNoLongerThanARequestMay() throws {
        let server = try TestServer(requestTimeout: .milliseconds(300))
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.refusals = .max }
        let socket = try server.connect()
        for reply in try socket.replies(to: Self.pipeline, count: 3).enumerated() where reply.offset != 1 {
            #expect(String(decoding: reply.element, as: UTF8.self).hasPrefix("-LOADING NOQUORUM nothing was written"))
        }
    }

    @Test(arguments: [false, true]) func aLongStartIsNotWaitedFor(isEnded: Bool) throws {
        let server = try TestServer(requestTimeout: .hours(1), patienceAtStart: isEnded ? .hours(1) : .milliseconds(50))
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.refusals = .max }
        let socket = try server.connect()
        try socket.pushAll(Self.pipeline)
        if isEnded {
            while try server.inspect({ server, _ in server.postponed.isEmpty }) {}
            try server.inspect { server, _ in server.endAfterReplies() }
        }
        #expect(try socket.replies(to: [], count: 1)[0].starts(with: "-LOADING".utf8))
    }

    /// ioredis only logs the error of its `SELECT`.
    @Test(arguments: [false, true]) func nothingRunsInTheFormerSpaceAfterAFailedSelect(retries: Bool) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.isFull = true }
        let socket = try server.connect()
        try socket.pushAll(Array("SELECT 16\r\n\(retries ? "SELECT 16\r\n" : "")INCR k\r\nQUIT\r\n".utf8))
        while try server.inspect({ _, backend in backend.waiting.isEmpty }) {}
        try server.inspect { _, backend in backend.makeSpace(16) }
        try server.inspect { _, backend in backend.endQueue(refusal: .busy) }
        let replies = String(decoding: try socket.rest(after: []), as: UTF8.self)
        #expect(replies.hasSuffix(retries ? "+OK\r\n:1\r\n+OK\r\n" : "try again\r\n"), "\(replies)")
        #expect(try server.connect().ask("EXISTS", "k") == ":0\r\n")
    }

    @Test(arguments: [false, true]) func aFailedSubscriptionEndsAConnectionWithNoOtherUse(isUsed: Bool) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in (backend.isFull, backend.queuedCommand) = (true, .subscriptions) }
        let requests = "\(isUsed ? "GET k" : "PING")\r\nSUBSCRIBE news\r\nQUIT\r\n"
        let replies = String(decoding: try server.connect().rest(after: Array(requests.utf8)), as: UTF8.self)
        #expect(replies.hasSuffix(isUsed ? "try again\r\n+OK\r\n" : "try again\r\n"), "\(replies)")
    }

    @Test func aRefusedWaitKeepsItsPlaceAmongTheReplies() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let requests = "INCR k\r\nWAIT \(DirectBackend.refusedWait) 1\r\nQUIT\r\n"
        let replies = String(decoding: try server.connect().rest(after: Array(requests.utf8)), as: UTF8.self)
        #expect(replies.hasPrefix(":1\r\n-BUSY"), "\(replies)")
    }

    @Test func aWaitingSubscriptionDoesNotKeepAConnectionOpen() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.isHeld = true }
        let socket = try server.connect()
        try socket.pushAll(Array("INCR k\r\nSUBSCRIBE news\r\n".utf8))
        while try server.inspect({ server, _ in server.connections.values.first?.isBlocked != true }) {}
        try server.inspect { server, _ in server.endAfterReplies() }
        try server.inspect { _, backend in backend.isHeld = false }
        #expect(try socket.rest(after: []) == Array(":1\r\n".utf8))
    }

    /// It may have asked another node since.
    @Test func nothingIsWrittenForAClientThatHasLeft() throws {
        let server = try TestServer()
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.refusals = .max }
        let (gone, leaving) = (try server.connect(), try server.connect())
        try gone.pushAll(Self.pipeline)
        try leaving.pushAll(Self.pipeline)
        while try server.inspect({ server, _ in server.postponed.count }) < 2 {}
        gone.close()
        leaving.endOutput()
        let replies = String(decoding: try leaving.rest(after: []), as: UTF8.self)
        #expect(replies.hasPrefix("-LOADING NOQUORUM nothing was written"), "\(replies)")
        while try server.inspect({ server, _ in server.connections.count }) > 0 {}
        try server.inspect { _, backend in backend.refusals = 0 }
        #expect(try server.connect().ask("EXISTS", "k") == ":0\r\n")
    }

    /// On `LOADING` a client sends its whole pipeline again, also what has taken effect before a pause in the input.
    @Test(arguments: [[], ["INCR n", "WATCH n"], ["RPUSH jobs a", "BLPOP jobs 0"]])
    func onlyARequestThatWasAloneGetsLoading(before: [String]) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let socket = try server.connect()
        #expect(try socket.ask("INCR", "earlier") == ":1\r\n")
        try server.inspect { _, backend in backend.failingCommand = .get }
        let requests = before + ["GET n"]
        let replies = try socket.replies(to: requests.flatMap { Array(($0 + "\r\n").utf8) }, count: requests.count)
        #expect(replies.last!.starts(with: (before.isEmpty ? "-LOADING NOQUORUM" : "-NOQUORUM").utf8))
    }

    /// Clients that pipeline `WATCH` read its error only after they have sent `EXEC`.
    @Test(arguments: [
        (["a"], [], false), (["a"], ["WATCH b"], false), (["a", "b"], ["WATCH b"], false),
        (["a", "a"], ["WATCH a"], true), (["a", "b"], ["UNWATCH"], true),
    ])
    func aFailedWatchAbortsTheTransaction(failing: [String], then: [String], commits: Bool) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let socket = try server.connect()
        func transact(after before: [String]) throws -> String {
            let requests = before + ["MULTI", "INCR n", "EXEC"]
            let replies = try socket.replies(to: requests.flatMap { Array(($0 + "\r\n").utf8) }, count: requests.count)
            return String(decoding: replies.last!, as: UTF8.self)
        }
        try server.inspect { _, backend in backend.failingCommand = .watch }
        for key in failing { #expect(try socket.ask("WATCH", key).hasPrefix("-NOQUORUM")) }
        try server.inspect { _, backend in backend.failingCommand = nil }
        #expect(try transact(after: then).hasPrefix(commits ? "*1\r\n:1" : "-EXECABORT"))
        #expect(try transact(after: []) == "*1\r\n:\(commits ? 2 : 1)\r\n")
    }

    /// Its log is full for a moment, or the others have asked for as much as it takes.
    @Test(arguments: [nil, Refusal.busy, .logFull])
    func aPipelineWaitsBehindAQueuedRequest(refusal: Refusal?) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.isFull = true }
        let sockets = try (0..<200).map { _ in try server.connect() }
        for socket in sockets { try socket.pushAll(Self.pipeline) }
        while try server.inspect({ _, backend in backend.waiting.count }) < sockets.count {}
        try server.inspect { _, backend in backend.endQueue(refusal: refusal) }
        for socket in sockets {
            for (reply, start) in zip(
                try socket.replies(to: [], count: 3), [refusal == nil ? "+OK" : "-BUSY ", "+PONG", ":"])
            {
                #expect(reply.starts(with: start.utf8))
            }
        }
        #expect(try server.inspect { server, _ in server.asked.count + server.asked.bytes } == 0)
    }

    @Test(arguments: [false, true]) func aQueuedRequestIsWithdrawnWhenEitherSideEnds(serverEnds: Bool) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.isFull = true }
        let socket = try server.connect()
        try socket.pushAll(Self.pipeline)
        while try server.inspect({ _, backend in backend.waiting.isEmpty }) {}
        if serverEnds { try server.inspect { server, _ in server.endAfterReplies() } } else { socket.endOutput() }
        #expect(try socket.replies(to: [], count: 3).map(\.first) == [0x2d, 0x2b, 0x2d])
        #expect(try server.inspect { _, backend in backend.waiting.isEmpty })
    }

    /// The list got its element while the node took nothing in.
    @Test func whoWaitsForElementsWaitsOn() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (socket, other) = (try server.connect(), try server.connect())
        try socket.pushAll(encode(["BLPOP", "jobs", "0"].map { Array($0.utf8) }))
        while try server.inspect({ server, _ in server.waitingCount }) == 0 {}
        try server.inspect { _, backend in
            (backend.isFull, backend.queuedCommand) = (true, .blpop)
        }
        #expect(try other.ask("RPUSH", "jobs", "a") == ":1\r\n")
        while try server.inspect({ _, backend in backend.waiting.isEmpty }) {}
        try server.inspect { _, backend in backend.endQueue() }
        let reply = String(decoding: try socket.replies(to: [], count: 1)[0], as: UTF8.self)
        #expect(reply == "*2\r\n$4\r\njobs\r\n$1\r\na\r\n")
        #expect(try other.ask("LLEN", "jobs") == ":0\r\n")
    }

    /// Many that send without end take no more together than the node takes, and leave room for who asks for little.
    @Test func manyPipelinesLeaveRoom() throws {
        let limit = 1 << 20
        let server = try TestServer(maxRequestBytes: limit, isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.isHeld = true }
        let value = String(repeating: "x", count: 10_000)
        let pipeline = (0..<100).flatMap { _ in encode(["SET", "k", value].map { Array($0.utf8) }) }
        let sockets = try (0..<20).map { _ in try server.connect() }
        let sent = sockets.map { $0.push(pipeline) ?? 0 }
        while try server.inspect({ server, _ in server.connections.values.count { $0.intake.isPaused } })
            < sockets.count
        {}
        let asked = try server.inspect { server, _ in server.asked.bytes }
        #expect(asked > limit / 2 && asked < limit - value.utf8.count)
        try server.inspect { _, backend in backend.isHeld = false }
        for (socket, sent) in zip(sockets, sent) {
            #expect(try socket.replies(to: Array(pipeline[sent...]), count: 100).count == 100)
        }
        #expect(try server.inspect { server, _ in server.asked.count + server.asked.bytes } == 0)
    }
}
