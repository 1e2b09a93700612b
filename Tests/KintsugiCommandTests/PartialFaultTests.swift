import Testing

/// A node that runs, and cannot talk to all of its peers.
@Suite(
    .serialized,
    .enabled(if: NetworkCluster.isPossible, "network namespaces may not be made here: run as root, with ip and nft"))
struct PartialFaultTests {
    @Test("an appointed primary that is deaf, has no TCP or lacks one link is replaced")
    func primaryIsReplaced() throws {
        let cluster = try NetworkCluster()
        let spaces = [("16", "in-sync"), ("17", "primary-backup")]
        for (_, name) in spaces {
            #expect(try cluster.kintsugi(at: 1, "space", "create", name, "--strategy", name).code == 0)
        }
        for match in ["iif eth0", "iif eth0 meta l4proto tcp", "ip saddr \(NetworkCluster.address(1))"] {
            try cluster.lead("system", at: 1)
            for (_, name) in spaces { try cluster.lead(name, at: 3) }
            try cluster.rule(3, "i { type filter hook input priority 0; \(match) drop; }")
            for (number, name) in spaces {
                for node in [2, 1] {
                    // Under primary-backup the old primary may acknowledge the write, and be replaced without it.
                    try until("node \(node) to write to \(name) and read") {
                        guard try cluster.ask(node, "-n", number, "set", "k", match) == "OK" else { return false }
                        let read = try cluster.ask(node, "-n", number, "get", "k")
                        #expect(read == match || name == "primary-backup", "\(read)")
                        return read == match
                    }
                }
            }
            try cluster.heal(3)
            for (number, _) in spaces { try cluster.awaitReply(match, 3, "-n", number, "get", "k") }
        }
    }

    @Test("a node without its majority turns clients of every protocol away, and serves again afterwards")
    func cutOffNodeRefuses() throws {
        let cluster = try NetworkCluster()
        #expect(try cluster.kintsugi(at: 1, "space", "create", "shop", "--kind", "database").code == 0)
        #expect(try cluster.kintsugi(at: 1, "space", "create", "photos", "--kind", "files").code == 0)
        #expect(try cluster.psql([1], "shop", "create table t(n int)").code == 0)
        try until("leaders of the new spaces") { try cluster.kintsugi(at: 1, "status", "--check").code == 0 }
        func s3Status() throws -> String {
            let address = "http://\(NetworkCluster.address(1)):7300/photos"
            return try cluster.run(at: 1, ["curl", "-so", "/dev/null", "-w", "%{http_code}", address]).output
        }

        try cluster.cutOff(1)
        try until("MASTERDOWN") { try cluster.ask(1, "ping").hasPrefix("MASTERDOWN") }
        #expect(try cluster.run(at: 1, ["pg_isready", "-h", NetworkCluster.address(1), "-p", "7200"]).code == 1)
        #expect(try cluster.psql([1, 2, 3], "shop", "insert into t values (1)").code == 0, "libpq moves on")
        #expect(try s3Status() == "503")
        #expect(try cluster.kintsugi(at: 1, "status", "--check").code == 1)
        try until("the majority to serve") { try cluster.kintsugi(at: 2, "status", "--check").code == 0 }
        #expect(try cluster.kintsugi(at: 1, "status").code == 0, "administration works")

        try cluster.heal(1)
        try cluster.awaitReply("PONG", 1, "ping")
        try until("the row") { try cluster.psql([1], "shop", "select n from t").output == "1\n" }
        try until("S3 to check signatures again") { try s3Status() == "403" }
    }

    @Test("a node without its majority disconnects subscribers and listeners, who would miss messages")
    func cutOffNodeDisconnects() throws {
        let cluster = try NetworkCluster()
        #expect(try cluster.kintsugi(at: 1, "space", "create", "shop", "--kind", "database").code == 0)
        let host = NetworkCluster.address(1)
        let script = """
            redis-cli -h \(host) -p 7000 -a word --no-auth-warning subscribe news | {
              read -r subscribed
              psql -h \(host) -p 7200 -U me shop -Atq -c 'listen news' \\
                -c '\\! nft "table inet t { chain i { type filter hook input priority 0; iif eth0 drop; }; }"' \\
                -c '\\! cat > /dev/null; sleep 1' -c 'select 1'
            }
            """
        let outcome = try cluster.run(at: 1, ["timeout", "30", "sh", "-c", script])
        #expect(outcome.code == 2 && outcome.output == "", "\(outcome)")
        #expect(
            outcome.errors.contains("Server closed the connection") && outcome.errors.contains("FATAL"), "\(outcome)")
    }
}
