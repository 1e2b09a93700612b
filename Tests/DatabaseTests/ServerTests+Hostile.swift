import Glibc
import Testing

/// What once ended a node, or held up all its writers.
extension ServerTests {
    @Test(arguments: [
        ("select fts3_tokenizer('simple')", "42883"), ("select [fts3_tokenizer]('simple')", "42601"),
        ("select '1e-9223372036854775808'::jsonb", "22003"),
        ("select pg_decimal('?', 2, 0, 0, 0)", "22012"), ("select format('%*s', '-9223372036854775808', 'a')", "22003"),
        ("select array_to_string(array['a', 'b', 'c', 'd', 'e'], repeat('b', 20000000))", "54000"),
        ("select regexp_replace(repeat('a', 100000), 'a+', repeat('\\&', 100000))", "54000"),
        ("select format(repeat('%1$L', 100000), repeat('b', 2000000))", "54000"),
        (
            "select " + String(repeating: "nullif(", count: 26) + "1.0 + 1"
                + String(repeating: ", 1)", count: 26), "54001"
        ),
        ("select repeat('ab', 100000) ~ ('^(?:(a)|(b))*' || repeat('(c)?', 50) || '$')", "54001"),
        ("select regexp_match(repeat('a', 1000000), repeat('(', 100) || '.*' || repeat(')', 100))", "54000"),
        ("select 1 group by " + Array(repeating: "rollup (1)", count: 40).joined(separator: ", "), "54001"),
        ("select $70000", "42P02"), ("select 1 group by 0", "42P10"),
        ("select set_config('a.b' || g, repeat('x', 500000), false) from generate_series(1, 3) g", "53400"),
        ((1...9).map { "declare c\($0) cursor with hold for select repeat('x', 30000000);" }.joined(), "53400"),
    ])
    func whatIsTooMuchIsRefused(text: String, code: String) async throws {
        try await Self.withServer { _, ports in
            let answer = try Self.connect(ports[0]).query(text)
            #expect(answer.errors == [code])
        }
    }

    @Test func nestedCallsAreAnswered() async throws {
        try await Self.withServer { _, ports in
            let text =
                "select " + String(repeating: "concat('a', ", count: 60) + "'a'" + String(repeating: ")", count: 60)
            let answer = try Self.connect(ports[0]).query(text)
            #expect(answer.rows == [[String(repeating: "a", count: 61)]])
        }
    }

    /// These texts are too short to get a thread of their own. Whether SQLite takes them depends on its version.
    @Test(arguments: [
        ("", "1", "+1"), ("", "1.5", "*2"), ("", "'a'", "||'b'"), ("", "now()", "-'1s'"), ("", "1", "::int"),
        ("- ", "1", ""), ("not ", "true", ""), ("abs(", "1", ")"), ("date(", "now()", ")"), ("(select ", "1", ")"),
    ])
    func nestingUpToTheLimitFitsTheStack(before: String, innermost: String, after: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            for depth in [290, 440, 890] {
                let text = String(repeating: before, count: depth) + innermost + String(repeating: after, count: depth)
                let answer = try client.query("select " + text)
                #expect(answer.rows.count == 1 || answer.errors == ["54001"], "\(depth): \(answer.errors)")
            }
        }
    }

    /// Each level of grouping sets multiplies the work of the translator by 64.
    @Test func aTimeoutEndsTheTranslation() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let text = (0..<6).reduce("select 1") { inner, _ in
                "select pg_typeof((\(inner))) from (values (1, 2, 3, 4, 5, 6)) t(a, b, c, d, e, f) group by cube (a, b, c, d, e, f)"
            }
            #expect(try client.query("set statement_timeout = 50; \(text)").errors == ["57014"])
        }
    }

    /// Each query of the WITH doubles the one before: its columns, its copies, or its expression once SQLite merges them.
    @Test(arguments: [
        ("*, * from before", "54011"), ("1 x from before a, before b", "54001"), ("x + x x from before", "57014"),
    ])
    func queriesThatDoubleAreEnded(query: String, code: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            let queries = (1...22).map { ", q\($0) as (select \(query.replacing("before", with: "q\($0 - 1)")))" }
                .joined()
            if code == "57014" { _ = try client.query("set statement_timeout = 100") }
            client.message(
                "P", Array("\0with q0(x) as (select 1 union select 2)\(queries) select * from q22\0".utf8), [0, 0])
            client.message("S")
            #expect(try client.answer().errors == [code])
        }
    }

    @Test func aStatementDoesNotExecuteItself() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            client.message("P", Array("p\0execute p\0".utf8), [0, 0])
            #expect(try client.run("execute p", []).errors == ["0A000"])
        }
    }
}
