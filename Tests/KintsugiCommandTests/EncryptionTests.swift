import Eventually
import Foundation
import Testing

/// Clients that speak TLS, with the programs that people use, against real processes.
@Suite(.serialized)
struct EncryptionTests {
    private func redis(_ cluster: TestCluster, _ node: Int, _ words: String...) throws -> String {
        try Program.run(
            "redis-cli",
            ["-h", "localhost", "-p", "\(cluster.port(node))", "--tls", "--cacert", cluster.path + "/tls/ca.pem"]
                + words
        ).output.trimmingCharacters(in: .whitespacesAndNewlines)
    }

    @Test("all three protocols speak TLS and refuse plain text in words, through a leader's death")
    func clients() throws {
        let cluster = try TestCluster(options: ["--tls"])
        #expect(try self.redis(cluster, 1, "set", "a", "1") == "OK")
        #expect(try Program.redisCLI(cluster.port(1), "get", "a").contains("this node wants TLS"))

        // The cluster's own commands know its certificate by themselves.
        let made = try Program.kintsugi("space", "create", "shop", "--kind", "database", "--dir", cluster.path)
        #expect(made.code == 0, "\(made.errors)")
        let refused = try Program.kintsugi("status", "--connect", "127.0.0.1:\(cluster.port(1))")
        #expect(refused.code == 69 && refused.errors.contains("--tls-ca"), "\(refused.errors)")
        #expect(
            try Program.kintsugi(
                "status", "--connect", "localhost:\(cluster.port(1))", "--tls-ca", cluster.path + "/tls/ca.pem"
            ).code == 0)

        let ports = try #require(cluster.serverPorts[2])
        func sql(_ mode: String) throws -> Outcome {
            try Program.run(
                "psql",
                [
                    "host=localhost port=\(ports["postgres"]!) user=me dbname=shop sslmode=\(mode) sslrootcert=\(cluster.path)/tls/ca.pem",
                    "-Atc", "SELECT sum(n) FROM generate_series(1, 100000) n",
                ])
        }
        #expect(try sql("verify-full").output == "5000050000\n")
        #expect(try sql("disable").errors.contains("this node wants TLS"))

        func web(_ scheme: String) throws -> String {
            try Program.run(
                "curl",
                ["-s", "--cacert", cluster.path + "/tls/ca.pem", "\(scheme)://localhost:\(ports["s3"]!)/photos"]
            ).output
        }
        #expect(try web("https").contains("AccessDenied"))
        #expect(try web("http").contains("This node wants TLS"))

        let leader = try cluster.leader()
        try cluster.kill(leader)
        #expect(try self.redis(cluster, leader % 3 + 1, "incr", "a") == "2")
        try cluster.restart(leader)
        #expect(try self.redis(cluster, leader, "get", "a") == "2")
    }

    @Test("a new certificate is taken up without a restart, and a broken one is not")
    func renewal() throws {
        let cluster = try TestCluster(nodes: 1, options: ["--tls"])
        let files = cluster.path + "/tls/"
        /// openssl as its users call it: a certificate that vouches for itself.
        func renew(days: Int) throws {
            let made = try Program.run(
                "openssl",
                [
                    "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days",
                    "\(days)",
                    "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-keyout", files + "new.key",
                    "-out", files + "new.pem",
                ])
            try #require(made.code == 0, "\(made.errors)")
            try #require(rename(files + "new.key", files + "node.key") == 0)
            try #require(rename(files + "new.pem", files + "node.pem") == 0)
        }
        func ping(trusting file: String) throws -> Bool {
            try Program.run(
                "redis-cli", ["-h", "localhost", "-p", "\(cluster.port(1))", "--tls", "--cacert", file, "ping"]
            ).output == "PONG\n"
        }
        func log() throws -> String { try String(contentsOfFile: cluster.path + "/1.log", encoding: .utf8) }
        #expect(try ping(trusting: files + "ca.pem"))
        try "broken".write(toFile: files + "node.key", atomically: true, encoding: .utf8)
        try eventually("the word of a broken one") { try log().contains("keeping the previous one") }
        #expect(try ping(trusting: files + "ca.pem"))
        try renew(days: 90)
        try eventually("the new one") { try ping(trusting: files + "node.pem") }
        #expect(try !ping(trusting: files + "ca.pem"))
    }

    @Test("a node whose certificate is gone starts all the same, and takes it up when it is back")
    func absence() throws {
        let cluster = try TestCluster(nodes: 1, options: ["--tls"])
        let file = cluster.path + "/tls/node.pem"
        try cluster.stop(1)
        try #require(rename(file, file + ".away") == 0)
        // The command waits until its clients are served.
        let outcome = try Program.run(
            "sh",
            [
                "-c",
                """
                (until grep -q 'no usable certificate' $2/1.log; do sleep 0.1; done; mv $0.away $0) &
                exec $1 cluster restart --node 1 --dir $2
                """, file, Program.kintsugi, cluster.path,
            ])
        #expect(outcome.code == 0, "\(outcome.errors)")
        #expect(try self.redis(cluster, 1, "ping") == "PONG")
    }

    @Test("a certificate that cannot be served is refused at the start")
    func refusals() throws {
        let directory = try TemporaryDirectory()
        let outcome = try Program.kintsugi(
            "serve", "--node", "1", "--dir", directory.path + "/1", "--tls-certificate", "/nowhere", "--tls-key",
            "/nowhere")
        #expect(outcome.code == 78 && outcome.errors.contains("/nowhere cannot be read"), "\(outcome.errors)")
        let half = try Program.kintsugi("serve", "--node", "1", "--dir", directory.path + "/1", "--tls", "required")
        #expect(half.code == 78 && half.errors.contains("--tls-certificate"), "\(half.errors)")
    }
}
