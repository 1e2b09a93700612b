import Replication
import SQLText
import Testing

/// Any text comes back byte for byte, wherever a statement carries it.
@Suite struct TextPropertyTests {
    /// What some parser gives a meaning to, and what Swift joins with its neighbour into one `Character`.
    static let parts = [
        "'", "\"", "\\", ",", ".", "{", "}", "$1", "$2", "*/", "/*", "--", ";", "|", "%", " ", "\t", "\r", "\n", "\r\n",
        "\u{1b}", "a", "e",
        "N", "NULL", "\\.", "\u{e9}", "\u{301}", "\u{200d}", "\u{fe0f}", "\u{600}", "\u{212a}", "\u{1f1e9}", "\u{feff}",
        "\u{b2}",
    ]

    private static func texts(seed: UInt64, count: Int) -> [String] {
        var random = Random(seed: seed)
        return (0..<count).map { _ in
            (0...random.below(6)).map { _ in self.parts.randomElement(using: &random)! }.joined()
        }
    }

    private static func bytes(_ rows: [[String?]]) -> [[UInt8]?] { rows.joined().map { $0.map { Array($0.utf8) } } }

    @Test func asALiteralAnArrayElementAndAJSONKey() async throws {
        try await ServerTests.withServer { _, ports in
            let client = try ServerTests.connect(ports[0])
            for text in Self.texts(seed: 1, count: 300) {
                let value = literal(text)
                let answer = try client.query(
                    """
                    select \(value), (array[\(value), 'x']::text::text[])[1], convert_from(convert_to(\(value), 'UTF8'), 'UTF8'), k, \
                    jsonb_build_object(\(value), \(value)) ->> \(value) from jsonb_object_keys(jsonb_build_object(\(value), 1)) k
                    """)
                #expect(
                    Self.bytes(answer.rows) == Array(repeating: Array(text.utf8), count: 5),
                    "\(text.debugDescription) \(answer.errors)")
            }
        }
    }

    @Test func asAnIdentifier() async throws {
        try await ServerTests.withServer { _, ports in
            let client = try ServerTests.connect(ports[0])
            // A point in the name of a relation separates it from its schema's.
            for text in Self.texts(seed: 2, count: 60) {
                let plain = text.replacingExactly(".", with: "")
                let (column, table, type) = (quoted(text), quoted("t" + plain), quoted("y" + plain))
                let answer = try client.query(
                    """
                    begin; create type \(type) as enum (\(literal(text)), 'z'); create table \(table)(\(column) serial, v \(type));
                    alter table \(table) alter v set default \(literal(text)); insert into \(table) default values;
                    create view w as select v, \(column) from \(table); select * from w order by v;
                    drop table \(table) cascade; select count(*) from pg_class where relkind = 'S'; select 1 as \(column); rollback
                    """)
                #expect(answer.errors == [], "\(text.debugDescription)")
                #expect(Self.bytes(answer.rows) == Self.bytes([[text, "1", "0", "1"]]), "\(text.debugDescription)")
                #expect(Self.bytes([answer.names]) == [Array(text.utf8)])
                if answer.status != "I" { _ = try client.query("rollback") }
            }
        }
    }

    @Test(arguments: ["format text", "format csv", "format csv, delimiter '|', null 'N', header"])
    func asAFieldOfCopy(options: String) async throws {
        try await ServerTests.withServer { _, ports in
            let client = try ServerTests.connect(ports[0])
            let texts = Self.texts(seed: 3, count: 400) + Self.parts + [""]
            let rows = texts.map { "(\(literal($0)))" }.joined(separator: ", ")
            _ = try client.query("create table a(t text); create table b(t text); insert into a values \(rows), (null)")
            let data = try client.query("copy a to stdout (\(options))").copied
            #expect(try client.copy("copy b from stdin (\(options))", data, by: 7).errors == [])
            #expect(Self.bytes(try client.query("select t from b").rows) == Self.bytes([texts + [nil]]))
        }
    }

    /// The two statements are equal as Swift strings.
    @Test func statementsAreRememberedByTheirBytes() async throws {
        try await ServerTests.withServer { _, ports in
            let client = try ServerTests.connect(ports[0])
            #expect(try client.query("select length('\u{e9}')").rows == [["1"]])
            #expect(try client.query("select length('e\u{301}')").rows == [["2"]])
        }
    }

    @Test func aParameterThatIsNoTextIsRefused() async throws {
        try await ServerTests.withServer { _, ports in
            let client = try ServerTests.connect(ports[0])
            #expect(try client.run("select $1::text", ["a\0b"]).errors == ["22021"])
            client.message("Q", [0xff, 0])
            #expect(try client.answer().errors == ["22021"])
            #expect(try client.query("select 1").rows == [["1"]])
        }
    }
}
