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
        case .copyChangedSource, .copyOutlastedLeader: "2+workload=quiet+faults=interrupted-copy+ticks=2400"
        case .spoolApplied, .spoolAppliedWithoutJournal: "0+workload=quiet+faults=catch-up+ticks=1200"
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

    /// Each with the mark of its bug's branch, or of the situation that the bug needed.
    private static let regressions: [(CoverageMark, String)] = [
        (.chunksOwedWhileCutOff, "774400503+nodes=5+strategy=primary-backup+ticks=400+workload=files+faults=nodes"),
        (.copyDeleted, "9100000+nodes=4+strategy=in-sync+workload=placed"),
        (.copyDeleted, "3+nodes=5+strategy=primary-backup+workload=placed"),
        (.diskLost, "920833+strategy=in-sync+reads=lease+workload=files+faults=strategies"),
        (.diskLost, "14+faults=disks"),
        (.diskLost, "35+faults=disks"),
        (.diskRestored, "553102215+nodes=4+strategy=in-sync+ticks=200+workload=placed+faults=rollbacks"),
        (.diskRestored, "663000001+nodes=4+ticks=200+workload=placed+faults=rollbacks"),
        (.diskRestored, "663000020+nodes=4+ticks=200+workload=placed+faults=rollbacks"),
        (.diskRestored, "661300528+nodes=4+ticks=200+workload=placed+faults=rollbacks"),
        (.diskRestored, "1798997204633+strategy=in-sync+ticks=200+workload=files+faults=rollbacks"),
        (.holesFilled, "992801872+workload=database+faults=rot,death-after-rot"),
        (
            .holesFilled,
            "76+faults=none,power-cut=40,total-power-cut=5,slow-disk=10,journal-rot=30,death-after-rot,every=60"
        ),
        (.logClosed, "505021650359+strategy=primary-backup+workload=database+faults=full-logs"),
        (.logClosed, "771200327+strategy=primary-backup+workload=quiet+faults=full-logs"),
        (.logClosed, "1798997205261+strategy=primary-backup+workload=files+faults=full-logs"),
        (.logClosed, "1798997203069+strategy=in-sync+reads=lease+workload=files+faults=full-logs"),
        (
            .readAsksForTimeAgain,
            "18+strategy=in-sync+ticks=500+faults=default,narrow-link=20,lasting-slow-disk=10,every=600"
        ),
        (.stateRebuilt, "281220633+workload=files+faults=states"),
        (.tailCutOff, "990000566+nodes=5+strategy=primary-backup+workload=pipelined"),
        (.tailCutOff, "553100943+nodes=5+strategy=primary-backup+ticks=400+workload=pipelined+faults=nodes"),
        (.tailCutOff, "553101762+nodes=5+strategy=primary-backup+workload=database+faults=deletions"),
        (.tailCutOff, "921207+strategy=primary-backup+workload=hot+faults=rot"),
        (.tailCutOff, "920319+strategy=primary-backup+workload=database"),
        (.tailCutOff, "930593+strategy=primary-backup+workload=applications+faults=strategies"),
        (.tailCutOff, "910128+strategy=primary-backup+ticks=300+workload=files+faults=traps"),
        (.tailCutOff, "910143+strategy=primary-backup+reads=lease+workload=pipelined+faults=any-file"),
        (.tailCutOff, "920190+strategy=primary-backup+ticks=300+workload=evicting+faults=traps"),
        (.tailCutOff, "952780+strategy=primary-backup+reads=lease+ticks=750+workload=applications+faults=links"),
        (.takeoverAfterRestoration, "990000474+nodes=4+ticks=200+workload=placed+faults=rollbacks"),
        (.takeoverAfterRestoration, "553101036+nodes=5+ticks=200+workload=placed+faults=rollbacks"),
        (.waitForAdmission, "930702+strategy=in-sync+workload=files+faults=full-logs"),
    ]

    @Test(arguments: Self.regressions) func runsThatOnceFailed(mark: CoverageMark, token: String) throws {
        #expect(try reaches(from: token) { $0.marks.contains(mark) })
    }

    /// More than one command of a commit, and more than one reply's chunks.
    @Test(arguments: [("271+workload=scaled-database", 8 << 20), ("6+workload=scaled-files+ticks=400", 256 << 20)])
    func largeWritesHold(token: String, bytes: Int) throws {
        #expect(try reaches(from: token + "+faults=lasting") { $0.largestWrite > bytes })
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
