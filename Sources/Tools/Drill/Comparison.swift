import Dispatch
import Replication
import Terminal

/// What each strategy did under the same load and the same faults.
package struct Comparison: Encodable {
    struct Fault: Encodable {
        var fault: FaultKind
        /// As the ledger has it: null where nobody was without a leader.
        var recovery_ms: Double?
        /// The longest wait of a client of a surviving node, as the ledger has it.
        var delay_ms: Double?
        /// The longest time in which no client at all had a write acknowledged, until all was well again.
        var gap_ms: Double
        var recovery_rate: [String: Double?]
        var writes_lost: Int
    }

    package enum FaultKind: String, Encodable, CaseIterable {
        case kill, pause, stop
        case slowDisk = "slow-disk"
        case lostDisk = "lost-disk"

        var title: String {
            switch self {
            case .kill: "The leader is killed"
            case .pause: "The leader freezes for 1 s"
            case .stop: "The leader is restarted"
            case .slowDisk: "Another's disk stands for 1 s"
            case .lostDisk: "The leader's disk is lost"
            }
        }

        /// Trials, of which the median counts.
        var trials: Int { self == .kill ? 3 : 1 }
    }

    struct Row: Encodable {
        var strategy: String
        var ops_per_s: Double
        var p50_us: Double
        var p99_us: Double
        var copies: Int
        /// Nodes that may be lost while writes go on.
        var survives: Int
        var faults: [Fault] = []
    }

    static let strategies = Strategy.allCases

    var strategies: [Row] = []

    /// What none may lose but the one that says so.
    package var hasLost: Bool {
        self.strategies.contains { row in
            Strategy(name: row.strategy)?.fateOfTail == .replaced && row.faults.contains { $0.writes_lost > 0 }
        }
    }

    /// Each fault, and what it did to each strategy.
    var byFault: [(kind: FaultKind, results: [Fault])] {
        FaultKind.allCases.compactMap { kind in
            let results = self.strategies.compactMap { $0.faults.first { $0.fault == kind } }
            return results.count == self.strategies.count ? (kind, results) : nil
        }
    }

    /// - Parameter seconds: of load, for each strategy.
    package static func run(seconds: Double, faults: [FaultKind]) throws -> Comparison {
        var comparison = Comparison()
        for strategy in Comparison.strategies {
            let directory = try DrillDirectory.make()
            let interruption = DrillDirectory.cleanUpWhenInterrupted(directory)
            defer {
                interruption.forEach { $0.cancel() }
                DrillDirectory.remove(directory)
            }
            note("\(strategy.name): three nodes in \(directory)")
            let trial = try StrategyTrial(strategy, directory: directory)
            comparison.strategies.append(try trial.run(seconds: seconds, faults: faults))
        }
        return comparison
    }

    // MARK: For people

    package var table: String {
        func line(_ title: String, _ cells: [String]) -> String {
            title.padded(to: 44) + cells.map { $0.leftPadded(to: 17) }.joined()
        }
        func text(_ value: Double?, _ digits: Int = 1) -> String { value.map { fixed($0, digits) } ?? "-" }
        var lines = [
            line("", self.strategies.map(\.strategy)),
            line("SET a second, 64 connections at the leader", self.strategies.map { text($0.ops_per_s, 0) }),
            line("  p50, ms", self.strategies.map { text($0.p50_us / 1000, 2) }),
            line("  p99, ms", self.strategies.map { text($0.p99_us / 1000, 2) }),
            line("copies; of them may be lost", self.strategies.map { "\($0.copies); \($0.survives)" }),
            line(
                "copies that it takes to lose one",
                self.strategies.map { Strategy(name: $0.strategy).map { "\($0.copies(toLose: 1))" } ?? "-" }),
        ]
        for (kind, results) in self.byFault {
            lines.append(kind.title)
            lines.append(line("  no write acknowledged for, ms", results.map { text($0.gap_ms) }))
            lines.append(line("  recovery R, ms", results.map { text($0.recovery_ms) }))
            lines.append(line("  longest wait of a client D, ms", results.map { text($0.delay_ms) }))
            lines.append(
                line(
                    "  nodes in service P_r after 1, 5, 30 s",
                    results.map { result in
                        ["1s", "5s", "30s"].map { text(result.recovery_rate[$0] ?? nil, 2) }.joined(separator: " ")
                    }))
            lines.append(line("  acknowledged writes lost", results.map { "\($0.writes_lost)" }))
        }
        return lines.joined(separator: "\n")
    }
}
