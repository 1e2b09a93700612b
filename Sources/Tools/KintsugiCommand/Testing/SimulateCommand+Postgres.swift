import ArgumentParser
import PostgresSimulation
import Replication
import Terminal

extension SimulateCommand {
    func simulatePostgres() throws {
        if self.planted == "list" { return self.show(FailoverBug.allCases.map { ($0.rawValue, $0.explanation) }) }
        func parsed<Value>(_ flag: String, _ text: String?, _ parse: (String) -> Value?) throws -> Value? {
            guard let text else { return nil }
            guard let value = parse(text) else { throw CommandFailure.usage("--postgres knows no \(flag) '\(text)'.") }
            return value
        }
        let runs = self.runs ?? (self.seed == nil ? 100 : 1)
        guard runs > 0, [self.ticks, self.nodes, self.faults, self.workload].allSatisfy({ $0 == nil }) else {
            throw CommandFailure.usage("--postgres takes --seed, --runs (1 or more), --strategy and --planted.")
        }
        let first = try parsed("--seed", self.seed) { UInt64($0) } ?? .random(in: 0..<1 << 40)
        let strategy = try parsed("--strategy", self.strategy) { Strategy(name: $0) }
        let bug = try parsed("--planted", self.planted) { FailoverBug(rawValue: $0) }
        var (terms, replies) = (0, 0)
        for run in 0..<UInt64(runs) {
            var world = FailoverWorld(seed: first &+ run, strategy: strategy, bug: bug)
            do { try world.run() } catch {
                throw CommandFailure(code: error.isOfSafety ? 10 : 11, message: "--seed \(first &+ run): \(error)")
            }
            terms = terms + world.terms
            replies = replies + world.replies
        }
        let text = "\(runs) runs from seed \(first) passed: \(terms) terms, \(replies) replies"
        print(self.json ? encoded(["runs": runs, "terms": terms, "replies": replies]) : text)
    }
}
