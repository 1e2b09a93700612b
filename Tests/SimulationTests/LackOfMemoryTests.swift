import NodeCore
import Replication
import Simulation
import Testing

struct LackOfMemoryTests {
    private static let key = CommandKey(origin: NodeID(1), run: 1, sequence: 1)
    private static let nodes = (1...3).map { NodeID($0) }

    /// - Parameters:
    ///   - endings: how each run has ended in the command. Nil if it has left no note.
    ///   - other: the group in which the last run has ended instead, in another command.
    private func reason(after endings: [CrashNote.Cause?], lastIn other: GroupID? = nil) -> FatalCommands.Reason? {
        let runs = endings.indices.map { RunMark(run: Run($0 + 1), token: 1) }
        var notes: [CrashNote] = []
        for case let (run, cause?) in zip(runs, endings) {
            var note = CrashNote(build: "", run: run, time: WallTime(nanoseconds: 0))
            note.cause = cause
            note.command = (.default, Self.key)
            notes.append(note)
        }
        if let other { notes[notes.count - 1].command = (other, CommandKey(origin: NodeID(1), run: 1, sequence: 2)) }
        return FatalCommands(notes: notes, build: "", previousRun: runs.last).reason(for: Self.key, in: .default)
    }

    @Test func aLackOfMemoryIsBelievedOnlyWhileRunsEndInIt() {
        #expect(self.reason(after: [.killed]) == nil)
        #expect(self.reason(after: [.killed, .failedAllocation]) == .lackOfMemory(deaths: 2))
        #expect(self.reason(after: [.bug, .killed]) == .lackOfMemory(deaths: 2))
        #expect(self.reason(after: [.killed, .killed, nil]) == nil)
        #expect(self.reason(after: [.killed, .killed, nil, .killed]) == .lackOfMemory(deaths: 1))
        #expect(self.reason(after: [.bug, .bug, nil]) == .bug)
    }

    @Test func aDeathInAnotherCommandClearsOnlyThoseOfItsGroup() {
        let endings: [CrashNote.Cause] = [.killed, .killed, .killed]
        #expect(self.reason(after: endings, lastIn: .default) == nil)
        #expect(self.reason(after: endings, lastIn: GroupID(rawValue: 9)) == .lackOfMemory(deaths: 2))
    }

    private static func time(_ seconds: UInt64) -> Instant { Instant(nanoseconds: .seconds(seconds)) }

    private func secondOfRetry(_ pause: RetryPause, at node: Int, deaths: Int = 2) -> UInt64? {
        (100...1000).first { pause.isOver(for: Self.nodes[node], afterDeaths: deaths, now: Self.time($0)) }
    }

    @Test func replicasTakeTurnsAndPauseLongerAfterEachDeath() {
        var pause = RetryPause()
        pause.follow(halted: Self.nodes, running: Self.nodes, now: Self.time(100))
        pause.follow(halted: Self.nodes, running: Self.nodes, now: Self.time(105))
        #expect((0..<3).map { self.secondOfRetry(pause, at: $0) } == [110, 112, 114])
        #expect([3, 4, 64].map { self.secondOfRetry(pause, at: 0, deaths: $0) } == [120, 140, 700])

        // The first one withdraws its testimony, and then dies.
        let others = Array(Self.nodes.dropFirst())
        pause.follow(halted: others, running: Self.nodes, now: Self.time(110))
        #expect(self.secondOfRetry(pause, at: 1) == 120)
        pause.follow(halted: others, running: others, now: Self.time(115))
        #expect(self.secondOfRetry(pause, at: 1) == 125)
    }

    private enum WayOut: CaseIterable {
        case retryByThemselves, retryInVainAndAgain, skipAfterKills

        func isTaken(in report: TrapReport) -> Bool {
            switch self {
            case .retryByThemselves: report.awaitedRetries > 0 && report.askedRetries + report.skips == 0
            case .retryInVainAndAgain: report.askedRetries > 1 && report.skips == 0
            case .skipAfterKills: report.kills > 0 && report.skips == 1
            }
        }
    }

    /// A run ends only when no replica is halted.
    @Test(arguments: Strategy.allCases) func everyRemedyGetsTheReplicasPastTheirCommand(strategy: Strategy) throws {
        let token = "0+strategy=\(strategy.name)+workload=quiet+faults=lack-of-memory,every=500+keep=3+ticks=200"
        var untaken = WayOut.allCases
        _ = try reaches(from: token, within: 200) { report in
            untaken.removeAll { $0.isTaken(in: report.traps) }
            return untaken.isEmpty
        }
        #expect(untaken == [])
    }

    @Test(arguments: Strategy.allCases, ["mixed", "database", "files"])
    func aLackOfMemoryIsContainedAmongOtherFaults(strategy: Strategy, workload: String) throws {
        let faults = "traps,no-trap,no-latent-trap,lack-of-memory"
        let options = "strategy=\(strategy.name)+workload=\(workload)+faults=\(faults)"
        let reports = try Sweep(0..<7).map { try World.run(SimulationOptions(token: "\($0)+\(options)")) }
        func hasHalted(_ report: SimulationReport) -> Bool { report.traps.halts > 0 }
        #expect(try reports.contains(where: hasHalted) || reaches(from: "7+" + options, hasHalted))
    }
}
