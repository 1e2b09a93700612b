import Replication
import Simulation
import Testing

/// SQL at every node: `DatabaseLoad` has the load, `BankClient` its checks.
@Suite struct SimulatedDatabaseTests {
    @Test(arguments: Strategy.allCases, ["default", "full-logs", "nodes", "strategies", "rot"])
    func transactionsAreSerializableAmongFaults(strategy: Strategy, faults: String) throws {
        var transactions = 0
        let sweep = Sweep(1...12)
        for seed in sweep {
            let token =
                "\(seed)+nodes=\(3 + seed / 10 * 2)+workload=database+strategy=\(strategy.name)+faults=\(faults)"
            transactions += try World.run(SimulationOptions(token: token)).transactions
        }
        #expect(transactions > sweep.share(of: 12 * 20))
    }

    @Test(arguments: Strategy.allCases, ["none", "elections"])
    func deletingRowsMakesRoomOnFullDisks(strategy: Strategy, faults: String) throws {
        for seed in Sweep(1...3) {
            let token = "\(seed)+workload=filling+strategy=\(strategy.name)+faults=\(faults)+ticks=50"
            _ = try World.run(SimulationOptions(token: token))
        }
    }

    @Test func whatIsCutOffIsKeptAsRows() throws {
        let reports = try (1...20).map {
            try World.run(SimulationOptions(token: "\($0)+workload=database+strategy=primary-backup+faults=tails"))
        }
        #expect(reports.reduce(0) { $0 + $1.entriesLost } > 20, "the faults are there")
    }

    @Test func theOrderOfThreadsFollowsFromTheSeed() throws {
        let hashes = try (0..<3).map { _ in try World.run(SimulationOptions(token: "7+workload=database")).traceHash }
        #expect(Set(hashes).count == 1)
    }
}
