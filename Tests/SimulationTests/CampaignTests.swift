import Replication
import Simulation
import Testing

/// The default campaign, and the faults that need more time than its usual runs have.
struct CampaignTests {
    @Test func everyFaultComesWithEveryKindAndStrategy() {
        var seen: Set<String> = []
        for seed in UInt64(0)..<3000 {
            let options = SimulationOptions(seed: seed).drawing()
            // These have faults of their own.
            if options.workload.drawsSizes { continue }
            let kind = [.database, .files].contains(options.workload) ? options.workload.rawValue : "cache"
            for fault in FaultKind.allCases where options.faults[fault] > 0 {
                seen.insert("\(kind) \(options.strategy) \(fault)")
            }
        }
        let left: Set<FaultKind> = [
            .tornSector, .deletedChunks, .disksInTurn, .drain, .audited, .rotAfterLag, .sharedTail, .pauseAtRestore,
            .cutAtSeal, .lateGrants, .forgetfulVoter, .pauseInTurn, .readsChange, .narrowLink, .lastingSlowDisk,
            .catchUp, .interruptedCopy, .oneSickDisk, .allDisksSlow, .lackOfMemory, .wrongBoot, .lateDisk,
        ]
        #expect(seen.count == 3 * Strategy.allCases.count * (FaultKind.allCases.count - left.count))
    }

    @Test func everyArchiveComesWithEveryStrategy() {
        let runs = (UInt64(0)..<400).map { SimulationOptions(seed: $0).drawing() }
        for strategy in Strategy.allCases {
            let archives = Set(runs.filter { $0.strategy == strategy }.map(\.archive))
            #expect(archives == Set(ArchiveScenario.allCases + [nil]))
        }
    }

    @Test func aTokenLeavesOnlyItsOtherOptionsToBeDrawn() {
        #expect(SimulationOptions.Drawn.left(by: "7") == SimulationOptions.Drawn.allCases)
        let left = SimulationOptions.Drawn.left(by: "7+nodes=3+archive=failing+reads=lease")
        #expect(left == [.strategy, .workload, .faults, .ticks])
    }

    @Test func givenOptionsAreNotDrawn() throws {
        let runs = try (0..<20).map {
            try SimulationOptions(token: "\($0)+strategy=in-sync").drawing([.workload, .faults])
        }
        #expect(runs.allSatisfy { $0.strategy == .inSync && $0.nodes == 3 })
        #expect(Set(runs.map(\.workload)).count > 2)
        for run in runs { #expect(try SimulationOptions(token: run.token).faults == run.faults) }
    }

    @Test func drawnRunsHold() throws {
        for seed in Sweep(0..<60) { _ = try World.run(SimulationOptions(seed: seed).drawing()) }
    }

    @Test(arguments: Strategy.allCases) func slowAndBrokenLinksStopNoMajority(strategy: Strategy) throws {
        for seed in Sweep(0..<4) {
            _ = try World.run(SimulationOptions(token: "\(seed)+strategy=\(strategy.name)+faults=links+ticks=750"))
        }
    }

    @Test(arguments: Strategy.allCases) func restoredDisksContinue(strategy: Strategy) throws {
        let reports = try (0..<10).map {
            try World.run(SimulationOptions(token: "\($0)+strategy=\(strategy.name)+faults=rollbacks+ticks=200"))
        }
        #expect(reports.reduce(0) { $0 + $1.disksRestored } >= 2, "the faults are there")
    }

    /// No mark fits these. The others are in `CoverageTests`.
    @Test(arguments: [
        "418609481461+strategy=in-sync+ticks=1500+faults=networks",
        "882302806+workload=locks+faults=deletions",
        "932064+strategy=in-sync+workload=writes+faults=strategies",
        "930745+nodes=5+strategy=in-sync+reads=lease+workload=files+faults=elections",
        "56100065+reads=lease+ticks=400+workload=locks+faults=nodes",
        "22+faults=nodes",
        "30+faults=nodes",
        // Both peers took a restored node's previous process for its rival, and it ended.
        "950492+ticks=200+faults=rollbacks",
        // A request waited through two pauses, and the ledger had only the second.
        "1+strategy=primary-backup+ticks=2000+workload=writes+faults=ambushes,every=100",
        // A removed node was discovered anew just before it ended, and one node missed it for ever.
        "1799600001252+reads=lease+ticks=400+faults=nodes+archive=failing",
        // No single node could vouch for the two shards that a client had read through a node without copies.
        "10+nodes=4+strategy=primary-backup+workload=proxied-shards",
    ]) func runsThatOnceFailed(token: String) throws {
        _ = try World.run(SimulationOptions(token: token))
    }

    @Test func applicationsBearLostWrites() throws {
        for seed in Sweep(0..<10) {
            _ = try World.run(
                SimulationOptions(token: "\(seed)+workload=applications+faults=tails+strategy=primary-backup"))
        }
    }
}
