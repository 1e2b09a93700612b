import Replication
import Simulation
import Testing

/// Objects of chunks and mounts at every node: `FilesLoad` has the load, `FilesCheck` its checks.
@Suite struct SimulatedFilesTests {
    @Test(arguments: Strategy.allCases, ["default", "disks", "nodes"])
    func objectsAndMountsSurviveFaults(strategy: Strategy, faults: String) throws {
        var objects = 0
        let sweep = Sweep(1...10)
        for seed in sweep {
            let token = "\(seed)+nodes=\(3 + seed / 9 * 2)+workload=files+strategy=\(strategy.name)+faults=\(faults)"
            objects += try World.run(SimulationOptions(token: token)).objects
        }
        #expect(objects > sweep.share(of: 10 * 5))
    }

    /// These seeds have small disks for chunks (`BucketCleanup`).
    @Test func deletingObjectsLeadsBackToAcceptedWrites() throws {
        let reports = try Sweep(0...21).map { try World.run(SimulationOptions(token: "\(8 * $0 + 5)+workload=files")) }
        #expect(reports.contains { $0.bucketRefusals > 0 } && reports.contains { $0.relocations > 0 })
    }

    @Test func everyDiskIsReplacedInTurn() throws {
        for seed in Sweep(1...4) {
            let report = try World.run(
                SimulationOptions(token: "\(seed)+workload=files+ticks=500+faults=disks-in-turn,every=5000"))
            #expect(report.disksLost >= 3 && report.objects > 20)
        }
    }

    @Test func aRunFollowsFromItsSeed() throws {
        let hashes = try (0..<3).map { _ in try World.run(SimulationOptions(token: "7+workload=files")).traceHash }
        #expect(Set(hashes).count == 1)
    }
}
