import Replication
import Simulation
import Testing

/// The continuous archive: `SimulatedArchive` runs it, and `SimulatedArchive+Checks` has its checks.
@Suite struct SimulatedArchiveTests {
    private func run(_ token: String) throws -> ArchiveReport {
        try #require(try World.run(SimulationOptions(token: token)).archive)
    }

    @Test(arguments: Strategy.allCases, ["mixed", "sharded+nodes=4", "database", "files"])
    func replaysReachTheReplicasStates(strategy: Strategy, workload: String) throws {
        let reports = try Sweep(1...7).map { seed in
            try self.run("\(seed)+archive=failing+strategy=\(strategy.name)+workload=\(workload)")
        }
        #expect(reports.allSatisfy { $0.statesCompared > 0 })
        // The faults of one run may leave no object to store.
        #expect(workload != "files" || 2 * reports.count { $0.chunks > 0 } > reports.count)
    }

    @Test(arguments: Strategy.allCases) func failoversLeaveNoGap(strategy: Strategy) throws {
        for seed in Sweep(1...14) {
            let report = try self.run("\(seed)+archive=healthy+strategy=\(strategy.name)+faults=transfer,pause")
            #expect(report.gaps == 0 && report.snapshotsCompared > 0)
        }
    }

    @Test(arguments: Strategy.allCases) func severalSpacesGetCommonMoments(strategy: Strategy) throws {
        let reports = try Sweep(1...14).map { seed in
            try self.run("\(seed)+archive=healthy+strategy=\(strategy.name)+workload=sharded+nodes=4")
        }
        #expect(reports.contains { $0.moments > 0 })
    }

    @Test func aFencedSiteUploadsItsRemainder() throws {
        let reports = try Sweep(1...21).map { try self.run("\($0)+archive=promoted") }
        #expect(reports.contains { $0.lateBatches > 0 })
    }

    @Test(arguments: ArchiveScenario.allCases) func drawnRunsHold(scenario: ArchiveScenario) throws {
        for seed in Sweep.isWhole ? UInt64(9000)..<9100 : 9000..<9002 {
            let token = "\(seed)+archive=\(scenario.rawValue)"
            let options = try SimulationOptions(token: token).drawing(SimulationOptions.Drawn.left(by: token))
            #expect(try World.run(options).archive != nil)
        }
    }

    @Test(arguments: [
        // A new leader's first entry has an old time, and was compacted.
        "5018+workload=database+faults=twins+archive=failing",
        // Two uploaders number their batches apart, and a base began after the slower one's.
        "6020+nodes=4+strategy=in-sync+workload=moving+faults=ambushes+archive=promoted",
        // A replaced uploader's batch came last, and its successor continued that one.
        "116+strategy=primary-backup+ticks=400+faults=pause,partition,one-way-cut,stream-cut,every=800+archive=healthy",
        // A node led again, and its uploader went on from before another's batches.
        "520028+nodes=5+workload=database+faults=rot+archive=failing",
        // The only replica with the next entries had restarted, and did not know that they were agreed.
        "520192+strategy=in-sync+workload=files+faults=any-file+archive=healthy",
        // Truncated entries of an idle group kept a rotten segment in use.
        "9002+workload=files+faults=rot,death-after-rot+archive=promoted",
        // A space that opened behind the fence took a write before the next tick.
        "9034+strategy=primary-backup+workload=writes+faults=rot+archive=promoted",
        // The first report passed an entry that was not agreed yet, in the catalog and in a space.
        "173+archive=healthy", "249+strategy=primary-backup+archive=healthy",
        // Each snapshot of a large cache took longer than the time between two, so the replicas skipped different ones.
        "1799080000058+nodes=4+strategy=in-sync+ticks=400+workload=scaled+faults=lasting+archive=healthy",
    ]) func runsThatOnceFailed(token: String) throws {
        _ = try self.run(token)
    }
}
