import AdminAPI
import Catalog
import Console
import FoundationEssentials
import Terminal

/// A drill's verdict and its evidence: the output of `--json`, and the data of the report.
package struct DrillResult: Encodable {
    struct Space: Encodable {
        var name: String
        var client: String
        var strategy: StrategyName
        var acknowledged = 0
        var lost = 0
        var doubled = 0
        var stale = 0
        /// By the ledger: the count if it is known, and otherwise its upper bound.
        var declared_lost = 0

        var failures: [String] {
            let allowed = self.strategy == .primaryBackup ? self.declared_lost : 0
            var failures: [String] = []
            if self.acknowledged == 0 { failures.append("no write was acknowledged") }
            if self.lost > allowed { failures.append("\(self.lost) writes were lost, and \(allowed) may be") }
            if self.doubled > 0 { failures.append("\(self.doubled) writes took effect twice") }
            if self.stale > 0 { failures.append("\(self.stale) writes were missed by a later read") }
            return failures.map { "\(self.name): \($0)." }
        }
    }

    struct Injection: Encodable {
        var fault: Fault
        var description: String
        /// The node, or both ends of the link.
        var targets: [Int]
        /// The cluster's, at that time.
        var nodes: [Int]
        /// Since the clients started.
        var second = 0.0
        /// In ISO 8601.
        var injected = ""
        var incident: LedgerEntry?
        /// How far `injected` lies outside the interval in which the ledger places the fault.
        var time_error_ms: Double?
        /// A busy machine has real faults of its own, so these do not fail the drill.
        var other_incidents: [LedgerEntry] = []

        /// - Parameter entries: what the ledger has gained since the injection.
        mutating func compare(with entries: [LedgerEntry]) {
            self.incident = entries.first { entry in
                self.fault == .crash
                    ? entry.isCaused(by: .crashed)
                    : entry.kind == self.fault.kind && Set(entry.blamed) == Set(self.targets)
            }
            self.other_incidents = entries.filter { [id = self.incident?.id] in $0.id != id }
            let times = [self.incident?.occurred.after, self.injected, self.incident?.occurred.before].compactMap {
                try? Date.ISO8601FormatStyle(includingFractionalSeconds: true).parse($0 ?? "").timeIntervalSince1970
            }
            self.time_error_ms =
                times.count == 3 ? (max(0, times[0] - times[1], times[1] - times[2]) * 1000).rounded() : nil
        }

        var failure: String? {
            guard let incident else {
                return "No \(self.fault.kind) incident blames the right nodes for: \(self.description)."
            }
            return incident.isClosed ? nil : "Incident \(incident.id) is still open after: \(self.description)."
        }

        static let heading = Self.line("time", "injected", "recorded", ["R ms", "D ms", "others"])

        var line: String {
            let figures = [self.incident?.recovery_ms?.last, self.incident?.delay_ms.values.max()].map {
                $0.map { fixed($0, 1) } ?? "-"
            }
            let recorded = self.incident.map { "\($0.kind): \($0.cause)" } ?? "MISSING"
            return Self.line(
                "\(fixed(self.second, 1)) s", self.description, recorded, figures + ["\(self.other_incidents.count)"])
        }

        private static func line(_ time: String, _ injected: String, _ recorded: String, _ figures: [String]) -> String
        {
            "\(time.leftPadded(to: 8))  \(injected.padded(to: 31))\(recorded.padded(to: 24))"
                + figures.map { $0.leftPadded(to: 9) }.joined()
        }
    }

    var scenario: Scenario
    var seed: UInt32
    var seconds = 0.0
    var spaces: [Space] = []
    var faults: [Injection] = []
    var writes_per_second: [Int] = []
    var failures: [String] = []
    package internal(set) var passed = false

    package var text: String {
        func line(_ name: String, _ cells: [String]) -> String {
            name.padded(to: 24) + cells.map { $0.leftPadded(to: 14) }.joined()
        }
        var lines = ["", line("space", ["acknowledged", "lost", "declared lost", "doubled", "stale"])]
        for space in self.spaces {
            lines.append(
                line(
                    space.name,
                    [space.acknowledged, space.lost, space.declared_lost, space.doubled, space.stale].map(\.description)
                ))
        }
        lines += [""] + self.failures
        lines.append(
            self.passed
                ? "PASSED: every guarantee held, and the ledger has all \(self.faults.count) faults."
                : "FAILED. To repeat these faults: kintsugi drill run \(self.scenario.rawValue) --seed \(self.seed)")
        return lines.joined(separator: "\n")
    }
}
