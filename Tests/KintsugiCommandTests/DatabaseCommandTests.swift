import Foundation
import Testing

/// `kintsugi database`, with real processes.
@Suite(.serialized)
struct DatabaseCommandTests {
    private func database(_ arguments: String..., in cluster: TestCluster) throws -> Outcome {
        try Program.run(Program.kintsugi, ["database"] + arguments + ["--dir", cluster.path, "--json"])
    }

    @Test("a SQLite file of any form comes in, clients work with it, and it goes out again whole")
    func inAndOut() throws {
        let secret = try TemporaryDirectory()
        try "secret\n".write(toFile: secret.path + "/password", atomically: true, encoding: .utf8)
        let cluster = try TestCluster(environment: ["KINTSUGI_PASSWORD_FILE": secret.path + "/password"])
        let (old, copy) = (cluster.path + "/old.db", cluster.path + "/copy.db")
        func sqlite(_ file: String, _ text: String) throws -> String {
            let outcome = try Program.run("sqlite3", [file, text])
            #expect(outcome.code == 0, "\(outcome.errors)")
            return outcome.output
        }
        _ = try sqlite(
            old,
            """
            PRAGMA page_size = 1024; PRAGMA journal_mode = WAL;
            CREATE TABLE account (id INTEGER PRIMARY KEY, name VARCHAR(20) UNIQUE, balance INT);
            WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000)
            INSERT INTO account SELECT i, 'name ' || i, i % 100 FROM n;
            """)
        #expect(try self.database("import", "shop", old, in: cluster).code == 0)
        let second = try self.database("import", "shop", old, in: cluster)
        #expect(second.code == 1 && second.output.contains("has tables"), "\(second)")
        let postgres = try #require(cluster.serverPorts[2]?["postgres"])
        let changed = try Program.run(
            "psql",
            [
                "postgresql://me:secret@127.0.0.1:\(postgres)/shop", "-Atqc",
                "UPDATE account SET balance = 7 WHERE name = 'name 20000' RETURNING id",
            ])
        #expect(changed.output == "20000\n", "\(changed)")
        #expect(try self.database("export", "shop", copy, in: cluster).code == 0)
        #expect(
            try sqlite(copy, "PRAGMA integrity_check; SELECT count(*), max(id), sum(balance) FROM account")
                == "ok\n20000|20000|990007\n")
        #expect(try self.database("export", "shop", copy, in: cluster).code == 1)
        let keys = "CREATE TABLE k (n numeric UNIQUE, j jsonb UNIQUE); INSERT INTO k VALUES (1, '1'), (2, '2')"
        #expect(try Program.run("psql", ["postgresql://me:secret@127.0.0.1:\(postgres)/shop", "-c", keys]).code == 0)
        #expect(try self.database("export", "shop", copy + "-keys", in: cluster).code == 0)
        try Data("SQLite format 3\0 and nothing else".utf8).write(to: URL(fileURLWithPath: old))
        #expect(try self.database("import", "nix", old, in: cluster).code == 1)
        #expect(try self.database("export", "nix", copy + "2", in: cluster).output.contains("does not exist"))
        try Data().write(to: URL(fileURLWithPath: old))
        let empty = try self.database("import", "empty", old, in: cluster)
        #expect(empty.code == 0 && empty.errors.contains("is empty"), "\(empty)")
    }
    /// A pool would else keep them, and fail for ever where the database is made anew.
    @Test("connections end with their database")
    func dropped() throws {
        let cluster = try TestCluster()
        let postgres = try #require(cluster.serverPorts[2]?["postgres"])
        func space(_ action: String, _ options: String...) throws {
            #expect(
                try Program.run(Program.kintsugi, ["space", action, "shop", "--dir", cluster.path] + options).code == 0)
        }
        try space("create", "--kind", "database")
        let created = cluster.path + "/created"
        let replaced = cluster.path + "/replaced"
        let pause = "\\! touch \(created); while [ -e \(created) ] && [ ! -e \(replaced) ]; do sleep 0.1; done"
        let session = Program.inBackground(
            "psql",
            [
                "-h", "127.0.0.1", "-p", "\(postgres)", "-U", "me", "-d", "shop", "-c", "CREATE TABLE t (a int)", "-c",
                pause, "-c", "INSERT INTO t VALUES (1)",
            ])
        try until("the table") { FileManager.default.fileExists(atPath: created) }
        try space("drop")
        try space("create", "--kind", "database")
        _ = FileManager.default.createFile(atPath: replaced, contents: nil)
        let outcome = try #require(session())
        #expect(outcome.errors.contains("the database was dropped"), "\(outcome)")
    }
}
