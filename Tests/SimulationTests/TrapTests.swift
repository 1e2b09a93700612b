import Replication
import Simulation
import Testing

struct TrapTests {
    private static func run(_ options: String, seeds: some Sequence<UInt64>) throws -> [TrapReport] {
        try seeds.map { try World.run(SimulationOptions(token: "\($0)+\(options)")).traps }
    }

    /// Runs the seeds until each of the outcomes has occurred, and fails if one never does. The whole sweep runs all seeds.
    private static func run(
        _ options: String, seeds: Range<UInt64>, expecting outcomes: [String: (TrapReport) -> Bool]
    ) throws -> [TrapReport] {
        var reports: [TrapReport] = []
        var missing = outcomes
        for seed in seeds where Sweep.isWhole || !missing.isEmpty {
            let report = try World.run(SimulationOptions(token: "\(seed)+\(options)")).traps
            reports.append(report)
            missing = missing.filter { !$0.value(report) }
        }
        #expect(missing.keys.sorted() == [], "no run of \(options) had these outcomes")
        return reports
    }

    /// The schedule's fourth trap comes when the cluster is founded, and every node has its first read index.
    @Test(arguments: Strategy.allCases, [Workload.writes, .database, .files])
    func oneTrappingCommandNeedsNoOperator(strategy: Strategy, workload: Workload) throws {
        let options = "strategy=\(strategy.name)+workload=\(workload.rawValue)+faults=trap,every=500+keep=3+ticks=200"
        let reports = try Self.run(
            options, seeds: 0..<(workload == .writes ? 16 : 8),
            expecting: [
                "it trapped on all replicas": { $0.skips == 1 },
                "it trapped on some": { $0.halts > 0 && $0.skips == 0 },
            ])
        #expect(reports.allSatisfy { $0.lossesAccepted + $0.upgrades == 0 })
    }

    @Test(arguments: Strategy.allCases) func theArchiveReplaysASkip(strategy: Strategy) throws {
        let options = "strategy=\(strategy.name)+workload=quiet+archive=healthy+faults=trap,every=500+keep=3+ticks=200"
        _ = try Self.run(options, seeds: 0..<8, expecting: ["the command was skipped": { $0.skips == 1 }])
    }

    @Test(arguments: [
        "6+strategy=in-sync+workload=files+faults=traps", "110+workload=quiet+faults=full-logs,trap",
        "20+workload=files+faults=traps", "14+workload=quiet+faults=traps",
    ])
    func haltedReplicasResume(token: String) throws {
        #expect(try reaches(from: token) { $0.traps.halts > 0 })
    }

    @Test(arguments: Strategy.allCases) func anAnsweredCommandIsSkippedOnlyByAnOperator(strategy: Strategy) throws {
        let options = "strategy=\(strategy.name)+workload=quiet+faults=latent-trap,every=700+keep=1+ticks=350"
        let reports = try Self.run(options, seeds: 0..<16, expecting: ["the loss was accepted": { $0.skips == 1 }])
        #expect(reports.allSatisfy { $0.skips <= $0.lossesAccepted })
        #expect(
            try reaches(from: "0+" + options, within: 1000) { $0.traps.upgrades > 0 && $0.traps.skips == 0 },
            "another release ran it")
    }

    /// It returns just after the operator's decision. Any later, the leader has trimmed its log and sends a snapshot.
    @Test(arguments: Strategy.allCases) func aReplicaThatRanASkippedCommandRebuildsAtTheSkipEntry(strategy: Strategy)
        throws
    {
        let options = "strategy=\(strategy.name)+workload=quiet+faults=latent-trap,every=700+keep=1+ticks=181"
        #expect(try reaches(from: "0+" + options, within: 1000) { $0.traps.missedSkips > 0 })
    }

    @Test(arguments: Strategy.allCases, ["mixed", "database", "files", "placed+nodes=4"])
    func trapsAreContainedAmongOtherFaults(strategy: Strategy, workload: String) throws {
        let reports = try Self.run("strategy=\(strategy.name)+workload=\(workload)+faults=traps", seeds: Sweep(0..<21))
        #expect(reports.contains { $0.halts > 0 })
    }

    @Test(arguments: Strategy.allCases) func theArchiveSurvivesTrapsAmongOtherFaults(strategy: Strategy) throws {
        let options = "strategy=\(strategy.name)+workload=quiet+archive=healthy+faults=traps"
        #expect(try Self.run(options, seeds: Sweep(0..<21)).contains { $0.halts > 0 })
    }

    /// The primary loses its disk, and the only other in-sync replica is that of the node that appoints.
    @Test func aHaltedReplicaLeadsIfNoOtherCan() throws {
        #expect(try Self.run("strategy=in-sync+workload=quiet+archive=healthy+faults=traps", seeds: [14])[0].halts > 0)
    }

    /// A node applies entries, or leads, before it has heard its peers' clocks.
    @Test(arguments: [6, 12] as [UInt64]) func aRestartedNodeStampsNoOldTime(seed: UInt64) throws {
        let options = "strategy=primary-backup+workload=quiet+archive=healthy+faults=traps"
        #expect(try Self.run(options, seeds: [seed])[0].traps > 0)
    }
}
