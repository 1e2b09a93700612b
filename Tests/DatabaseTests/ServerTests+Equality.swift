import Testing

/// What the transcripts `equality`, `overflow` and `keys` cannot show.
extension ServerTests {
    /// An index in SQLite's syntax has no hidden index, like one that an earlier release made.
    @Test func anEarlierUniqueIndexKeepsItsEqualKeys() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            for text in [
                "create table t(iv interval)", "create unique index [earlier] on t (iv)",
                "insert into t values ('1 day'), ('24 hours')", "alter table t add column k int",
                "insert into t values ('1 day') on conflict (iv) do nothing",
            ] {
                #expect(try client.query(text).errors == [], "\(text)")
            }
            #expect(try client.query("select count(*) from t").rows == [["2"]])
            #expect(try client.query("create unique index later on t (iv)").errors == ["23505"])
        }
    }

    @Test func copyAndParametersKeepToKeysAndLengths() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(try client.query("create table t(j jsonb primary key, v varchar(2)[])").errors == [])
            #expect(try client.copy("copy t from stdin", Array("1\t{a}\n1.0\t{b}\n".utf8)).errors == ["23505"])
            #expect(try client.copy("copy t from stdin", Array("1\t{abc}\n".utf8)).errors == ["22001"])
            #expect(try client.run("insert into t values ($1, $2)", ["1", "{abc}"]).errors == ["22001"])
            #expect(try client.run("insert into t values ($1, $2)", ["1", "{ab}"]).errors == [])
            #expect(try client.run("select j from t union select $1", ["1.0"]).rows == [["1"]])
        }
    }

    @Test func overflowChecksLeaveIndexesAndSQLiteTablesUsable() async throws {
        try await Self.withServer { _, ports in
            let client = try Self.connect(ports[0])
            #expect(
                try client.query("create table t(a int primary key, b int); create index total on t ((a + b))").errors
                    == [])
            for (condition, access) in [("a + b = 3", "INDEX total"), ("a = 1 + 2", "PRIMARY KEY")] {
                let plan = try client.query("explain select * from t where \(condition)").rows
                #expect(plan.contains { $0[0]?.contains(access) ?? false }, "\(plan)")
            }
            #expect(try client.query("create table [events] (at INTEGER)").errors == [])
            #expect(
                try client.query("insert into events values (1700000000000); update events set at = at + 1").errors
                    == [])
            #expect(try client.query("select at::bigint from events").rows == [["1700000000001"]])
        }
    }
}
