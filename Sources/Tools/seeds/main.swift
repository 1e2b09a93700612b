import Glibc
import NodeCore
import Replication
import Simulation

// `seeds WORD [RUNS]`: for whoever changes a core and does not want to wait for the whole program, whose `kintsugi simulate` can do
// more. One run that fails tells its story; of several each has a line. `--draw` draws each run's options from its seed,
// apart from those that WORD sets. `--marks` prints the coverage marks of each run.

let draws = CommandLine.arguments.contains("--draw")
let printsMarks = CommandLine.arguments.contains("--marks")
let words = CommandLine.arguments.filter { $0 != "--draw" && $0 != "--marks" }
guard words.count > 1, var options = try? SimulationOptions(token: words[1]),
    let runs = words.count > 2 ? UInt(words[2]) : 1
else {
    print("usage: seeds [--draw] [--marks] WORD [RUNS], as in: seeds 0+nodes=5+faults=rot 200")
    exit(64)
}
let drawn = SimulationOptions.Drawn.left(by: words[1])
// A campaign of this length must reach every mark but those that need aimed runs.
let wholeCampaign: UInt = 3000
let aimed: Set<CoverageMark> = [
    .holesUnrecoverable, .entriesDiscarded, .batchCutForLog, .droppedWhileAway, .takeoverAfterRestoration,
    .outsiderAppoints,
    .tailDamaged, .streamEndsUnderConsensus, .versionFromLog,
]
var missed =
    draws && drawn == SimulationOptions.Drawn.allCases && runs >= wholeCampaign
    ? CoverageMark.allCases.filter { !aimed.contains($0) } : []
var failed = 0
var traceHash: UInt64 = 0
// Runs use all processors, and are reported in order. So many are started ahead that a long one leaves none idle.
let lookahead: UInt = 64
var started: [(token: String, task: Task<Result<SimulationReport, SimulationFailure>, Never>)] = []
for reported in 0..<runs {
    while started.count < min(lookahead, runs - reported) {
        let run = draws ? options.drawing(drawn) : options
        started.append((run.token, Task.detached { Result { () throws(SimulationFailure) in try World.run(run) } }))
        options.seed &+= 1
    }
    let run = started.removeFirst()
    do {
        let report = try await run.task.value.get()
        traceHash = (traceHash &* 31) ^ report.traceHash
        missed.removeAll(where: report.marks.contains)
        if printsMarks {
            print(CoverageMark.allCases.filter(report.marks.contains).reduce(run.token) { "\($0) \($1)" })
        }
    } catch {
        failed += 1
        print(runs == 1 ? error.description : "\(error.token): \(error.invariant): \(error.detail)")
    }
    fflush(nil)
}
print("\(failed) of \(runs) runs failed; trace hash \(String(traceHash, radix: 16))")
for mark in missed { print("no run reached \(mark)") }
exit(failed == 0 && missed.isEmpty ? 0 : 1)
