import Replication
import Simulation
import Testing

/// A second fault in the midst of a change of primary, or of strategy.
@Suite struct AmbushTests {
    @Test(arguments: Strategy.allCases) func changesThatAreCutShort(strategy: Strategy) throws {
        var ambushes = 0
        let sweep = Sweep(0..<40)
        for seed in sweep {
            var options = SimulationOptions(seed: seed)
            options.strategy = strategy
            options.faults = .ambushes
            if seed % 8 == 7 { options.nodes = 5 }
            ambushes += try World.run(options).ambushes
        }
        #expect(ambushes > sweep.share(of: 20), "the faults are there")
    }

    @Test(arguments: Strategy.allCases) func aMajorityDoesWithoutWhoStaysAway(strategy: Strategy) throws {
        for seed in Sweep(0..<12) {
            let token = "\(seed)+nodes=\(seed % 4 == 3 ? 5 : 3)+strategy=\(strategy.name)+faults=outages+ticks=500"
            _ = try World.run(SimulationOptions(token: token))
        }
    }
}
