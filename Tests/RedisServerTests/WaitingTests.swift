import Cache
import NIOCore
import NodeCore
import Replication
import Testing

@testable import RedisServer

/// BLPOP and its kin, beside redis-server.
@Suite struct WaitingTests {
    @Test(arguments: [false, true], [0, 16])
    func whoWaitsGetsWhatIsPushed(isDeferred: Bool, database: Int) throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: isDeferred, spaces: [16])
        defer { try? server.stop() }
        let waiters = (try reference.connect(), try server.connect(database))
        let pushers = (try reference.connect(), try server.connect(database))
        func words(_ text: String) -> [UInt8] { encode(text.split(separator: " ").map { Array($0.utf8) }) }
        for (wait, push) in [
            ("BLPOP a b 0", "RPUSH b 1 2"), ("BRPOP b 0", ""), ("BLMOVE a c LEFT RIGHT 0", "RPUSH a x"),
            ("BRPOPLPUSH a c 0", "LPUSH a y"), ("BLMPOP 0 2 a d LEFT COUNT 2", "RPUSH d 1 2 3"), ("LRANGE c 0 -1", ""),
            ("BZPOPMIN z 0", "ZADD z 1 one 2 two"), ("BZPOPMAX z 0", ""), ("BZMPOP 0 1 z MIN", "ZADD z 3 three"),
            ("XREAD BLOCK 0 STREAMS s $", "XADD s 5-1 k v"), ("XREAD BLOCK 10 STREAMS s $", ""),
            ("XREAD BLOCK 0 COUNT 1 STREAMS s 5-0", ""), ("XGROUP CREATE s g $", ""),
            ("XREADGROUP GROUP g c BLOCK 10 STREAMS s >", ""), ("XREADGROUP GROUP g c BLOCK 0 STREAMS s 0", ""),
            ("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", "XADD s 6-1 k v"),
            ("XGROUP CREATE s streams $", ""), ("XREADGROUP GROUP streams block BLOCK 0 STREAMS s >", "XADD s 6-2 k v"),
            ("FLUSHALL", ""),
            ("XADD s 7-1 k v", ""), ("BLPOP s 0", ""), ("BLPOP nothing 0.01", ""),
            ("BLPOP a x", ""), ("BLPOP a -1", ""), ("BLMOVE nothing c LEFT LEFT 0.01", ""),
        ] {
            let replies = try [(waiters.0, pushers.0), (waiters.1, pushers.1)].map { waiter, pusher in
                _ = waiter.push(words(wait))
                if !push.isEmpty {
                    // It is known to wait when the server counts it.
                    while try !pusher.ask("INFO", "clients").contains("blocked_clients:1") {}
                    _ = try pusher.replies(to: words(push), count: 1)
                }
                return try waiter.replies(to: [], count: 1)[0]
            }
            #expect(replies[1] == replies[0], "\(wait): \(String(decoding: replies[1], as: UTF8.self))")
        }
    }

    /// As since Redis 7.2.
    @Test(arguments: [false, true], ["XGROUP DESTROY s g", "DEL s", "SET s x", "FLUSHALL"])
    func consumersThatWaitGetTheErrorOfANewRead(isDeferred: Bool, change: String) throws {
        let server = try TestServer(isDeferred: isDeferred, spaces: [16])
        defer { try? server.stop() }
        let (other, waiters) = (try server.connect(16), try (0..<3).map { _ in try server.connect(16) })
        _ = try other.ask("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        let read = Array("XREADGROUP GROUP g c BLOCK 0 STREAMS s >\r\n".utf8)
        for waiter in waiters { _ = waiter.push(read) }
        while try !other.ask("INFO", "clients").contains("blocked_clients:3") {}
        let error = try other.replies(to: Array("\(change)\r\n".utf8) + read, count: 2)[1]
        #expect(error.starts(with: (change == "SET s x" ? "-WRONGTYPE" : "-NOGROUP").utf8))
        for waiter in waiters { #expect(try waiter.replies(to: [], count: 1) == [error]) }
    }

    @Test func aClientThatLeftBeforeItBeganToWaitGetsNoJob() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (worker, pusher) = (try server.connect(), try server.connect())
        try server.inspect { _, backend in backend.isHeld = true }
        _ = worker.push(Array("CLIENT REPLY SKIP\r\nSET beat 1\r\nBLPOP jobs 0\r\n".utf8))
        while try !pusher.ask("INFO", "clients").contains("blocked_clients:1") {}
        try server.inspect { server, backend in
            for connection in server.connections.values where connection.isBlocked { connection.intake.end() }
            while backend.carryOutFirst() {}
            backend.isHeld = false
        }
        #expect(try pusher.ask("RPUSH", "jobs", "0") == ":1\r\n")
        #expect(try worker.replies(to: [], count: 1).isEmpty)
        #expect(try pusher.ask("LLEN", "jobs") == ":1\r\n")
    }

    /// Each job goes to one client, the longest waiting first; none goes to one that has gone.
    @Test func jobsGoToWhoIsThere() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let pusher = try server.connect()
        var waiters = try (0..<5).map { _ in try server.connect() }
        for (at, waiter) in waiters.enumerated() {
            _ = waiter.push(encode(["BLPOP", "jobs", "0"].map { Array($0.utf8) }))
            while try !pusher.ask("INFO", "clients").contains("blocked_clients:\(at + 1)") {}
        }
        waiters.removeFirst().close()
        while try !pusher.ask("INFO", "clients").contains("blocked_clients:4") {}
        #expect(try pusher.ask("RPUSH", "jobs", "0", "1", "2", "3") == ":4\r\n")
        for (at, waiter) in waiters.enumerated() {
            #expect(try Reply(waiter.replies(to: [], count: 1)[0]).elements.last?.bytes == Array("\(at)".utf8))
        }
        #expect(try pusher.ask("LLEN", "jobs") == ":0\r\n")
    }

    /// What keeps a client from its reply for ever can be ended by another.
    @Test(arguments: [false, true])
    func anotherClientEndsTheWait(isDeferred: Bool) throws {
        let server = try TestServer(isDeferred: isDeferred)
        defer { try? server.stop() }
        let (waiter, other) = (try server.connect(), try server.connect())
        let id = try waiter.ask("CLIENT", "ID").dropFirst().dropLast()
        func wait(_ words: String...) throws {
            _ = waiter.push(encode(words.map { Array($0.utf8) }))
            while try !other.ask("INFO", "clients").contains("blocked_clients:1") {}
        }
        #expect(try other.ask("CLIENT", "UNBLOCK", String(id)) == ":0\r\n")
        try wait("BLPOP", "a", "0")
        #expect(try other.ask("CLIENT", "UNBLOCK", String(id)) == ":1\r\n")
        #expect(try waiter.replies(to: [], count: 1) == [Array("*-1\r\n".utf8)])
        try wait("XREAD", "BLOCK", "0", "STREAMS", "s", "$")
        #expect(try other.ask("CLIENT", "UNBLOCK", String(id), "ERROR") == ":1\r\n")
        #expect(
            try waiter.replies(to: [], count: 1)
                == [Array("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n".utf8)])
        #expect(try waiter.ask("PING") == "+PONG\r\n")
    }

    @Test func whoWaitsToMoveHearsOfATargetOfAnotherKind() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (waiter, other) = (try server.connect(), try server.connect())
        _ = try other.ask("SET", "b", "text")
        _ = waiter.push(encode(["BRPOPLPUSH", "a", "b", "0"].map { Array($0.utf8) }))
        while try !other.ask("INFO", "clients").contains("blocked_clients:1") {}
        let next = try server.connect()
        _ = next.push(encode(["BRPOPLPUSH", "a", "c", "0"].map { Array($0.utf8) }))
        while try !other.ask("INFO", "clients").contains("blocked_clients:2") {}
        _ = try other.ask("RPUSH", "a", "x")
        #expect(try waiter.replies(to: [], count: 1)[0].starts(with: Array("-WRONGTYPE".utf8)))
        #expect(try Reply(next.replies(to: [], count: 1)[0]).bytes == Array("x".utf8))
    }

    /// Who waits for a list goes on waiting while another kind of value has its name.
    @Test func anotherKindOfValueIsNoAnswer() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (waiter, other) = (try server.connect(), try server.connect())
        _ = waiter.push(encode(["BLPOP", "a", "0"].map { Array($0.utf8) }))
        while try !other.ask("INFO", "clients").contains("blocked_clients:1") {}
        #expect(try other.ask("SADD", "a", "x") == ":1\r\n")
        #expect(try other.ask("DEL", "a") == ":1\r\n")
        #expect(try other.ask("RPUSH", "a", "x") == ":1\r\n")
        #expect(try Reply(waiter.replies(to: [], count: 1)[0]).elements.last?.bytes == Array("x".utf8))
    }

    /// The first client is woken for `low`, and takes nothing from it.
    @Test(
        arguments: [false, true],
        [
            ["BLPOP high low 3", "BLPOP high 3", "BLPOP low 3", "RPUSH low job", "RPUSH high x"],
            ["BZMPOP 3 2 high low MIN", "BZPOPMIN high 3", "BZPOPMIN low 3", "ZADD low 1 job", "ZADD high 1 x"],
            ["BLPOP low 3", "BLPOP high 3", "BZPOPMIN low 3", "ZADD low 1 job", "RPUSH high x"],
        ])
    func noJobIsLeftWhileAClientWaitsForIt(isDeferred: Bool, commands: [String]) throws {
        let server = try TestServer(isDeferred: isDeferred)
        defer { try? server.stop() }
        let (pusher, waiters) = (try server.connect(), try (0..<3).map { _ in try server.connect() })
        for (at, waiter) in waiters.enumerated() {
            _ = waiter.push(Array("\(commands[at])\r\n".utf8))
            while try !pusher.ask("INFO", "clients").contains("blocked_clients:\(at + 1)") {}
        }
        _ = try pusher.replies(to: Array("MULTI\r\n\(commands[3])\r\n\(commands[4])\r\nEXEC\r\n".utf8), count: 4)
        let reply = try waiters[2].replies(to: [], count: 1)[0]
        #expect(String(decoding: reply, as: UTF8.self).contains("job"))
    }

    /// The second client is first to ask after the push, and must leave the job to the one that has waited.
    @Test(arguments: [false, true]) func aNewcomerDoesNotOvertake(beganBeforeUpgrade: Bool) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        try server.inspect { _, backend in backend.isUpgrading = beganBeforeUpgrade }
        let (waiter, newcomer) = (try server.connect(), try server.connect())
        _ = waiter.push(Array("BLPOP jobs 0\r\n".utf8))
        while try server.inspect({ _, backend in backend.index }) == 0 {}
        try server.inspect { _, backend in backend.isUpgrading = false }
        while try !server.inspect({ server, _ in Self.hasPlace(at: server) }) {}
        let replies = try newcomer.replies(to: Array("RPUSH jobs x\r\nBLPOP jobs 0.05\r\n".utf8), count: 2)
        #expect(replies[1] == Array("*-1\r\n".utf8))
        #expect(try Reply(waiter.replies(to: [], count: 1)[0]).elements.last?.bytes == Array("x".utf8))
    }

    private static func hasPlace(at server: RedisServer) -> Bool {
        server.spaces[.default]?.waiting.clients.values.contains { $0.standing?.place ?? 0 > 0 } ?? false
    }

    @Test func aPollThatFindsNothingIsOneCommand() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let worker = try server.connect()
        for _ in 0..<5 { #expect(try worker.ask("BRPOP", "high", "low", "0.02") == "*-1\r\n") }
        #expect(try server.inspect { _, backend in backend.index } == 5)
    }

    /// Each has a key of its own too. A job that its client takes wakes nobody else.
    @Test func thousandsAreWokenInTheirOrder() {
        func keys(_ names: String...) -> [DatabaseKey] {
            let command = CommandCoding.encode(.blpop, (names + ["0"]).map { Array($0.utf8) })
            return command.withUnsafeBytes { CommandTable.patience(of: $0)!.keys }
        }
        var waiting = WaitingClients()
        let (ids, jobs) = (Array((ConnectionID(1)...5000).reversed()), keys("jobs")[0])
        for id in ids {
            waiting.append(
                WaitingClients.Waiting(
                    connection: id, kind: .write, command: [], keys: Set(keys("jobs", "\(id)")), queue: .takers(.list)))
            _ = Array("*-1\r\n".utf8).withUnsafeBytes { waiting.replied(id, $0, now: .now()) }
        }
        let woken = ids.compactMap { _ in waiting.wake(waiting.heads(at: jobs)[0], for: [jobs])?.connection }
        let unserved = Array("*2\r\n$4\r\njobs\r\n$1\r\nx\r\n".utf8).withUnsafeBytes { reply in
            ids.sorted().map { waiting.remove($0)!.unserved(by: reply).count }
        }
        #expect(woken == ids && unserved.max() == 0 && waiting.keys.isEmpty)
    }
}
