import Replication
import Simulation
import Testing

/// Mounts and S3 on the same names: see `MixedWorkload`.
@Suite struct MixedTests {
    @Test func mountsAndS3AgreeWithAModel() throws {
        for seed in Sweep(1...70) {
            #expect(throws: Never.self, "seed \(seed)") {
                try MixedTrial(seed: seed, version: Feature.relocations.version).run(steps: 150)
            }
        }
    }

    @Test func theModelRejectsTheEffectsOfVersion7() {
        #expect(throws: Violation.self) { try MixedTrial(seed: 1, version: Feature.inodes.version).run(steps: 150) }
    }

    /// These seeds have a `MixedClient`.
    @Test(arguments: ["default", "disks", "nodes"])
    func theyAgreeOnAClusterWithFaults(faults: String) throws {
        for run in Sweep(0...2) {
            _ = try World.run(SimulationOptions(token: "\(8 * run + 3)+workload=files+faults=\(faults)"))
        }
    }
}
