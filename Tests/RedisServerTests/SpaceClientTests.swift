import Cache
import Replication
import Testing

@testable import RedisServer

/// Who listens and who waits does so in a space. Databases 0 to 15 are one, each from 16 on is another.
@Suite struct SpaceClientTests {
    private static func words(_ text: String) -> [UInt8] { encode(text.split(separator: " ").map { Array($0.utf8) }) }

    private func isWaiting(_ count: Int, at server: TestServer) throws {
        while try server.inspect({ server, _ in server.waitingCount }) != count {}
    }

    @Test(arguments: [
        "R('select', 1) R('set', 'k', 1)", "R('move', 'k', 1)", "R('copy', 'k', 'k', 'db', 1)", "R('swapdb', 0, 1)",
    ])
    func scriptsHideNoKeysInOtherDatabases(script: String) {
        var index: LogIndex = 0
        func runs(_ script: String, on machine: any StateMachine, as feature: Feature = .meteredScripts) -> Bool {
            index += 1
            var call = Call(index: index, time: WallTime(nanoseconds: index), random: index)
            (call.version, call.budget) = (feature.version, .max)
            let words = ["local R = redis.call R('set', 'k', 0) " + script, "0"].map { Array($0.utf8) }
            _ = CommandCoding.encode(.eval, words).withUnsafeBytes { machine.apply($0, &call) }
            return call.reply.first != UInt8(ascii: "-")
        }
        let key = HashKey(low: 1, high: 2)
        let additional = RedisService.machine(of: nil, hashKey: key)
        #expect(runs(script, on: RedisService.machine(of: .default, hashKey: key)))
        #expect(!runs(script, on: additional))
        #expect(runs("R('select', 0)", on: additional))
        #expect(runs(script, on: additional, as: .redis74))
        #expect(runs("R('select', 1) R('del', 'k')", on: additional))
        #expect(!runs("R('select', 1)", on: additional))
    }

    @Test(arguments: [false, true])
    func eachSpaceHasItsOwnChannelsAndKeys(isDeferred: Bool) throws {
        let server = try TestServer(isDeferred: isDeferred, spaces: [16, 17])
        defer { try? server.stop() }
        let databases = [0, 3, 16, 17]
        let listeners = try databases.map(server.connect)
        for listener in listeners { _ = try listener.ask("SUBSCRIBE", "news") }
        let speakers = try databases.map(server.connect)
        for (database, speaker) in zip(databases, speakers) {
            #expect(try speaker.ask("PUBLISH", "news", "\(database)") == ":\(database < 16 ? 2 : 1)\r\n")
        }
        func heard(_ listener: ClientSocket, _ count: Int) throws -> [String] {
            try listener.replies(to: [], count: count).map {
                String(decoding: Reply($0).elements.last!.bytes, as: UTF8.self)
            }
        }
        #expect(try heard(listeners[0], 2) == ["0", "3"] && heard(listeners[1], 2) == ["0", "3"])
        #expect(try heard(listeners[2], 1) == ["16"] && heard(listeners[3], 1) == ["17"])

        let waiters = try databases.map(server.connect)
        for waiter in waiters { _ = waiter.push(Self.words("BLPOP jobs 0")) }
        try self.isWaiting(4, at: server)
        for (database, speaker) in zip(databases, speakers) {
            #expect(try speaker.ask("RPUSH", "jobs", "\(database)") == ":1\r\n")
        }
        for (database, waiter) in zip(databases, waiters) { #expect(try heard(waiter, 1) == ["\(database)"]) }
        for words in ["MOVE a 1", "SWAPDB 0 1", "COPY a b DB 1"] {
            let reply = String(decoding: try speakers[2].replies(to: Self.words(words), count: 1)[0], as: UTF8.self)
            #expect(reply.hasPrefix("-ERR keys do not go"), "\(words): \(reply)")
        }
    }

    /// As long as it listens a client of RESP3 may go on to another space, and hears what it has asked for.
    @Test func whoGoesOnToAnotherSpaceListensOn() throws {
        let server = try TestServer(isDeferred: true, spaces: [16])
        defer { try? server.stop() }
        let (listener, speakers) = (try server.connect(), [try server.connect(0), try server.connect(16)])
        _ = try listener.ask("HELLO", "3")
        func counts() throws -> [String] { try speakers.map { try $0.ask("PUBLISH", "a", "x") } }
        _ = try listener.ask("SUBSCRIBE", "a")
        #expect(try listener.ask("SELECT", "16") == "+OK\r\n")
        #expect(try counts() == [":1\r\n", ":0\r\n"])
        #expect(try listener.replies(to: Self.words("SUBSCRIBE a"), count: 2).count == 2)
        #expect(try counts() == [":1\r\n", ":1\r\n"])
        _ = try listener.replies(to: [], count: 2)
        #expect(try listener.ask("UNSUBSCRIBE") == ">3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:1\r\n")
        #expect(try counts() == [":1\r\n", ":0\r\n"])
        _ = try listener.replies(to: [], count: 1)
        #expect(try listener.ask("RESET") == "+RESET\r\n")
        #expect(try counts() == [":0\r\n", ":0\r\n"])
    }

    /// Their channels have the number by which clients select the space, and the setting is the space's.
    @Test func keyspaceEventsNameTheSpace() throws {
        let server = try TestServer(spaces: [16])
        defer { try? server.stop() }
        let (listener, speaker, other) = (try server.connect(16), try server.connect(16), try server.connect(5))
        _ = try listener.ask("PSUBSCRIBE", "__key*")
        #expect(try speaker.ask("CONFIG", "SET", "notify-keyspace-events", "KEA") == "+OK\r\n")
        #expect(try other.ask("CONFIG", "GET", "notify-keyspace-events").hasSuffix("$0\r\n\r\n"))
        _ = try other.ask("SET", "a", "1")
        _ = try speaker.ask("SET", "a", "1")
        let messages = try listener.replies(to: [], count: 2).map { message in
            Reply(message).elements.suffix(2).map { String(decoding: $0.bytes, as: UTF8.self) }
        }
        #expect(messages == [["__keyspace@16__:a", "set"], ["__keyevent@16__:set", "a"]])
    }

    @Test(arguments: [false, true])
    func aDroppedSpaceEndsWhatItsClientsWaitFor(isDeferred: Bool) throws {
        let server = try TestServer(isDeferred: isDeferred, spaces: [16, 17])
        defer { try? server.stop() }
        let (waiter, other, listener) = (try server.connect(16), try server.connect(17), try server.connect(16))
        _ = try listener.ask("SUBSCRIBE", "a")
        _ = waiter.push(Self.words("BLPOP jobs 0"))
        _ = other.push(Self.words("BLPOP jobs 0"))
        try self.isWaiting(2, at: server)
        try server.inspect { _, backend in backend.dropSpace(16) }
        let reply = try String(decoding: waiter.replies(to: [], count: 1)[0], as: UTF8.self)
        #expect(reply.hasPrefix("-UNBLOCKED the space"), "\(reply)")
        #expect(try listener.replies(to: [], count: 1).isEmpty && listener.isEnded)
        for words in [["BLPOP", "jobs", "0"], ["SUBSCRIBE", "a"], ["GET", "a"]] {
            let refusal = String(
                decoding: try waiter.replies(to: encode(words.map { Array($0.utf8) }), count: 1)[0], as: UTF8.self)
            #expect(refusal.hasPrefix("-ERR the space"), "\(words): \(refusal)")
        }
        #expect(try server.inspect { server, _ in server.spaces.count } == 1)
        #expect(try waiter.ask("SELECT", "17") == "+OK\r\n")
        #expect(try waiter.ask("RPUSH", "jobs", "x") == ":1\r\n")
        #expect(try Reply(other.replies(to: [], count: 1)[0]).elements.last?.bytes == Array("x".utf8))
    }

    /// 1. A worker waits for a list. 2. The space's state is made anew, and knows of no worker. 3. What it is made of has a job.
    @Test func whoWaitsFindsWhatANewStateHas() throws {
        let server = try TestServer(isDeferred: true, spaces: [16])
        defer { try? server.stop() }
        let (waiter, listener) = (try server.connect(16), try server.connect(16))
        _ = try listener.ask("SUBSCRIBE", "a")
        for (job, hasSkipped) in [("1", false), ("2", true)] {
            _ = waiter.push(Self.words("BLPOP jobs 0"))
            try self.isWaiting(1, at: server)
            try server.inspect { _, backend in
                backend.replaceMachine(of: 16, with: "jobs", job, hasSkipped: hasSkipped)
            }
            #expect(try Reply(waiter.replies(to: [], count: 1)[0]).elements.last?.bytes == Array(job.utf8))
            #expect(hasSkipped ? try listener.replies(to: [], count: 1).isEmpty : try listener.ask("PING").count > 0)
        }
    }

    @Test(arguments: ["MOVE a 1", "SWAPDB 0 1", "COPY a b DB 1"])
    func aTransactionReachesNoOtherDatabase(command: String) throws {
        let server = try TestServer(isDeferred: false, spaces: [16])
        defer { try? server.stop() }
        let replies = try server.connect(16).replies(to: Array("MULTI\r\n\(command)\r\nEXEC\r\n".utf8), count: 3)
        #expect(replies[2].starts(with: "-EXECABORT".utf8))
    }

    @Test func resetEndsMonitoring() throws {
        let server = try TestServer(isDeferred: false)
        defer { try? server.stop() }
        let client = try server.connect()
        _ = try client.ask("MONITOR")
        _ = try client.ask("RESET")
        #expect(try server.inspect { server, _ in server.monitors.isEmpty })
    }
}
