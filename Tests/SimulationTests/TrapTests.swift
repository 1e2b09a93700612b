import Replication
import Simulation
import Testing

struct TrapTests {
    private static func run(_ options: String, seeds: some Sequence<UInt64>) throws -> [TrapReport] {
        try seeds.map { try World.run(SimulationOptions(token: "\($0)+\(options)")).traps }
    }

    /// The schedule's fourth trap comes when the cluster is founded, and every node has its first read index.
    @Test(arguments: Strategy.allCases, [Workload.writes, .database, .files])
    func oneTrappingCommandNeedsNoOperator(strategy: Strategy, workload: Workload) throws {
        let options = "strategy=\(strategy.name)+workload=\(workload.rawValue)+faults=trap,every=500+keep=3+ticks=200"
        let reports = try Self.run(options, seeds: 0..<8)
        #expect(reports.contains { $0.skips == 1 }, "it trapped on all replicas")
        #expect(reports.contains { $0.halts > 0 && $0.skips == 0 }, "it trapped on some")
        #expect(reports.allSatisfy { $0.lossesAccepted + $0.upgrades == 0 })
    }

    @Test(arguments: Strategy.allCases) func anAnsweredCommandIsSkippedOnlyByAnOperator(strategy: Strategy) throws {
        let options = "strategy=\(strategy.name)+workload=quiet+faults=latent-trap,every=700+keep=1+ticks=350"
        let reports = try Self.run(options, seeds: 0..<16)
        #expect(reports.allSatisfy { $0.skips <= $0.lossesAccepted })
        #expect(reports.contains { $0.missedSkips > 0 }, "a replica that had run it came back")
        #expect(reports.contains { $0.upgrades > 0 && $0.skips == 0 }, "another release ran it")
    }

    @Test(arguments: Strategy.allCases, ["mixed", "database", "files", "placed+nodes=4", "quiet+archive=healthy"])
    func trapsAreContainedAmongOtherFaults(strategy: Strategy, workload: String) throws {
        let reports = try Self.run("strategy=\(strategy.name)+workload=\(workload)+faults=traps", seeds: Sweep(0..<21))
        #expect(reports.contains { $0.halts > 0 })
    }
}
