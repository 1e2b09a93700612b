import KintsugiNode
import KintsugiTesting
import Testing

@testable import Scheduler

@Test(arguments: UInt64(1)...20)
func replicasAgree(seed: UInt64) throws {
    try Simulator(seed: seed).run(
        state: { Jobs() },
        command: { random in
            let name = "job\(random.below(30))"
            let commands: [Jobs.Command] = [.add(name: name, delaySeconds: 1), .claim, .finish(name: name)]
            return commands.randomElement(using: &random)!
        },
        invariant: { $0.done.isDisjoint(with: $0.due.keys) })
}
