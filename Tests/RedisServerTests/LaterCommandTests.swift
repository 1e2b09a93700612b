import Cache
import Replication
import Testing

/// The differential test for the commands that Redis 7.0 lacks, with Valkey 9.1 as the reference.
@Suite(.enabled(if: ReferenceServer.valkey != nil, "no valkey-server: name one with VALKEY_SERVER"))
struct LaterCommandDifferentialTests {
    /// Times are far away, or over, so that both servers see the same whenever they run a command.
    private struct Generator {
        var random: Random

        mutating func pick(_ choices: String...) -> String { choices[Int(self.random.below(UInt64(choices.count)))] }

        mutating func fields(withValues: Bool = false) -> String {
            let count = 1 + Int(self.random.below(3))
            let words = (0..<count).map { _ in
                "f\(self.random.below(5))" + (withValues ? " \(self.random.below(9))" : "")
            }
            return "fields \(self.random.chance(1, in: 25) ? self.pick("0", "x", "7") : "\(count)") "
                + words.joined(separator: " ")
        }

        mutating func seconds() -> String {
            self.pick("4000000000", "4000000001", "4000000002", "4000000003", "1", "-1", "x")
        }
        mutating func milliseconds() -> String { self.pick("4000000000000", "4000000000499", "4000000001500", "0") }

        mutating func time() -> String {
            self.pick("", "", "exat \(self.seconds())", "pxat \(self.milliseconds())", "px 0", "keepttl", "persist")
        }

        mutating func next() -> String {
            let (key, condition) = (
                self.pick("h", "h", "h", "g", "g", "text"), self.pick("", "", "nx", "xx", "gt", "lt", "nx gt", "xx lt")
            )
            switch self.random.below(24) {
            case 0, 1: return "hset \(key) f\(self.random.below(5)) 1 f\(self.random.below(5)) 2"
            case 2, 3: return "hexpireat \(key) \(self.seconds()) \(condition) \(self.fields())"
            case 4: return "hpexpireat \(key) \(self.milliseconds()) \(condition) \(self.fields())"
            case 5:
                return
                    "\(self.pick("hexpire", "hpexpire")) \(key) \(self.pick("0", "-1")) \(condition) \(self.fields())"
            case 6, 7, 8: return "\(self.pick("hexpiretime", "hpexpiretime")) \(key) \(self.fields())"
            case 9: return "hpersist \(key) \(self.fields())"
            case 10, 11: return "hgetex \(key) \(self.time()) \(self.fields())"
            case 12, 13, 14:
                let only = self.pick("", "", "", "fnx", "fxx", "nx", "xx", "fnx fxx")
                return "hsetex \(key) \(only) \(self.time()) \(self.fields(withValues: true))"
            case 15: return "hgetdel \(key) \(self.fields())"
            case 16:
                return self.pick(
                    "hincrby \(key) f1 1", "hdel \(key) f2", "hsetnx \(key) f3 1", "hincrbyfloat \(key) f0 1")
            case 17: return self.pick("hlen \(key)", "exists \(key)", "hmget \(key) f0 f1 f2 f3 f4", "copy h g replace")
            case 18: return "hscan \(key) 0 match f1 \(self.pick("", "novalues"))"
            case 19: return self.pick("zadd z 1.5 a 2 b", "zrem z a", "sadd s a", "sscan s 0 novalues")
            case 20:
                return
                    "\(self.pick("zrank", "zrevrank")) z \(self.pick("a", "b")) \(self.pick("withscore", "", "x", "x y"))"
            case 21:
                return self.pick(
                    "xadd x 7-* f v", "xadd x 7-* f v", "xtrim x maxlen ~ 0", "xread count 2 streams x y + +")
            case 22: return self.pick("waitaof 0 0 0", "waitaof 2 0 0", "client no-touch on", "client no-touch x")
            default:
                return self.pick(
                    "rpush l a", "lpos l a rank \(Int64.min)", "eval return(server.call('blpop','l',0)) 0",
                    "eval return(redis.call('xread','block',0,'streams','x','+')) 0")
            }
        }
    }

    private func ask(_ socket: ClientSocket, _ lines: [String]) throws -> [String] {
        let request = lines.flatMap { encode($0.split(separator: " ").map { Array($0.utf8) }) }
        return try socket.replies(to: request, count: lines.count).map { String(decoding: $0, as: UTF8.self) }
    }

    @Test(arguments: ["2", "3"]) func repliesAreTheSameBytes(version: String) throws {
        let reference = try ReferenceServer(isValkey: true)
        let server = try TestServer(isDeferred: version == "3")
        defer { try? server.stop() }
        let (theirs, ours) = (try reference.connect(), try server.connect())
        for socket in [theirs, ours] { _ = try self.ask(socket, ["hello \(version)", "set text x"]) }
        var generator = Generator(random: Random(seed: DifferentialTests.seed + UInt64(version)!))
        for _ in 0..<100 {
            let lines = (0..<100).map { _ in generator.next() }
            for (line, (expected, given)) in try zip(lines, zip(self.ask(theirs, lines), self.ask(ours, lines))) {
                // Here the first number is 1: nothing is acknowledged before it is on a disk.
                let wanted = line == "waitaof 0 0 0" ? "*2\r\n:1\r\n:0\r\n" : expected
                try #require(given == wanted, "seed \(DifferentialTests.seed): \(line)")
            }
        }
    }

    @Test func consumersAreSeenAlike() throws {
        let reference = try ReferenceServer(isValkey: true)
        let server = try TestServer()
        defer { try? server.stop() }
        let (theirs, ours) = (try reference.connect(), try server.connect())
        var generator = Generator(random: Random(seed: DifferentialTests.seed))
        let lines = (0..<3000).map { _ in
            let (name, id) = (generator.pick("a", "b", "c"), "7-\(generator.random.below(4))")
            let rare = generator.pick(
                "del s", "xsetid s \(id)", "xsetid s x", "xdel s \(id)", "xread streams s t 0",
                "xreadgroup group g a streams s t >")
            return generator.pick(
                rare, rare, "xgroup create s g 0 mkstream", "xadd s 7-* f v", "xinfo consumers s g",
                "xinfo consumers s g",
                "xgroup createconsumer s g \(name)", "xgroup delconsumer s g \(name)", "xclaim s g \(name) 0 \(id)",
                "xautoclaim s g \(name) 0 \(id)", "xreadgroup group g \(name) streams s 0",
                "xreadgroup group g \(name) streams s >", "xreadgroup group g \(name) noack streams s >")
        }
        func withoutTimes(_ reply: String) -> [Substring] {
            let words = reply.split(separator: "\r\n")
            return zip([""] + words, words).map { ($0 == "idle" || $0 == "inactive") && $1 != ":-1" ? "time" : $1 }
        }
        for (line, (expected, given)) in try zip(lines, zip(self.ask(theirs, lines), self.ask(ours, lines))) {
            try #require(withoutTimes(given) == withoutTimes(expected), "seed \(DifferentialTests.seed): \(line)")
        }
    }

    @Test func timesToLiveAndDumpsAgree() throws {
        let reference = try ReferenceServer(isValkey: true)
        let server = try TestServer()
        defer { try? server.stop() }
        let (theirs, ours) = (try reference.connect(), try server.connect())
        let lines = [
            "hsetex h ex 1000 fields 2 a 1 b 2", "hexpire h 2000 gt fields 1 a", "hpexpire h 3000000 lt fields 1 b",
            "hgetex h ex 4000 fields 1 b",
        ]
        #expect(try self.ask(theirs, lines) == self.ask(ours, lines))
        for (command, tolerance) in [("httl", 60), ("hpttl", 60_000)] {
            let times = try [theirs, ours].map { Reply(Array(try $0.ask(command, "h", "fields", "2", "a", "b").utf8)) }
            for case (.integer(let expected), .integer(let given)) in zip(times[0].elements, times[1].elements) {
                #expect(abs(expected - given) < tolerance)
            }
            #expect(times[1].elements.count == 2)
        }
        let dump = Reply(try theirs.replies(to: encode([Array("dump".utf8), Array("h".utf8)]), count: 1)[0]).bytes
        _ = try ours.replies(to: encode(["restore", "copy", "0"].map { Array($0.utf8) } + [dump]), count: 1)
        #expect(
            try self.ask(ours, ["hpexpiretime copy fields 2 a b"]) == self.ask(theirs, ["hpexpiretime h fields 2 a b"]))
    }

    @Test func trackingIsAnsweredAlike() throws {
        let reference = try ReferenceServer(isValkey: true)
        let server = try TestServer()
        defer { try? server.stop() }
        let (theirs, ours) = (try reference.connect(), try server.connect())
        var generator = Generator(random: Random(seed: DifferentialTests.seed))
        let lines = (0..<2000).map { _ in
            let option = generator.pick(
                "", "optin", "optout", "noloop", "bcast", "bcast prefix a", "bcast prefix ab prefix b", "prefix a",
                "redirect 999", "x")
            return generator.pick(
                "client tracking on \(option)", "client tracking on \(option)", "client tracking off",
                "client caching yes",
                "client caching no", "client trackinginfo", "client getredir", "ping")
        }
        for (line, (expected, given)) in try zip(lines, zip(self.ask(theirs, lines), self.ask(ours, lines))) {
            try #require(given == expected, "seed \(DifferentialTests.seed): \(line)")
        }
    }
}
