import Replication
import Simulation
import Testing

/// Users and keys under faults: `AccessLoad` has the load and its checks. The two planted bugs are
/// tested with all others.
@Suite struct SimulatedAccessTests {
    @Test(arguments: [
        "faults=default", "faults=none,process-crash,every=1000", "nodes=5", "faults=disks", "faults=nodes",
    ])
    func revocationsAndRotationsSurviveFaults(options: String) throws {
        // Under disk faults a run completes only about one revocation, so eight runs would be too few.
        let reports = try (0..<12).map { try World.run(SimulationOptions(token: "\($0)+workload=access+\(options)")) }
        #expect(reports.reduce(0) { $0 + $1.revocations } > 8)
        #expect(reports.reduce(0) { $0 + $1.keyRotations } > 0)
    }

    @Test func aRunFollowsFromItsSeed() throws {
        let hashes = try (0..<2).map { _ in try World.run(SimulationOptions(token: "7+workload=access")).traceHash }
        #expect(hashes[0] == hashes[1])
    }

    @Test func theDefaultCampaignLeavesItOut() {
        #expect(!(0..<1000).contains { SimulationOptions(seed: $0).drawing().workload == .access })
    }
}
