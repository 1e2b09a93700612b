import Eventually
import Foundation
import Testing

/// What the command line and the log tell an operator.
@Suite(.serialized) struct GuidanceTests {
    @Test func aNewSpaceComesWithACommandThatConnects() throws {
        let cluster = try TestCluster(nodes: 1)
        func command(_ name: String, _ kind: String) throws -> String {
            let output = try Program.kintsugi("space", "create", name, "--kind", kind, "--dir", cluster.path).output
            let line = try #require(output.split(separator: "\n").first { $0.hasPrefix("connect: ") })
            return String(line.dropFirst("connect: ".count))
        }
        _ = try Program.run("sh", ["-c", command("carts", "cache") + " set a 1"])
        #expect(try Program.redisCLI(cluster.port(1), "-n", "16", "get", "a") == "1")
        let query = try command("shop", "database") + " -Atc 'select current_database()'"
        #expect(try Program.run("sh", ["-c", query]).output.hasPrefix("shop"))
        #expect(try command("photos", "files").hasSuffix("--dir \(cluster.path))\" && aws s3 ls s3://photos"))
        try eventually("the space's name in the log") {
            try String(contentsOfFile: cluster.path + "/1.log", encoding: .utf8).contains("role=leader space=shop")
        }
    }

    @Test func statusBeginsWithTheClustersHealth() throws {
        let cluster = try TestCluster()
        func expect(_ start: String) throws {
            try eventually(start) { try Program.kintsugi("status", "--dir", cluster.path).output.hasPrefix(start) }
        }
        try expect("Healthy: ")
        _ = try Program.kintsugi("cluster", "kill", "--node", "3", "--dir", cluster.path)
        try expect("Degraded: node 3 is down.\n")
        _ = try Program.kintsugi("cluster", "kill", "--node", "2", "--dir", cluster.path)
        try expect("Unavailable: no node can serve default")
    }
}
