import Replication
import Simulation
import Testing

struct LeaseTests {
    private static let strategies = Strategy.allCases.filter(\.allowsLeases)

    @Test(arguments: Self.strategies, [Workload.mixed, .database, .files, .placed])
    func leasesHoldThroughAllFaults(strategy: Strategy, workload: Workload) throws {
        var turnsWithLease = 0
        for seed in Sweep(0..<21) {
            var options = try SimulationOptions(token: "\(seed)+reads=lease+strategy=\(strategy.name)")
            options.workload = workload
            if workload == .placed { options.nodes = 4 }
            turnsWithLease += try World.run(options).turnsWithLease
        }
        #expect(turnsWithLease > 100)
    }

    @Test(arguments: Self.strategies, ["late-grants", "forgetful-voter", "pause-in-turn", "strategies", "nodes"])
    func leasesHoldThroughTheirOwnFaults(strategy: Strategy, faults: String) throws {
        var turnsWithLease = 0
        for seed in Sweep(0..<21) {
            let token = "\(seed)+reads=lease+strategy=\(strategy.name)+faults=\(faults)"
            turnsWithLease += try World.run(SimulationOptions(token: token)).turnsWithLease
        }
        #expect(turnsWithLease > 100)
    }
}
