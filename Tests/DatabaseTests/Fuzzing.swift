import Glibc
import Replication

/// Runs a fuzzer: a few rounds, or for `FUZZ_SECONDS` from the seed `FUZZ_SEED`. Each round has a seed of its own, one more than the
/// round before.
/// - Parameter round: returns how many inputs it has tried.
func fuzz(_ name: String, rounds: UInt64, _ round: (inout Random) async throws -> Int) async throws {
    func number(_ variable: String) -> UInt64? { getenv(variable).flatMap { UInt64(String(cString: $0)) } }
    let first = number("FUZZ_SEED") ?? 1
    let end = number("FUZZ_SECONDS").map { time(nil) + Int($0) }
    var (done, inputs) = (UInt64(0), 0)
    while end.map({ time(nil) < $0 }) ?? (done < rounds) {
        // Before the round, which a trap would not let end.
        print("\(name): seed \(first &+ done)")
        fflush(nil)
        var random = Random(seed: first &+ done)
        inputs += try await round(&random)
        done += 1
    }
    print("\(name): \(inputs) inputs")
}
