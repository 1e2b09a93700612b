import Glibc
import Replication
import Simulation

// `seeds WORD [RUNS]`: for whoever changes a core and does not want to wait for the whole program, whose `kintsugi simulate` can do
// more. One run that fails tells its story; of several each has a line. `--draw` draws each run's options from its seed,
// but keeps `+reads=lease`.

let draws = CommandLine.arguments.contains("--draw")
let words = CommandLine.arguments.filter { $0 != "--draw" }
guard words.count > 1, var options = try? SimulationOptions(token: words[1]),
    let runs = words.count > 2 ? UInt(words[2]) : 1
else {
    print("usage: seeds [--draw] WORD [RUNS], as in: seeds 0+nodes=5+faults=rot 200")
    exit(64)
}
let drawn = SimulationOptions.Drawn.allCases.filter { $0 != .reads || options.reads == .quorum }
var failed = 0
var traceHash: UInt64 = 0
for _ in 0..<runs {
    do {
        traceHash = try (traceHash &* 31) ^ World.run(draws ? options.drawing(drawn) : options).traceHash
    } catch {
        failed += 1
        print(runs == 1 ? error.description : "\(error.token): \(error.invariant): \(error.detail)")
        fflush(nil)
    }
    options.seed &+= 1
}
print("\(failed) of \(runs) runs failed; trace hash \(String(traceHash, radix: 16))")
exit(failed == 0 ? 0 : 1)
