import Replication
import Simulation
import Testing

/// The default campaign, and the faults that need more time than its usual runs have.
struct CampaignTests {
    @Test func everyFaultComesWithEveryKindAndStrategy() {
        var seen: Set<String> = []
        for seed in UInt64(0)..<3000 {
            let options = SimulationOptions(seed: seed).drawing()
            // It has only caches, and faults of its own.
            if options.workload == .scaled { continue }
            let kind = [.database, .files].contains(options.workload) ? options.workload.rawValue : "cache"
            for fault in FaultKind.allCases where options.faults[fault] > 0 {
                seen.insert("\(kind) \(options.strategy) \(fault)")
            }
        }
        let left: Set<FaultKind> = [
            .tornSector, .deletedChunks, .disksInTurn, .drain, .audited, .rotAfterLag, .sharedTail, .pauseAtRestore,
            .cutAtSeal, .lateGrants, .forgetfulVoter, .pauseInTurn, .readsChange, .narrowLink, .lastingSlowDisk,
            .catchUp, .oneSickDisk, .allDisksSlow,
        ]
        #expect(seen.count == 3 * Strategy.allCases.count * (FaultKind.allCases.count - left.count))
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

    @Test(arguments: [
        "418609481461+strategy=in-sync+ticks=1500+faults=networks",
        "505021650359+strategy=primary-backup+workload=database+faults=full-logs",
        "990000566+nodes=5+strategy=primary-backup+workload=pipelined",
        "990000474+nodes=4+ticks=200+workload=placed+faults=rollbacks",
        "771200327+strategy=primary-backup+workload=quiet+faults=full-logs",
        "882302806+workload=locks+faults=deletions",
        "553100943+nodes=5+strategy=primary-backup+ticks=400+workload=pipelined+faults=nodes",
        "553101036+nodes=5+ticks=200+workload=placed+faults=rollbacks",
        "553102215+nodes=4+strategy=in-sync+ticks=200+workload=placed+faults=rollbacks",
        "553101762+nodes=5+strategy=primary-backup+workload=database+faults=deletions",
        "663000001+nodes=4+ticks=200+workload=placed+faults=rollbacks",
        "663000020+nodes=4+ticks=200+workload=placed+faults=rollbacks",
        "661300528+nodes=4+ticks=200+workload=placed+faults=rollbacks",
        "774400503+nodes=5+strategy=primary-backup+ticks=400+workload=files+faults=nodes",
        "992801872+workload=database+faults=rot,death-after-rot",
        "281220633+workload=files+faults=states",
        "921207+strategy=primary-backup+workload=hot+faults=rot",
        "920833+strategy=in-sync+reads=lease+workload=files+faults=strategies",
        "920319+strategy=primary-backup+workload=database",
        "930593+strategy=primary-backup+workload=applications+faults=strategies",
        "930702+strategy=in-sync+workload=files+faults=full-logs",
        "932064+strategy=in-sync+workload=writes+faults=strategies",
        "930745+nodes=5+strategy=in-sync+reads=lease+workload=files+faults=elections",
        "910128+strategy=primary-backup+ticks=300+workload=files+faults=traps",
        "910143+strategy=primary-backup+reads=lease+workload=pipelined+faults=any-file",
        "920190+strategy=primary-backup+ticks=300+workload=evicting+faults=traps",
        "952780+strategy=primary-backup+reads=lease+ticks=750+workload=applications+faults=links",
        "9100000+nodes=4+strategy=in-sync+workload=placed",
        "3+nodes=5+strategy=primary-backup+workload=placed",
        "56100065+reads=lease+ticks=400+workload=locks+faults=nodes",
        "18+strategy=in-sync+ticks=500+faults=default,narrow-link=20,lasting-slow-disk=10,every=600",
        "14+faults=disks", "35+faults=disks", "22+faults=nodes", "30+faults=nodes",
        "76+faults=none,power-cut=40,total-power-cut=5,slow-disk=10,journal-rot=30,death-after-rot,every=60",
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
