import Glibc
import Testing

/// What once ended a node, or held up all its writers.
extension ServerTests {
    @Test(arguments: [
        ("select fts3_tokenizer('simple')", "42000"), ("select '1e-9223372036854775808'::jsonb", "22003"),
        ("select pg_decimal('?', 2, 0, 0, 0)", "22012"), ("select format('%*s', '-9223372036854775808', 'a')", "22003"),
        ("select array_to_string(array['a', 'b', 'c', 'd', 'e'], repeat('b', 20000000))", "54000"),
        ("select regexp_replace(repeat('a', 100000), 'a+', repeat('\\&', 100000))", "54000"),
        ("select format(repeat('%1$L', 100000), repeat('b', 2000000))", "54000"),
        (
            "select " + String(repeating: "case ", count: 16) + "1.0"
                + String(repeating: " when 1 then 1.0 when 2 then 2 when 3 then 3 end", count: 16), "54001"
        ),
        ("select set_config('a.b' || g, repeat('x', 500000), false) from generate_series(1, 3) g", "53400"),
        ((1...9).map { "declare c\($0) cursor with hold for select repeat('x', 30000000);" }.joined(), "53400"),
    ])
    func whatIsTooMuchIsRefused(text: String, code: String) async throws {
        try await Self.withServer { _, ports in
            let answer = try Self.connect(ports[0]).query(text)
            #expect(answer.errors == [code])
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
