import Foundation
import Testing

/// The parts of the ledger that depend on real files and sockets.
@Suite(.serialized) struct IncidentTests {
    @Test func anOutageOfAllNodesAndAFileDeletedMeanwhileAreRecorded() throws {
        let cluster = try TestCluster()
        _ = try cluster.leader()
        for signal in [SIGSTOP, SIGKILL] { for pid in cluster.pids.values { kill(pid, signal) } }
        try FileManager.default.removeItem(atPath: cluster.path + "/2/node.identity.a")
        // The outage's length is checked below.
        sleep(3)
        try cluster.start()
        func closed(_ cause: String, _ nodes: [Int]) throws -> [String: Any]? {
            try cluster.incidents().first {
                $0["cause"] as? String == cause && $0["nodes"] as? [Int] == nodes && $0["state"] as? String == "closed"
            }
        }
        try until("the file's incident") { try closed("rot", [2]) != nil }
        try until("the outage's incident") { try closed("all down", [1, 2, 3]) != nil }
        let outage = try #require(try closed("all down", [1, 2, 3]))
        #expect((outage["recovery_ms"] as? [Double])?.last ?? 0 >= 3000)
        try until("its id in the log") {
            try String(contentsOfFile: cluster.path + "/1.log", encoding: .utf8).contains("incident=\(outage["id"]!)")
        }
    }

    @Test(.enabled(if: NetworkCluster.isPossible)) func aNodeThatCannotRelaySessionsSaysSo() throws {
        let cluster = try NetworkCluster()
        var holders: [Int] = []
        try until("a database") {
            _ = try cluster.kintsugi(at: 1, "space", "create", "shop", "--kind", "database", "--copies", "2")
            let space = try cluster.kintsugi(at: 1, "space", "show", "shop", "--json").json()["space"]
            holders = (space as? [String: Any])?["nodes"] as? [Int] ?? []
            return holders.count == 2
        }
        let guest = 6 - holders[0] - holders[1]
        func isServing() throws -> Bool { try cluster.kintsugi(at: guest, "status", "--check").code == 0 }
        #expect(try cluster.psql([guest], "shop", "select 1").code == 0)
        try cluster.rule(guest, "o { type filter hook output priority 0; tcp dport 7800 reject with tcp reset; }")
        #expect(try cluster.psql([guest], "shop connect_timeout=2", "select 1").code != 0)
        try until("the check to fail") { try !isServing() }
        try until("the refusal") {
            let incidents = try cluster.kintsugi(at: guest, "incidents", "--json").json()["incidents"]
            return (incidents as? [[String: Any]] ?? []).contains { $0["refused_requests"] as? Int == 1 }
        }
        try cluster.heal(guest)
        try until("the check to pass without another login") { try isServing() }
    }

    @Test(.enabled(if: NetworkCluster.isPossible)) func aBlockedChunkPortIsRecorded() throws {
        let cluster = try NetworkCluster()
        try until("a bucket") {
            _ = try cluster.kintsugi(at: 3, "space", "create", "photos", "--kind", "files")
            return try cluster.kintsugi(at: 3, "space", "list").output.contains("photos")
        }
        let key = try cluster.kintsugi(at: 3, "files", "env", "--json").json()
        func recorded(_ state: String) throws -> Bool {
            _ = try cluster.run(
                at: 3,
                [
                    "curl", "-s", "--noproxy", "*", "-m", "2", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u",
                    "\(key["access_key"]!):\(key["secret_key"]!)",
                    "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-X", "PUT", "--data-binary",
                    String(repeating: "x", count: 70_000), "http://\(NetworkCluster.address(3)):7300/photos/a",
                ])
            let incidents =
                try cluster.kintsugi(at: 1, "incidents", "--json").json()["incidents"] as? [[String: Any]] ?? []
            return incidents.contains {
                $0["cause"] as? String == "chunk port" && $0["kind"] as? String == "network"
                    && $0["state"] as? String == state
            }
        }
        try cluster.rule(3, "o { type filter hook output priority 0; tcp dport 7500 drop; }")
        try until("the incident") { try recorded("open") }
        try cluster.heal(3)
        try until("its end") { try recorded("closed") }
    }
}
