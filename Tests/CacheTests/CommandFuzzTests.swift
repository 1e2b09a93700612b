import Cache
import Fuzzing
import Testing

/// A trap in a command that has entered the log ends every node, and again at each start: so no request may lead to one.
@Suite struct CommandFuzzTests {
    @Test func noRequestBreaksAnything() throws {
        LastRequest.report()
        for seed in FuzzInputs("runs of 4,000 commands", quick: 2).lazy.map(\.seed) {
            let fuzz = CommandFuzz(seed: seed)
            try fuzz.run(requests: 4000)
            #expect(fuzz.failures.isEmpty, "seed \(seed): \(fuzz.failures.prefix(3).joined(separator: "\n"))")
        }
    }
}
