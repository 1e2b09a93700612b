import PostgresServer
import Replication
import Testing

/// Conversations with damaged messages end their own connection at most.
@Suite struct PostgresProtocolFuzzTests {
    private typealias Message = (kind: Character, body: [UInt8])

    private static func text(_ text: String) -> [UInt8] { Array(text.utf8) + [0] }
    private static func number(_ value: some FixedWidthInteger) -> [UInt8] {
        withUnsafeBytes(of: value.bigEndian) { Array($0) }
    }
    private static func counted(_ bytes: [UInt8]) -> [UInt8] { self.number(Int32(bytes.count)) + bytes }
    private static func joined(_ parts: [UInt8]...) -> [UInt8] { parts.flatMap { $0 } }

    /// A value of each type, as text and in binary.
    private static let values: [(type: String, text: String, binary: [UInt8])] = [
        ("int4", "7", [0, 0, 0, 7]), ("int8", "-7", number(Int64(-7))), ("bool", "t", [1]),
        ("float8", "1.5e3", number(1.5.bitPattern)),
        ("numeric", "12.50", [0, 2, 0, 0, 0, 0, 0, 2, 0, 12, 19, 136]),
        ("numeric(6,2)", "1e2", [0, 1, 0, 0, 0, 0, 0, 0, 0, 9]),
        ("date", "2024-02-29", [0, 0, 1, 0]), ("timestamptz", "2024-02-29 12:00:00.5+02", number(Int64(1) << 49)),
        ("time", "12:00:01", number(Int64(1) << 30)), ("timetz", "12:00+02", number(Int64(1) << 30) + [0, 0, 0, 60]),
        ("interval", "1 year -2 days 03:04:05.6", number(Int64(1) << 30) + [0, 0, 0, 1, 0, 0, 0, 2]),
        ("interval(1)", "P1Y2DT3.5S", number(Int64(1) << 61) + [0, 0, 0, 1, 0, 0, 0, 2]),
        ("uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", Array(1...16)), ("bytea", "\\x00ff", [0, 255]),
        ("char(3)", "é", [97]),
        ("jsonb", "{\"a\\u00e9\": [1.5e2, null]}", [1] + Array("[1]".utf8)),
        ("int4[]", "{1,NULL,\"3\"}", ([1, 0, 23, 1, 1, 4, 9] as [Int32]).flatMap { number($0) }),
    ]

    private static func conversation(_ random: inout Random) -> [Message] {
        let value = self.values.randomElement(using: &random)!
        let (name, format) = (self.text(["", "s"].randomElement(using: &random)!), UInt8(random.below(2)))
        let parameter = self.counted(format == 1 ? value.binary : Array(value.text.utf8))
        func copy(_ options: String, _ data: [UInt8]) -> [Message] {
            let table = "create temp table c(v \(value.type), t text); "
            return [("Q", self.text(table + "copy c from stdin (\(options)); drop table c")), ("d", data), ("c", [])]
        }
        switch random.below(8) {
        case 0: return copy("format csv, header", Array("v,t\r\n\"\(value.text)\",\"a\"\"\r\nb\"\r\n\\.\r\n".utf8))
        case 1: return copy("format text", Array("\(value.text)\t\\101\\x4\\n\n\\N\t\\N\n".utf8))
        case 2:
            let head = self.joined(Array("PGCOPY\n".utf8), [255, 13, 10, 0], [0, 0, 0, 0, 0, 0, 0, 0])
            return copy(
                "format binary", self.joined(head, [0, 2], self.counted(value.binary), self.counted([97]), [255, 255]))
        case 3:
            return [
                ("Q", self.text("begin; declare s cursor for select * from t; fetch 1 from s")), ("D", [80] + name),
                ("F", [0, 0]), ("f", name),
            ]
        default:
            return [
                ("P", self.joined(name, self.text("select $1::\(value.type), a from t"), [0, 1, 0, 0, 0, 0])),
                ("D", [83] + name),
                ("B", self.joined(name, name, [0, 1, 0, format, 0, 1], parameter, [0, 1, 0, UInt8(random.below(2))])),
                ("D", [80] + name), ("E", name + [0, 0, 0, UInt8(random.below(3))]), ("H", []),
                ("E", name + [0, 0, 0, 0]), ("C", [83] + name), ("S", []),
            ]
        }
    }

    private static func damage(_ bytes: inout [UInt8], _ random: inout Random) {
        let place = Int(random.below(UInt64(bytes.count + 1)))
        let edges: [[UInt8]] = [
            [0], [255], [127, 255], [128, 0], [255, 255, 255, 255], [127, 255, 255, 255], [128, 0, 0, 0, 0, 0, 0, 0],
        ]
        let edge = edges.randomElement(using: &random)!
        switch random.below(6) {
        case 0: bytes.removeSubrange(place..<min(bytes.count, place + edge.count))
        case 1: bytes.insert(contentsOf: edge, at: place)
        case 2, 3: bytes.replaceSubrange(place..<min(bytes.count, place + edge.count), with: edge)
        default:
            if place < bytes.count {
                bytes[place] =
                    random.chance(1, in: 2)
                    ? UInt8(random.below(256)) : "09-+.e:,\"\\".utf8.randomElement(using: &random)!
            }
        }
    }

    private static func input(_ random: inout Random, hasPassword: Bool) -> [UInt8] {
        var start = WireClient.start([
            "user", "ada", "database", "shop", "options", "-c statement_timeout=2s --TimeZone=Asia/Tokyo",
        ])
        let proofs: [Message] = [
            ("p", self.text("SCRAM-SHA-256") + self.counted(Array("n,,n=,r=x".utf8))),
            ("p", Array("c=biws,r=x,p=AAAA".utf8)),
        ]
        var messages = hasPassword ? proofs : self.conversation(&random) + self.conversation(&random)
        for _ in 0...random.below(3) {
            let place = Int(random.below(UInt64(messages.count)))
            let carriers = messages.indices.filter { "Bdp".contains(messages[$0].kind) }
            switch random.below(12) {
            case 0: self.damage(&start, &random)
            case 1: messages.insert(messages.randomElement(using: &random)!, at: place)
            case 2: messages[place].kind = "QPBDECHSdcfFpX?".randomElement(using: &random)!
            case 3, 4: self.damage(&messages[place].body, &random)
            default: self.damage(&messages[carriers.randomElement(using: &random) ?? place].body, &random)
            }
        }
        var bytes = messages.flatMap { WireClient.bytes(of: $0.kind, $0.body) }
        if random.chance(1, in: 20) { self.damage(&bytes, &random) }
        return start + bytes + WireClient.bytes(of: "X", [])
    }

    @Test func damagedMessagesEndNoNode() async throws {
        try await fuzz("PostgreSQL protocol", rounds: 2) { random in
            try await ServerTests.withServer { _, ports in
                let bystander = try ServerTests.connect(ports[0])
                _ = try bystander.query("create table t(a int); insert into t values (1), (2), (3)")
                for _ in 0..<150 {
                    _ = try WireClient(port: ports[0], sending: Self.input(&random, hasPassword: false)).drain()
                }
                #expect(try bystander.query("select sum(a) from t").rows == [["6"]])
            }
            try await ServerTests.withServer(options: .init(host: "127.0.0.1", port: 0, password: "secret")) {
                _, ports in
                for _ in 0..<30 {
                    // No more than the two challenges and an error: a session begins with far more.
                    let received = try WireClient(port: ports[0], sending: Self.input(&random, hasPassword: true))
                        .drain()
                    #expect(received < 350)
                }
            }
            return 180
        }
    }
}
