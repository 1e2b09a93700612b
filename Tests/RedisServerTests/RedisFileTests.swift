import Glibc
import Testing

@testable import Cache
@testable import RedisServer

/// Whole datasets between Redis and this, as files (`dump.rdb`).
@Suite struct RedisFileTests {
    private static let fill: [String] = {
        let text = String(repeating: "packed_", count: 20)
        let many = (0..<700).map { "member:\($0)" }
        let numbers = ["0", "1", "-1", "127", "128", "-4096", "4095", "40000", "-8388608", "2147483648", text]
        var lines = [
            "SET text \(text)", "SET number -70000", "SET soon x EX 1000", "SET gone x PX 1",
            "RPUSH list \(numbers.joined(separator: " "))", "RPUSH long \(many.joined(separator: " "))",
            "SADD integers 1 -5 70000", "SADD words a 1 \(text)", "SADD large \(many.joined(separator: " "))",
            "HSET hash a 1 b \(text)", "HSET wide \(many.joined(separator: " "))", "PEXPIREAT wide 4102444800000",
            "ZADD scores 1.5 a -inf b 3 \(text)",
            "ZADD ranks \(many.enumerated().map { "\($0.offset).25 \($0.element)" }.joined(separator: " "))",
            "XADD empty 5-1 a b", "XDEL empty 5-1",
        ]
        for at in 1...250 {
            lines.append("XADD stream \(at)-\(at % 5) " + (at % 7 == 0 ? "other \(at)" : "name \(text) number \(at)"))
        }
        lines += [
            "XDEL stream 3-3 200-0", "XGROUP CREATE stream workers 0", "XGROUP CREATE stream idle 100-0",
            "XGROUP CREATECONSUMER stream workers nobody",
            "XREADGROUP GROUP workers anna COUNT 12 STREAMS stream >",
            "XREADGROUP GROUP workers ben COUNT 3 STREAMS stream >",
            "XACK stream workers 2-2", "XDEL stream 5-0", "SELECT 3", "SET elsewhere 1", "SELECT 0",
            "FUNCTION LOAD #!lua~name=mine\nredis.register_function('one',function()~return~1~end)",
        ]
        return lines
    }()

    private static let looks: [String] = [
        "GET text", "GET number", "GET gone", "PEXPIRETIME wide", "LRANGE list 0 -1", "LRANGE long 0 -1",
        "SORT integers", "SORT words ALPHA", "SORT large ALPHA", "HMGET hash a b", "HLEN wide", "HGET wide member:600",
        "ZRANGE scores 0 -1 WITHSCORES", "ZRANGE ranks 0 -1 WITHSCORES", "XRANGE stream - +", "XINFO GROUPS stream",
        "XPENDING stream workers", "XREADGROUP GROUP workers anna STREAMS stream 0", "XLEN empty", "XADD empty 5-1 a b",
        "TYPE empty",
        "XREADGROUP GROUP workers carl COUNT 3 STREAMS stream >", "FCALL one 0", "SELECT 3", "GET elsewhere", "DBSIZE",
        "SELECT 0",
    ]

    private static func words(_ line: String) -> [[UInt8]] {
        line.split(separator: " ").map { Array($0.replacing("~", with: " ").utf8) }
    }

    private static func run(_ lines: [String], at socket: ClientSocket) throws {
        for line in lines {
            let reply = try socket.replies(to: encode(Self.words(line)), count: 1)[0]
            #expect(reply.first != UInt8(ascii: "-"), "\(line.prefix(60)): \(String(decoding: reply, as: UTF8.self))")
        }
    }

    private static func compare(
        _ ours: ClientSocket, _ theirs: ClientSocket, _ looks: [String] = Self.looks
    ) throws {
        for look in looks {
            let request = encode(Self.words(look))
            let (given, expected) = (
                try ours.replies(to: request, count: 1)[0], try theirs.replies(to: request, count: 1)[0]
            )
            #expect(
                given == expected,
                "\(look): \(String(decoding: given.prefix(600), as: UTF8.self)) for \(String(decoding: expected.prefix(600), as: UTF8.self))"
            )
        }
    }

    /// What this server has, as it is exported.
    static func export(_ server: TestServer, blockBytes: Int) throws -> [UInt8] {
        try server.inspect { _, backend in
            Result {
                var writer = RedisFileWriter()
                var file: [UInt8] = []
                backend.machine.beginCheckpoint()
                var isMore = true
                while isMore {
                    var block: [UInt8] = []
                    isMore = backend.machine.nextCheckpointBlock(into: &block, maxBytes: blockBytes)
                    file += try block.withUnsafeBytes { try writer.take($0) }
                }
                return file + (try writer.end())
            }
        }.get()
    }

    @Test(arguments: [100, 65536]) func redisReadsWhatIsExported(blockBytes: Int) throws {
        let server = try TestServer()
        defer { try? server.stop() }
        let ours = try server.connect()
        try Self.run(Self.fill, at: ours)
        let file = try Self.export(server, blockBytes: blockBytes)
        let directory = try ReferenceServer.temporaryDirectory()
        let path = "\(directory)/dump.rdb"
        defer {
            unlink(path)
            rmdir(directory)
        }
        let out = try #require(fopen(path, "w"))
        #expect(fwrite(file, 1, file.count, out) == file.count)
        fclose(out)
        let reference = try ReferenceServer(["--dir", directory])
        try Self.compare(ours, reference.connect())
    }

    @Test func whatRedisHasSavedIsImported() throws {
        let directory = try ReferenceServer.temporaryDirectory()
        let path = "\(directory)/dump.rdb"
        defer {
            unlink(path)
            rmdir(directory)
        }
        let reference = try ReferenceServer(["--dir", directory])
        let theirs = try reference.connect()
        try Self.run(Self.fill + ["SAVE"], at: theirs)
        let saved = try #require(fopen(path, "r"))
        let bytes = [UInt8](unsafeUninitializedCapacity: 1 << 24) { $1 = fread($0.baseAddress, 1, $0.count, saved) }
        fclose(saved)
        let server = try TestServer()
        defer { try? server.stop() }
        let ours = try server.connect()
        try Self.load(bytes, into: ours)
        try Self.compare(ours, theirs)
    }

    /// Each command of a file is sent twice where that changes nothing.
    static func load(_ bytes: [UInt8], into socket: ClientSocket) throws {
        try bytes.withUnsafeBytes { bytes in
            let file = RedisFile(bytes)
            try file.check()
            try file.forEach { part in
                func run(_ words: [[UInt8]]) throws {
                    let reply = try socket.replies(to: encode(words), count: 1)[0]
                    #expect(reply.first != UInt8(ascii: "-"), "\(String(decoding: reply, as: UTF8.self))")
                }
                switch part {
                case .space, .missingShard: break
                case .time(let time): #expect(time > 1_700_000_000)
                case .function(let code): try run([Array("FUNCTION".utf8), Array("LOAD".utf8), code])
                case .value(let value):
                    try run([Array("SELECT".utf8), Array("\(value.database)".utf8)])
                    try value.forEachCommand {
                        try run($0)
                        if $0[0] != Array("XGROUP".utf8), $0[0] != Array("XADD".utf8) { try run($0) }
                    }
                }
            }
            try Self.run(["SELECT 0"], at: socket)
        }
    }

    /// They come in parts, of which each may come twice.
    @Test func largeValuesAreImported() throws {
        let directory = try ReferenceServer.temporaryDirectory()
        let path = "\(directory)/dump.rdb"
        defer {
            unlink(path)
            rmdir(directory)
        }
        let reference = try ReferenceServer(["--dir", directory, "--rdbcompression", "no"])
        let theirs = try reference.connect()
        let script = """
            redis.call('SET','string',string.rep('0123456789',250000)) for~i=1,25000~do
            redis.call('RPUSH','list',i..'0123456789')redis.call('SADD','set',i..'0123456789')
            redis.call('HSET','hash',i,'0123456789')redis.call('ZADD','ranks',i/4,i..'0123456789')end
            for~i=1,2500~do~redis.call('XADD','stream',i..'-1','name',string.rep('x',2000))end
            """.split(whereSeparator: \.isWhitespace).joined(separator: "~")
        let lines = [
            "EVAL \(script) 0", "PEXPIREAT list 4102444800000", "XGROUP CREATE stream workers 100-0",
            "XREADGROUP GROUP workers anna COUNT 5 STREAMS stream >", "XDEL stream 2500-1", "SAVE",
        ]
        try Self.run(lines, at: theirs)
        let saved = try #require(fopen(path, "r"))
        let bytes = [UInt8](unsafeUninitializedCapacity: 1 << 25) { $1 = fread($0.baseAddress, 1, $0.count, saved) }
        fclose(saved)
        let server = try TestServer()
        defer { try? server.stop() }
        let ours = try server.connect()
        try Self.load(bytes, into: ours)
        try Self.compare(
            ours, theirs,
            [
                "STRLEN string", "GETRANGE string 1048570 1048590", "LLEN list", "LRANGE list 9990 10010",
                "PEXPIRETIME list", "SCARD set", "SISMEMBER set 250000123456789", "HLEN hash", "HGET hash 25000",
                "ZCARD ranks", "ZRANGE ranks 12000 12010 WITHSCORES", "XLEN stream", "XRANGE stream 2498 +",
                "XINFO GROUPS stream", "XPENDING stream workers", "XADD stream 2500-1 a b",
            ])
    }

    /// As Redis up to 6.2 packs values: 7.0 reads that too.
    @Test func oldKindsAreRead() throws {
        let pair = try ServerPair(version: "2")
        defer { pair.stop() }
        func string(_ bytes: [UInt8]) -> [UInt8] { [UInt8(bytes.count)] + bytes }
        /// With strings, and integers of each width; each entry says how long the one before it is.
        func ziplist(_ entries: [[UInt8]]) -> [UInt8] {
            var (body, before, tail): ([UInt8], UInt8, Int) = ([], 0, 10)
            for entry in entries {
                tail = 10 + body.count
                body += [before] + entry
                before = UInt8(1 + entry.count)
            }
            let size = UInt8(11 + body.count)
            return [size, 0, 0, 0, UInt8(tail), 0, 0, 0, UInt8(entries.count), 0] + body + [0xff]
        }
        let (a, b): ([UInt8], [UInt8]) = ([2, 0x61, 0x62], [0x40, 1, 0x62])
        let integers: [[UInt8]] = [
            [0xf1], [0xfd], [0xfe, 0x80], [0xc0, 0, 0x80], [0xf0, 0, 0, 0x80], [0xd0, 0, 0, 0, 0x80],
            [0xe0, 0, 0, 0, 0, 0, 0, 0, 0x80],
        ]
        let values: [(RedisKind, [UInt8], String)] = [
            (.ziplistList, string(ziplist([a, b] + integers)), "LRANGE key 0 -1"),
            (.ziplists, [2] + string(ziplist([a])) + string(ziplist(integers)), "LRANGE key 0 -1"),
            (.ziplistHash, string(ziplist([a, integers[1], b, a])), "HGETALL key"),
            (.ziplistSortedSet, string(ziplist([a, integers[0], b, integers[1]])), "ZRANGE key 0 -1 WITHSCORES"),
            (
                .oldSortedSet, [2] + string([0x61]) + [3, 0x31, 0x2e, 0x35] + string([0x62]) + [254],
                "ZRANGE key 0 -1 WITHSCORES"
            ),
        ]
        for (kind, bytes, look) in values {
            var dump = RedisDump()
            dump.put(kind.rawValue)
            for byte in bytes { dump.put(byte) }
            try pair.compare(Self.words("RESTORE key 0") + [dump.sealed(), Array("REPLACE".utf8)])
            try pair.compare(Self.words(look))
        }
    }
}
