package import Replication

/// All that the nodes agree on about one space of kind `postgres`. Decision 0045 has the rules that the comments cite.
///
/// It is stored as JSON, so the names of its fields and cases are part of the format.
package struct FailoverRecord: Codable, Equatable, Sendable {
    /// Each term goes through these in order, or ends early.
    package enum Phase: String, Codable, Sendable {
        /// The copies stop receiving WAL, and report where theirs ends.
        case fencing
        case promoting
        /// The primary waits until a quorum has the first record of its timeline.
        case gathering
        case serving
    }

    package struct Service: Codable, Equatable, Sendable {
        package var primary: Int
        package var term: Int
    }

    /// A failover under `primary-backup`.
    package struct Loss: Codable, Equatable, Sendable {
        package var ended: Service
        package var nextTerm: Int
        package var maxBytes: LSN
        /// Nil until the old primary has returned.
        package var bytes: LSN?
    }

    /// A copy that is more timelines behind is cloned.
    package static let maxAncestors = 64
    package static let maxLosses = 1000

    /// Counts the commands that took effect.
    package var revision = 0
    /// Nil until the space is set up.
    package var specification: Specification?
    package var nodes: [Int: CopyReport] = [:]
    /// The nodes that are to have a copy.
    package var holders: [Int] = []
    package var quorum = CommitQuorum(members: [], size: 1)
    /// Counts changes of `term`, `holders` and `quorum`.
    package var epoch = 0

    /// Also the number of its timeline, which is therefore given out once (rule 3). `initdb` takes timeline 1.
    package var term = 2
    package var phase = Phase.fencing
    /// While fencing: the last one that was appointed.
    package var primary = 0
    package var fenced: [Int: WALPosition] = [:]
    /// Where each earlier timeline of the primary's history ends, oldest first.
    package var ancestors: [WALPosition] = []
    /// The primary is to stop cleanly, in favor of this node.
    package var successor: Int?
    package var lastService: Service?
    package var losses: [Loss] = []

    package init() {}

    package var hasPrimary: Bool { self.phase == .gathering || self.phase == .serving }

    /// The one in effect, which follows the specification with the next change of the quorum.
    package var strategy: Strategy {
        if let specification, specification.quorum(of: self.quorum.members) == self.quorum {
            return specification.strategy
        }
        return self.quorum.lag > 0 ? .primaryBackup : self.quorum.witnesses == 1 ? .inSync : .consensus
    }

    package func keeps(_ node: Int) -> Bool { self.holders.contains(node) || self.quorum.members.contains(node) }

    /// Whether a copy that ends there has nothing that the primary lacks.
    package func continues(_ end: WALPosition) -> Bool {
        end.timeline == self.term || self.fork(of: end.timeline).map { end.lsn <= $0 } ?? false
    }

    package func fork(of timeline: Int) -> LSN? { self.ancestors.first { $0.timeline == timeline }?.lsn }

    /// Whether the node's copy is sound, current and counted, if the node is up.
    package func isInService(_ node: Int) -> Bool {
        guard let report = self.nodes[node], self.quorum.members.contains(node) else { return false }
        return report.term == self.term && !report.isDamaged
    }

    /// The standbys that could take over.
    package func successors(in surroundings: Surroundings) -> [Int] {
        self.holders.filter { $0 != self.primary && self.isInService($0) && surroundings.available.contains($0) }
    }

    /// New copies go to other zones. One that exists moves only to a less crowded zone, and not while any is away.
    package func placement(of specification: Specification, in surroundings: Surroundings) -> [Int] {
        let candidates = surroundings.eligible.filter {
            self.holders.contains($0) || self.nodes[$0]?.versions.contains(specification.version) == true
        }
        let bytes = self.nodes[self.primary]?.bytes ?? 0
        let isWhole = self.holders.allSatisfy(surroundings.available.contains)
        var (chosen, rest) = ([Int](), candidates)
        func rank(_ node: Int) -> (Int, Int, Int, Int) {
            let (isNew, isAway) = (!self.holders.contains(node), !surroundings.available.contains(node))
            let mayReplace = isWhole && surroundings.room[node] ?? -1 >= 2 * bytes
            let crowding = surroundings.zone(of: node).crowding(beside: chosen.map(surroundings.zone))
            return (node == self.primary ? 0 : isNew && !mayReplace ? 2 : 1, isAway ? 1 : 0, crowding, isNew ? 1 : 0)
        }
        while chosen.count < specification.copies, let best = rest.indices.min(by: { rank(rest[$0]) < rank(rest[$1]) })
        {
            chosen.append(rest.remove(at: best))
        }
        return chosen.sorted()
    }
}

/// What a node says about itself. Safety does not depend on it.
package struct CopyReport: Codable, Equatable, Sendable {
    /// Where its peers connect.
    package var host = ""
    package var port = 0
    /// The major versions of PostgreSQL that it has.
    package var versions: [Int] = []
    /// In which its copy streams or leads.
    package var term: Int?
    package var isDamaged = false
    /// It leads, but its standbys have stopped acknowledging. Reports in older logs lack it.
    package var isStalled: Bool?
    /// Of the settings in effect.
    package var settingsVersion = 0
    package var bytes = 0
    package var problem: String?

    package init() {}
}

/// The cluster as one node sees it. Safety does not depend on it.
package struct Surroundings: Equatable, Sendable {
    package var available: [Int] = []
    /// The nodes that may keep copies, in the order of preference.
    package var eligible: [Int] = []
    package var zones: [Int: Zone] = [:]
    /// The free bytes of the available nodes that balancing may move copies to.
    package var room: [Int: Int] = [:]

    func zone(of node: Int) -> Zone { self.zones[node] ?? .unnamed }

    package init(available: [Int] = [], eligible: [Int] = []) {
        self.available = available
        self.eligible = eligible
    }
}
