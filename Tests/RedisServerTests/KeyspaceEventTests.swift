import Cache
import Testing

@testable import RedisServer

/// Keyspace notifications beside redis-server's: the same events, in the same order.
@Suite struct KeyspaceEventTests {
    private static func words(_ text: String) -> [UInt8] { encode(text.split(separator: " ").map { Array($0.utf8) }) }

    /// What a listener gets up to a marker.
    private static func messages(_ listener: ClientSocket) throws -> [String] {
        var messages: [String] = []
        while true {
            let message = Reply(try listener.replies(to: [], count: 1)[0]).elements
            let text = message.dropFirst(2).map { String(decoding: $0.bytes, as: UTF8.self) }.joined(separator: " ")
            if text.hasPrefix("marker") { return messages }
            messages.append(text)
        }
    }

    private static let commands = [
        "SET a 1", "SET a 1 EX 100", "SET a 2 KEEPTTL", "SET a 3 XX GET", "SET a 3 NX", "SETNX a 1", "SETNX b 1",
        "SETEX a 100 1", "PSETEX a 100000 1", "GETSET a 2", "GETEX a", "GETEX a EX 100", "GETEX a PERSIST",
        "GETEX a PERSIST",
        "MSET a 1 c 2", "MSETNX a 1 d 2", "INCR a", "DECRBY a 3", "INCRBYFLOAT a 1.5", "APPEND a x", "SETRANGE a 2 y",
        "EXPIRE a 100", "EXPIRE a 50 GT", "PERSIST a", "PERSIST a", "PEXPIREAT a 1", "GETDEL b", "GETDEL b",
        "DEL c nothing",
        "SET a 1", "COPY a b", "COPY a b", "RENAME a c", "RENAME b c", "RENAMENX c a", "MOVE a 3", "SELECT 3",
        "MOVE a 0",
        "SELECT 0", "UNLINK a", "HSET h a 1 b 2", "HSET h a 1", "HSETNX h a 2", "HSETNX h c 2", "HMSET h a 1",
        "HINCRBY h a 2", "HINCRBYFLOAT h a 2", "HDEL h x", "HDEL h a", "HDEL h b c", "RPUSH l 1 2 3 4 5 6", "LPUSH l 0",
        "LPUSHX l 0", "LPUSHX nothing 0", "LINSERT l BEFORE 3 x", "LINSERT l BEFORE nothing x", "LSET l 0 y", "LPOP l",
        "RPOP l 2", "LREM l 0 x", "LREM l 0 nothing", "LTRIM l 0 10", "LTRIM l 0 1", "LMOVE l m LEFT RIGHT",
        "RPOPLPUSH l m", "LMOVE m m RIGHT LEFT", "BLMOVE m l LEFT LEFT 0", "LMPOP 2 nothing l LEFT", "BLPOP m 0",
        "RPUSH l 1", "BRPOP l 0", "RPUSH l 1", "LTRIM l 1 0", "SADD s a b c", "SADD s a", "SREM s x", "SREM s a",
        "SADD t b x", "SMOVE s t b", "SMOVE s t c", "SMOVE s t c", "SADD s x y", "SINTERSTORE u s t",
        "SINTERSTORE u s no",
        "SUNIONSTORE u s t", "SDIFFSTORE u s s", "SPOP s", "SPOP s 10", "ZADD z 1 a 2 b 3 c", "ZADD z 1 a",
        "ZADD z CH 2 a", "ZADD z INCR 2 a", "ZINCRBY z 2 a", "ZREM z nothing", "ZREM z a", "ZADD z 1 a 4 d 5 e 6 f",
        "ZPOPMIN z", "ZPOPMAX z", "ZMPOP 1 z MIN", "BZPOPMIN z 0", "ZREMRANGEBYRANK z 0 0", "ZREMRANGEBYSCORE z 0 100",
        "ZADD z 1 a 2 b", "ZUNIONSTORE y 1 z", "ZINTERSTORE y 2 z y", "ZDIFFSTORE y 2 z z", "ZRANGESTORE y z 0 -1",
        "ZRANGESTORE y z 5 6", "ZREMRANGEBYLEX z - +", "XADD x 1-1 a b", "XADD x MAXLEN = 1 2-1 a b",
        "XADD x NOMKSTREAM 3-1 a b", "XDEL x 3-1", "XDEL x 3-1", "XTRIM x MAXLEN 5", "XTRIM x MAXLEN 0",
        "XGROUP CREATE x g 0", "XGROUP CREATECONSUMER x g Bob", "XGROUP CREATECONSUMER x g Bob", "XADD x 4-1 a b",
        "XREADGROUP GROUP g Alice STREAMS x >", "XCLAIM x g Mike 0 4-1", "XACK x g 4-1", "XGROUP SETID x g 0",
        "XGROUP DELCONSUMER x g Bob", "XGROUP DELCONSUMER x g Bob", "XGROUP DESTROY x g", "XGROUP DESTROY x g",
        "XSETID x 9-9", "FLUSHALL", "EVAL redis.call('set','a',1)redis.call('del','a') 0",
    ]

    @Test func tooManyEventsOfOneScriptEndOnlyTheirSubscribers() throws {
        let server = try TestServer(isDeferred: true)
        defer { try? server.stop() }
        let (speaker, worker) = (try server.connect(), try server.connect())
        func listener(_ command: String, _ name: String) throws -> ClientSocket {
            let socket = try server.connect()
            _ = try socket.ask(command, name)
            return socket
        }
        let affected = [
            try listener("SUBSCRIBE", "__keyevent@0__:lpush"), try listener("PSUBSCRIBE", "_?keyevent@0__:lpush"),
        ]
        let others = [try listener("SUBSCRIBE", "news"), try listener("PSUBSCRIBE", "news*")]
        _ = try speaker.ask("CONFIG", "SET", "notify-keyspace-events", "KEA")
        _ = try worker.replies(to: Self.words("PING") + Self.words("BLPOP jobs 0"), count: 1)
        let script = "for i = 1, 70 do redis.call('sadd', KEYS[1], i) end return redis.call('lpush', 'jobs', 'a')"
        #expect(try speaker.ask("EVAL", script, "1", String(repeating: "k", count: 1 << 20)) == ":1\r\n")
        #expect(try worker.replies(to: [], count: 1) == [Self.words("jobs a")])
        for socket in affected { #expect(try socket.rest(after: []).isEmpty) }
        for socket in others { #expect(try socket.ask("PING").contains("pong")) }

        let later = try listener("SUBSCRIBE", "__keyevent@0__:lpush")
        _ = try speaker.ask("LPUSH", "jobs", "b")
        #expect(try later.replies(to: [], count: 1) == [Self.words("message __keyevent@0__:lpush jobs")])
    }

    @Test(arguments: ["KEA", "KEAn", "Kg$", "Elz"])
    func eventsAreRedisEvents(flags: String) throws {
        let reference = try ReferenceServer()
        let server = try TestServer(isDeferred: flags == "KEAn")
        defer { try? server.stop() }
        let listeners = [try reference.connect(), try server.connect()]
        let speakers = [try reference.connect(), try server.connect()]
        for listener in listeners { _ = try listener.ask("PSUBSCRIBE", "*") }
        func ask(_ command: String) throws -> [[String]] {
            for speaker in speakers {
                _ = try speaker.replies(to: Self.words(command), count: 1)
                _ = try speaker.ask("PUBLISH", "marker", "")
            }
            return try listeners.map(Self.messages)
        }
        #expect(try ask("CONFIG SET notify-keyspace-events \(flags)") == [[], []])
        for command in Self.commands {
            let events = try ask(command)
            #expect(events[1] == events[0], "\(command)")
        }
        #expect(
            try speakers[1].ask("CONFIG", "GET", "notify-keyspace-events")
                == speakers[0].ask("CONFIG", "GET", "notify-keyspace-events"))
        #expect(
            try speakers[1].ask("CONFIG", "SET", "notify-keyspace-events", "KEy")
                == speakers[0].ask("CONFIG", "SET", "notify-keyspace-events", "KEy"))
    }

    /// Nobody has to ask for the key, nor to write anything.
    @Test func whatExpiresIsToldSoon() throws {
        let server = try TestServer()
        defer { try? server.stop() }
        let (listener, speaker) = (try server.connect(), try server.connect())
        _ = try speaker.ask("CONFIG", "SET", "notify-keyspace-events", "Ex")
        _ = try listener.ask("PSUBSCRIBE", "__keyevent@*")
        _ = try speaker.ask("SELECT", "5")
        _ = try speaker.ask("PSETEX", "a", "20", "x")
        let message = Reply(try listener.replies(to: [], count: 1)[0]).elements.dropFirst(2).map(\.bytes)
        #expect(message == [Array("__keyevent@5__:expired".utf8), Array("a".utf8)])
    }
}
