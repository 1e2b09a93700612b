import Replication
import Simulation
import Testing

/// States that go wrong in memory, in whole clusters under faults.
@Suite struct StateFlipTests {
    /// Each is found and set right, and no wrong state spreads: what is not flipped is compared after every turn.
    @Test(arguments: 0..<4) func wrongStatesAreFoundAndMadeAnew(chunk: Int) throws {
        var (flipped, diverged) = (0, 0)
        for seed in Sweep(chunk: chunk, of: 25) {
            var options = SimulationOptions(seed: seed)
            options.faults = .states
            let report = try World.run(options)
            flipped += report.statesFlipped
            diverged += report.statesDiverged
        }
        // These are too rare to show in every share.
        if Sweep.isWhole { #expect(flipped > 20 && diverged > 10, "the faults are there, and show") }
    }

    /// Seeds that failed by the bound of the fault. A state went wrong in the turn in which another had taken its place
    /// (70510); two faults that cancelled each other counted as a wrong state for ever (71151); a wrong snapshot that counted
    /// without a majority was put aside, and missed as if it had rotted (71122, 130879).
    @Test(arguments: [70510, 71122, 71151, 130_879] as [UInt64]) func seedsThatFailed(seed: UInt64) throws {
        _ = try World.run(SimulationOptions(seed: seed))
    }

    @Test(arguments: UInt64(0)..<6) func fiveNodes(seed: UInt64) throws {
        var options = SimulationOptions(seed: seed)
        options.nodes = 5
        options.faults = .states
        _ = try World.run(options)
    }

    /// With nothing else going wrong every wrong state is found at the next checkpoint, and no snapshot counts unconfirmed.
    @Test func nothingElseGoesWrong() throws {
        var (flipped, diverged) = (0, 0)
        let sweep = Sweep(0..<20)
        for seed in sweep {
            var options = SimulationOptions(seed: seed)
            options.faults = .none
            options.faults[.stateFlip] = 1
            options.faults.meanInterval = .milliseconds(700)
            let report = try World.run(options)
            flipped += report.statesFlipped
            diverged += report.statesDiverged
            #expect(report.snapshotsUnconfirmed == 0, "seed \(seed)")
        }
        #expect(
            flipped > sweep.share(of: 20) && diverged > flipped / 2,
            "\(diverged) of \(flipped); some go wrong twice before they show")
    }
}
