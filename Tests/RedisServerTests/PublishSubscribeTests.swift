import Cache
import Replication
import Testing

@testable import RedisServer

/// Messages as redis-server sends them, byte for byte.
@Suite struct PublishSubscribeTests {
    /// One listens, in either protocol, another speaks; after each request both have got the same from both servers.
    @Test(arguments: [("2", false, 0), ("3", false, 16), ("2", true, 16), ("3", true, 0)])
    func messagesAreRedisBytes(version: String, isDeferred: Bool, database: Int) throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: isDeferred, spaces: [16])
        defer { try? server.stop() }
        let listeners = (try reference.connect(), try server.connect(database))
        let speakers = (try reference.connect(), try server.connect(database))
        for socket in [listeners.0, listeners.1] { _ = try socket.ask("HELLO", version) }
        /// What a listener gets for `listening`, then for `speaking`, as many elements as told.
        func compare(_ listening: String, _ replies: Int, _ speaking: String = "", _ messages: Int = 0) throws {
            func words(_ text: String) -> [UInt8] { encode(text.split(separator: " ").map { Array($0.utf8) }) }
            if !listening.isEmpty {
                let expected = try listeners.0.replies(to: words(listening), count: replies)
                #expect(try listeners.1.replies(to: words(listening), count: replies) == expected, "\(listening)")
            }
            guard !speaking.isEmpty else { return }
            let expected = try speakers.0.replies(to: words(speaking), count: 1)
            #expect(try speakers.1.replies(to: words(speaking), count: 1) == expected, "\(speaking)")
            guard messages > 0 else { return }
            // Of several patterns any may come first: Redis has them in a hash table.
            let (theirs, ours) = (
                try listeners.0.replies(to: [], count: messages), try listeners.1.replies(to: [], count: messages)
            )
            #expect(Set(ours) == Set(theirs), "\(speaking)")
        }
        try compare("SUBSCRIBE a b a", 3, "PUBLISH a hello", 1)
        try compare("PING", 1, "PUBLISH nobody hello")
        try compare("PING x", 1, "PUBSUB NUMSUB a b c")
        try compare("GET x", 1, "PUBSUB CHANNELS a*")
        try compare("PSUBSCRIBE a* ?", 2, "PUBLISH a twice", 3)
        try compare("", 0, "PUBSUB NUMPAT")
        try compare("UNSUBSCRIBE a x", 2, "PUBLISH a once", 2)
        try compare("PUNSUBSCRIBE a*", 1, "PUBLISH a once", 1)
        try compare("SSUBSCRIBE s", 1, "SPUBLISH s shard", 1)
        try compare("", 0, "PUBSUB SHARDNUMSUB s a")
        try compare("SUNSUBSCRIBE", 1, "SPUBLISH s nobody")
        try compare("UNSUBSCRIBE", 1, "PUBLISH b pattern", 1)
        try compare("PUNSUBSCRIBE", 1, "PUBLISH b nobody")
        try compare("PUNSUBSCRIBE", 1, "PUBSUB CHANNELS")
        try compare("GET x", 1, "PUBSUB NUMPAT")
    }

    /// Who goes is not counted any more.
    @Test func whoWantsNoRepliesHearsOfItsSubscriptions() throws {
        let pair = try ServerPair(version: "3")
        defer { pair.stop() }
        for socket in [pair.theirs, pair.ours] {
            _ = socket.push(encode(["CLIENT", "REPLY", "OFF"].map { Array($0.utf8) }))
        }
        for verb in ["SUBSCRIBE", "UNSUBSCRIBE"] { try pair.compare([verb, "a"].map { Array($0.utf8) }) }
    }

    @Test func subscriptionsFitIntoCommandsOfTheLog() throws {
        let server = try TestServer()
        defer { try? server.stop() }
        let socket = try server.connect()
        socket.patienceSeconds = 120
        let isRefused = try socket.ask("SUBSCRIBE", String(repeating: "c", count: 15 << 20)).hasPrefix("-ERR a channel")
        #expect(isRefused)
        #expect(try socket.ask("SUBSCRIBE", "c").hasSuffix(":1\r\n"))
        var subscribers = Subscribers()
        for byte in UInt8(0)..<3 {
            subscribers.want(
                Subscription(space: .default, kind: .channel, name: Array(repeating: byte, count: 5 << 20)), 1)
        }
        let said = subscribers.nextToSay.count
        #expect(said == 2)
    }

    /// The pipelines end with a reply that has a known place, so nothing can be missing or extra.
    @Test(arguments: ["2", "3"], [false, true])
    func pipelinesAreAnsweredInRedisOrder(version: String, isDeferred: Bool) throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: isDeferred)
        defer { try? server.stop() }
        var random = Random(seed: 78)
        var requests = "HELLO \(version)\r\n"
        for _ in 0..<600 {
            let verb = ["", "P", "S"][random.index(below: 3)] + (random.chance(1, in: 2) ? "SUBSCRIBE" : "UNSUBSCRIBE")
            switch random.index(below: 20) {
            case 0: requests += "PING\r\n"
            case 1: requests += "INCR n\r\n"
            case 2: requests += "SUBSCRIBE\r\n"
            // Redis ends several in the order of a hash table, so at most one is left.
            case 3: requests += "UNSUBSCRIBE a b\r\nSUBSCRIBE c\r\nUNSUBSCRIBE\r\nUNSUBSCRIBE\r\n"
            case 4, 5: requests += "\(verb) a c a\r\n"
            default: requests += "\(verb) \(["a", "b", "c"][random.index(below: 3)])\r\n"
            }
        }
        let transcripts = try [reference.connect(), server.connect()].map { socket in
            let replies = try socket.rest(after: Array("\(requests)QUIT\r\n".utf8))
            // The reply to HELLO names the server.
            return replies.withUnsafeBytes { String(decoding: $0[(replyEnd($0, from: 0) ?? 0)...], as: UTF8.self) }
        }
        #expect(transcripts[0].hasSuffix("+OK\r\n") && transcripts[1] == transcripts[0])
    }

    @Test(arguments: ["", "P", "S"]) func aPipelineOfSubscriptionsIsOneCommandForEachRead(kind: String) throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (listener, speaker) = (try server.connect(), try server.connect())
        for (verb, listeners) in [("SUBSCRIBE", 1), ("UNSUBSCRIBE", 0)] {
            let before = try server.inspect { _, backend in backend.index }
            let requests = (0..<2000).flatMap { encode([Array("\(kind)\(verb)".utf8), Array("c\($0)".utf8)]) }
            let names = try listener.replies(to: requests, count: 2000).map { Reply($0).elements[1].bytes }
            #expect(names == (0..<2000).map { Array("c\($0)".utf8) })
            #expect(try server.inspect { _, backend in backend.index } - before < 20)
            #expect(try speaker.ask(kind == "S" ? "SPUBLISH" : "PUBLISH", "c1999", "x") == ":\(listeners)\r\n")
            if listeners > 0 { _ = try listener.replies(to: [], count: 1) }
        }
    }

    @Test func moreNamesThanOneCommandTakesAreAllCountedWhenConfirmed() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (listener, names) = (try server.connect(), (0..<10_100).map { Array("\($0)".utf8) })
        _ = try listener.replies(to: encode([Array("PSUBSCRIBE".utf8)] + names), count: names.count)
        #expect(try server.connect().ask("PUBSUB", "NUMPAT") == ":10100\r\n")
    }

    @Test func aClientThatIsClosedWhileItUnsubscribesIsCountedOffOnce() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (staying, leaving) = (try server.connect(), try server.connect())
        for listener in [staying, leaving] { _ = try listener.ask("SUBSCRIBE", "a") }
        try server.inspect { _, backend in backend.isHeld = true }
        try leaving.pushAll(Array("UNSUBSCRIBE a\r\n".utf8))
        while try !server.inspect({ server, _ in server.connections.values.contains(where: \.isBlocked) }) {}
        try server.inspect { server, _ in server.connections.values.first(where: \.isBlocked)?.close() }
        while try server.inspect({ server, _ in server.connections.count }) > 1 {}
        try server.inspect { _, backend in backend.isHeld = false }
        #expect(try server.connect().ask("PUBSUB", "NUMSUB", "a") == "*2\r\n$1\r\na\r\n:1\r\n")
    }

    @Test func endingManyPatternsLeavesTheOthers() throws {
        let server = try TestServer()
        defer { try? server.stop() }
        let socket = try server.connect()
        let patterns = (0..<1000).map { Array("device:\($0):*".utf8) }
        _ = try socket.replies(to: encode([Array("PSUBSCRIBE".utf8)] + patterns), count: 1000)
        _ = try socket.replies(to: encode([Array("PUNSUBSCRIBE".utf8)] + patterns[..<900]), count: 900)
        let publisher = try server.connect()
        #expect(try publisher.ask("PUBSUB", "NUMPAT") == ":100\r\n")
        #expect(try publisher.ask("PUBLISH", "device:899:a", "x") == ":0\r\n")
        #expect(try publisher.ask("PUBLISH", "device:999:a", "x") == ":1\r\n")
    }

    @Test func aClosedConnectionListensNoMore() throws {
        let server = try TestServer()
        defer { try? server.stop() }
        let (gone, speaker) = (try server.connect(), try server.connect())
        _ = try gone.ask("SUBSCRIBE", "a")
        #expect(try speaker.ask("PUBLISH", "a", "x") == ":1\r\n")
        gone.close()
        while try speaker.ask("PUBSUB", "NUMSUB", "a") != "*2\r\n$1\r\na\r\n:0\r\n" {}
        #expect(try speaker.ask("PUBLISH", "a", "x") == ":0\r\n")
    }

    /// A message in a transaction comes after the writes before it, and in the order of the log.
    @Test func messagesKeepTheirOrder() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (listener, speaker) = (try server.connect(), try server.connect())
        _ = try listener.ask("SUBSCRIBE", "a")
        var requests: [UInt8] = []
        for at in 0..<2000 { requests += encode(["PUBLISH", "a", "\(at)"].map { Array($0.utf8) }) }
        _ = try speaker.replies(to: requests, count: 2000)
        let messages = try listener.replies(to: [], count: 2000).map { Reply($0).elements.last!.bytes }
        #expect(messages == (0..<2000).map { Array("\($0)".utf8) })
    }
}
