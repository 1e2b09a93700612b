import Testing

/// COPY as text and CSV. Answers are those of PostgreSQL 15.
extension ServerTests {
    @Test(arguments: [
        ("csv header", "id,name\r1,Ann\r2,Bob\r", "1=Ann 2=Bob"), ("csv", "1,Ann\r\n2,\"B\r\nb\"", "1=Ann 2=B\r\nb"),
        ("csv", "1,\"a\"b\"c\"\n2,\"\"\"\"\n3,\n4,\"\"\n\\.\n5,x\n", "1=abc 2=\" 3=NULL 4="),
        ("(format csv, header match, null 'x')", "id,name\n1,x\n2,\"x\"\n", "1=NULL 2=x"),
        ("", "1\t\\101\\x42\\xq\\t\\\\N\r2\t\\N\r", "1=ABxq\t\\N 2=NULL"),
    ])
    func copyReadsLines(options: String, data: String, rows: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(id int, name text)")
            for step in [1, 1000] {
                #expect(try client.copy("copy t from stdin \(options)", Array(data.utf8), by: step).errors == [])
                let found = try client.query("delete from t returning *").rows.map { "\($0[0]!)=\($0[1] ?? "NULL")" }
                #expect(found.joined(separator: " ") == rows)
            }
        }
    }

    @Test(arguments: [
        ("csv", "1,a\n2\n", "22P04", "line 2: \"2\""),
        ("csv header", "id,name\n1,a\nx,b\n", "22P02", "line 3, column id"),
        ("csv", "1,a\n2,\"b\nc\"\n1,d\n", "23505", "line 4: \"1,d\""),
        ("csv", "1,a\n2,b\rc\n", "22P04", "line 2: \"2,b\""),
        ("csv", "1,a\r\n2,b\n", "22P04", "line 2: \"2,b\""), ("csv", "1,\"a", "22P04", "line 1: \"1,\"a\""),
        ("", "1\ta\\0\n", "22021", "line 1: \"1\ta\\0\""), ("", "1\ta\\.b\n", "22P04", "line 1: \"1\ta\\.b\""),
        ("(format csv, header match)", "name,id\n", "22P04", "line 1: \"name,id\""),
    ])
    func copyNamesTheLineOfAnError(options: String, data: String, code: String, place: String) async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query("create table t(id int primary key, name text)")
            let answer = try client.copy("copy t from stdin \(options)", Array(data.utf8))
            #expect(answer.errors == [code])
            #expect(answer.contexts == ["COPY t, \(place)"])
            #expect(try client.query("select count(*) from t").rows == [["0"]])
        }
    }

    @Test(arguments: [
        ("encoding 'LATIN1'", "0A000"), ("header 'perhaps'", "0A000"), ("delimiter 'n'", "22023"),
        ("format csv, null ','", "22023"),
    ])
    func copyRefusesOptions(options: String, code: String) async throws {
        try await Self.withServer { _, ports in
            let answer = try Self.connect(ports[0]).query("copy (select 1) to stdout (\(options))")
            #expect(answer.errors == [code])
        }
    }
}
