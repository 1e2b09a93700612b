import Replication
import Simulation
import Testing

/// Applications behind `kintsugi proxy`: `ProxyLoad` has the load, and `ProxyHistory` its checks.
@Suite struct ProxySimulationTests {
    @Test(arguments: Strategy.allCases, ["workload=proxied", "workload=proxied-shards+nodes=4"])
    func eachCommandTakesEffectOnce(strategy: Strategy, options: String) throws {
        let sweep = Sweep(1...14)
        let reports = try sweep.map {
            try World.run(SimulationOptions(token: "\($0)+\(options)+strategy=\(strategy.name)")).proxy
        }
        #expect(reports.reduce(0) { $0 + $1.replies } > sweep.share(of: 700))
        if options == "workload=proxied" {
            #expect(reports.reduce(0) { $0 + $1.resumedMessages } > 0, "subscribers get what they have missed")
        }
        if strategy != .primaryBackup { #expect(reports.allSatisfy { $0.lostHistories == 0 }) }
        #expect(reports.reduce(0) { $0 + $1.repeatedWrites } > sweep.share(of: 14), "replies are lost on the way")
        #expect(reports.reduce(0) { $0 + $1.jobs } > sweep.share(of: 70))
    }

    /// Without faults, only balancing moves the shards' primaries and copies, and that loses nothing.
    @Test(arguments: 1...4) func handoversCloseNoClientOfANodeWithoutACopy(seed: Int) throws {
        let token = "\(seed)+nodes=4+strategy=primary-backup+workload=proxied-shards+faults=none"
        let report = try World.run(SimulationOptions(token: token))
        #expect(report.proxy.replies > 0)
        #expect(report.proxy.lostHistories == 0)
    }

    @Test(arguments: ["elections", "disks", "states", "strategies", "nodes+ticks=400", "networks+ticks=600"])
    func otherFaultsAreHiddenToo(faults: String) throws {
        for seed in Sweep(1...7) {
            let report = try World.run(SimulationOptions(token: "\(seed)+workload=proxied+faults=\(faults)"))
            #expect(report.proxy.moves > 0)
        }
    }
}
