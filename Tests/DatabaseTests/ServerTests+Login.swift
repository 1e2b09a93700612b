import Digests
import Glibc
import PostgresServer
import Testing

/// What happens before a client has a session.
extension ServerTests {
    private static func options(password: String? = nil, loginMilliseconds: Int = 60_000) -> PostgresServer.Options {
        var options = PostgresServer.Options(host: "127.0.0.1", port: 0, password: password)
        options.loginMilliseconds = loginMilliseconds
        return options
    }

    @Test(arguments: [(2, ""), (0, "_pq_.later")] as [(UInt8, String)])
    func aLaterProtocolIsNegotiatedDown(minor: UInt8, option: String) async throws {
        try await Self.withServer { _, ports in
            let words = ["user", "ada", "database", "shop"] + (option.isEmpty ? [] : [option, "on"])
            let client = try WireClient(port: ports[0], sending: WireClient.start(words, minor: minor))
            let (kind, body) = try client.next()
            let options: [UInt8] = option.isEmpty ? [0] : [1] + Array(option.utf8) + [0]
            #expect(kind == "v")
            #expect(body == [0, 3, 0, 0, 0, 0, 0] + options)
            #expect(try client.answer().status == "I")
        }
    }

    /// Silent from the start, in the middle of its first packet, and when it is asked for the password.
    @Test(arguments: [[], [0, 0], WireClient.start(["user", "ada"])] as [[UInt8]])
    func aClientThatDoesNotLogInIsEnded(first: [UInt8]) async throws {
        try await Self.withServer(options: Self.options(password: "secret", loginMilliseconds: 200)) { _, ports in
            let client = try WireClient(port: ports[0], sending: first)
            #expect(try client.answer(until: "E").errors == ["57014"])
            #expect(throws: WireClient.Ended.self) { try client.next() }
        }
    }

    @Test func theLoginLimitsEndWithTheLogin() async throws {
        try await Self.withServer(options: Self.options(loginMilliseconds: 1000)) { _, ports in
            let client = try Self.connect(ports[0])
            #expect(try client.query("select pg_sleep(1.1)").errors == [])
            #expect(try client.run("select length($1)", [String(repeating: "a", count: 100_000)]).rows == [["100000"]])
        }
    }

    @Test func aClientSendsLittleBeforeItLogsIn() async throws {
        try await Self.withServer(options: Self.options(password: "secret")) { _, ports in
            // Requests for TLS, each of which is answered with one byte.
            let request: [UInt8] = [0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f]
            let asking = try WireClient(
                port: ports[0], sending: Array(repeating: request, count: 10_000).flatMap { $0 })
            #expect((8192..<8400).contains(asking.drain()))
            // A password message that claims to have 16 MiB.
            let claiming = try WireClient(
                port: ports[0], sending: WireClient.start(["user", "ada"]) + [112, 1, 0, 0, 0])
            #expect(try claiming.answer(until: "E").errors == ["08P01"])
        }
    }

    @Test(arguments: [
        ("gru\u{308}n", "gr\u{fc}n", true), ("a\u{a0}b\u{ad}", "a b", true), ("m\u{b2}\u{ff21}", "m2A", true),
        ("m\u{b2}", "m\u{b2}", true), ("m\u{b2}", "m3", false), ("\u{ad}", "", false),
    ])
    func aPasswordIsPrepared(password: String, used: String, isTaken: Bool) async throws {
        try await Self.withServer(options: Self.options(password: password)) { _, ports in
            let client = try WireClient(port: ports[0])
            _ = try client.next()
            client.message("p", Array("SCRAM-SHA-256\0".utf8), [0, 0, 0, 9], Array("n,,n=,r=x".utf8))
            let challenge = String(decoding: try client.next().body.dropFirst(4), as: UTF8.self)
            let fields = challenge.split(separator: ",").map { String($0.dropFirst(2)) }
            let salt = try #require(Base64.decode(fields[1]))
            let key = HMACSHA256.code(
                of: Array("Client Key".utf8), key: SHA256.salted(Array(used.utf8), salt: salt, iterations: 4096))
            let last = "c=biws,r=\(fields[0])"
            let signature = HMACSHA256.code(of: Array("n=,r=x,\(challenge),\(last)".utf8), key: SHA256.digest(of: key))
            client.message("p", Array("\(last),p=\(Base64.encode(zip(key, signature).map { $0 ^ $1 }))".utf8))
            #expect(try client.next().kind == (isTaken ? "R" : "E"))
        }
    }

    @Test func backslashesStayPlain() async throws {
        try await Self.withServer { _, ports in
            let answer = try Self.connect(ports[0]).query("set standard_conforming_strings = off")
            #expect(answer.errors == ["0A000"])
        }
    }
}
