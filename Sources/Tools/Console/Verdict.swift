package import Catalog

/// The cluster's health. `status`, `top`, the console and the metrics all take it from here.
package struct Verdict: Equatable, Sendable {
    package typealias Level = ServiceLevel

    /// One thing that is wrong.
    struct Finding: Equatable, Sendable {
        /// A clause, such as "node 2 is down".
        var problem: String
        var remedy: Summary.Answer?
        /// May quote another program's log, so the console does not show it.
        var evidence: String?

        init(_ problem: String, remedy: Summary.Answer? = nil, evidence: String? = nil) {
            self.problem = problem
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
