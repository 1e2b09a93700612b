import Replication
import Simulation
import Testing

/// Transactions that only read, under the strategies and faults of the default campaign.
struct TransactionSimulationTests {
    @Test(arguments: [ReadMode.quorum, .lease]) func theyAreAtomicAndLinearizable(reads: ReadMode) throws {
        var turnsWithLease = 0
        for seed in Sweep(0..<56) {
            let options = try SimulationOptions(token: "\(seed)+workload=transactions+reads=\(reads.name)")
            turnsWithLease += try World.run(options.drawing([.strategy, .faults, .ticks])).turnsWithLease
        }
        #expect(reads == .quorum || turnsWithLease > 100)
    }
}
