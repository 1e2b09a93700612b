import Replication
import Simulation
import Testing

/// S3 applications behind `kintsugi proxy`: `S3ProxyLoad` has the load and its checks.
@Suite struct S3ProxySimulationTests {
    @Test(arguments: Strategy.allCases)
    func eachChangeTakesEffectOnce(strategy: Strategy) throws {
        let sweep = Sweep(1...14)
        let reports = try sweep.map {
            try World.run(SimulationOptions(token: "\($0)+workload=proxied-files+strategy=\(strategy.name)")).proxy
        }
        #expect(reports.reduce(0) { $0 + $1.replies } > sweep.share(of: 280))
        #expect(reports.reduce(0) { $0 + $1.repeatedWrites } > sweep.share(of: 7), "answers are lost on the way")
    }

    @Test(arguments: ["elections", "disks", "strategies", "nodes+ticks=400", "networks+ticks=600"])
    func otherFaultsAreHiddenToo(faults: String) throws {
        let reports = try Sweep(1...7).map { seed in
            try World.run(SimulationOptions(token: "\(seed)+workload=proxied-files+faults=\(faults)"))
        }
        // The faults of one run may spare the proxy's node.
        #expect(2 * reports.count { $0.proxy.moves > 0 } > reports.count)
    }
}
