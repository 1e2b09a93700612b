import NodeCore
import Replication
import Simulation
import Testing

/// Regressions that say which branch they are for.
struct CoverageTests {
    /// Nil if no such run is known.
    private static func run(reaching mark: CoverageMark) -> String? {
        switch mark {
        case .holesFilled: "6+workload=quiet+faults=rot,death-after-rot"
        case .entriesDiscarded:
            "7+workload=writes+faults=none,power-cut=40,total-power-cut=20,slow-disk=10,journal-rot=30,death-after-rot,every=60"
        case .journalRepaired: "950513+faults=rot,death-after-rot"
        case .snapshotRepaired: "1+workload=quiet+faults=rot,death-after-rot"
        case .logClosed: "950173+strategy=in-sync+workload=pipelined+faults=full-logs"
        case .groupAttached: "950161+reads=lease+ticks=400+workload=pipelined+faults=nodes"
        case .batchCutForLog: "950964+strategy=primary-backup+workload=files+faults=full-logs"
        case .stateRebuilt: "950707+reads=lease+faults=states"
        case .snapshotUnconfirmed: "950641+workload=locks+faults=full-logs"
        case .commandSkipped: "950594+strategy=in-sync+ticks=300+workload=hot+faults=traps"
        case .diskLost: "950950+faults=disks"
        case .diskRestored: "950492+ticks=200+faults=rollbacks"
        case .runBehind: "950161+reads=lease+ticks=400+workload=pipelined+faults=nodes"
        case .copyDeleted: "0+nodes=4+ticks=100+workload=placed+faults=rollbacks"
        case .droppedWhileAway: "15+workload=quiet+faults=rot,death-after-rot"
        case .takeoverAfterRestoration: "16+nodes=4+ticks=100+workload=placed+faults=rollbacks"
        case .outsiderAppoints: "950935+nodes=4+strategy=primary-backup+ticks=300+workload=sharded+faults=traps"
        case .chunksOwedWhileCutOff: "950574+strategy=primary-backup+ticks=500+workload=files+faults=outages"
        case .entryAheadOfCatalog: "950434+workload=database+faults=states"
        case .readAsksForTimeAgain: "950784+ticks=750+workload=evicting+faults=links"
        case .waitForAdmission: "950173+strategy=in-sync+workload=pipelined+faults=full-logs"
        case .readsOvertakenBySnapshot: "950696+strategy=primary-backup+workload=hot+faults=rot"
        case .tailCutOff: "0+strategy=primary-backup+workload=quiet+faults=tails"
        case .tailDamaged: "951040+strategy=primary-backup+workload=database+faults=deletions"
        case .writesLost: "950997+strategy=primary-backup+workload=reads+faults=ambushes"
        case .frozenBeforeLedger: "15+strategy=primary-backup+workload=quiet+faults=tails"
        // `EntryVersionTests` has a script.
        case .versionFromLog: nil
        // `HoleClusterTests` has a script for the first. No test reaches the other.
        case .holesUnrecoverable, .streamEndsUnderConsensus: nil
        }
    }

    @Test(arguments: CoverageMark.allCases.filter { Self.run(reaching: $0) != nil })
    func aRunReachesTheMarkAndHolds(mark: CoverageMark) throws {
        let token = try #require(Self.run(reaching: mark))
        #expect(try reaches(from: token, within: 300) { $0.marks.contains(mark) })
    }

    @Test(arguments: Sweep.isWhole ? Array(Strategy.allCases) : [.inSync]) func drawnSizesHold(strategy: Strategy)
        throws
    {
        for seed in Sweep(0..<4) {
            _ = try World.run(
                SimulationOptions(token: "\(seed)+strategy=\(strategy.name)+workload=scaled+faults=lasting"))
        }
    }
}
