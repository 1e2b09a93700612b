import Replication
import Simulation
import Testing

/// Clients with caches of their own: `TrackingLoad` has the load and its checks.
@Suite struct TrackingSimulationTests {
    @Test(arguments: Strategy.allCases, ["default", "nodes"])
    func noClientKeepsAStaleValue(strategy: Strategy, faults: String) throws {
        var invalidated = 0
        let sweep = Sweep(1...12)
        for seed in sweep {
            let token = "\(seed)+nodes=\(4 + seed / 2 % 2)+workload=tracking+strategy=\(strategy.name)+faults=\(faults)"
            invalidated += try World.run(SimulationOptions(token: token)).invalidatedKeys
        }
        #expect(invalidated > sweep.share(of: 60), "clients remember values, and are told of changes")
    }
}
