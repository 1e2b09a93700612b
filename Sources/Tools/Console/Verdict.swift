package import Catalog

/// The cluster's health. `status`, `top`, `doctor`, the console, the metrics and the alerts all take it from here.
package struct Verdict: Equatable, Sendable {
    package typealias Level = ServiceLevel

    /// What a finding is about. `doctor` files the findings by it, and alert rules select them.
    package enum Topic: String, CaseIterable, Sendable {
        case clients, address, disks, clocks, certificates, corruption, quarantine, backups, archive, other
        case backupAge = "backup-age"
    }

    /// One thing that is wrong.
    struct Finding: Equatable, Sendable {
        /// A clause, such as "node 2 is down".
        var problem: String
        var topic: Topic
        var remedy: Summary.Answer?
        /// May quote another program's log, so the console does not show it.
        var evidence: String?

        init(_ problem: String, of topic: Topic = .other, remedy: Summary.Answer? = nil, evidence: String? = nil) {
            self.problem = problem
            self.topic = topic
            self.remedy = remedy
            self.evidence = evidence
        }
    }

    /// The spaces that no node serves.
    let unserved: [String]
    /// The gravest first.
    let findings: [Finding]
    /// Nodes that are up, and of which nothing else is known.
    let unchecked: [Int]
    let isLedgerChecked: Bool
    /// Another site has recovered from the archive.
    var isFenced = false

    /// Whether all that the verdict covers is known.
    var isComplete: Bool { self.unchecked.isEmpty && self.isLedgerChecked }

    package var level: Level { Level(unserved: self.unserved, problems: self.findings.count) }

    /// As clauses, the gravest first.
    package func problems(of topics: Topic...) -> [String] {
        self.findings.filter { topics.contains($0.topic) }.map(\.problem)
    }

    /// A clause that explains the level.
    package var reason: String {
        guard !self.isFenced else { return "another site has taken over, so no client is served" }
        guard self.unserved.isEmpty else { return "no node can serve \(listed(self.unserved))" }
        if let gravest = self.findings.first { return gravest.problem }
        let unknown = self.unchecked.isEmpty ? "the incidents" : named(self.unchecked)
        let reservation = self.isComplete ? "" : ", but \(unknown) could not be checked"
        return "every node is up, and every space is served" + reservation
    }

    /// For the console and `top`.
    var headline: String {
        switch self.level {
        case .healthy: self.isComplete ? "All is well." : "Serving: \(self.reason)."
        case .degraded: "Serving, but \(self.reason)."
        case .unavailable: self.isFenced ? "Fenced: \(self.reason)." : "Not serving \(listed(self.unserved))."
        }
    }
}
