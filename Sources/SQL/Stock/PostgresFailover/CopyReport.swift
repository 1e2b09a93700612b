package import Replication

/// What a node says about itself.
package struct CopyReport: Codable, Equatable, Sendable {
    /// Bytes of the primary's WAL that a standby has yet to flush, and to replay.
    package struct Lag: Codable, Equatable, Sendable {
        package var flush: LSN
        package var replay: LSN
    }

    /// The address at which the node's peers connect to it.
    package var host = ""
    package var port = 0
    /// The major versions of PostgreSQL that are installed on the node.
    package var versions: [Int] = []
    /// The term in which the node's copy streams or leads.
    package var term: Int?
    package var isDamaged = false
    /// The copy leads, but its standbys have stopped acknowledging. Reports in older logs lack this field.
    package var isStalled: Bool?
    /// The `Specification.settingsVersion` of the settings that are in effect.
    package var settingsVersion = 0
    /// The size of the copy's tables, or 0 if the node has no copy.
    package var bytes = 0
    package var problem: String?

    // From version 8 on.

    /// The term in which the copy cannot tell where its WAL ends. The other witnesses do not wait for its replay then.
    package var abstainsIn: Int?
    /// A counter that rises while the copy replays for a failover. The other witnesses wait while it rises.
    package var replaySteps: Int?
    /// The node asks to leave the quorum, so that it may delete its copy (rule 11).
    package var isWithdrawn: Bool?
    /// Only a primary reports this: the end of a record that its quorum has flushed.
    package var acknowledged: WALPosition?
    /// Only a primary reports this: the lag of each standby that streams, by node.
    package var lags: [Int: Lag]?
    /// The logical slots that the copy could serve. A primary also lists, in `lostSlots`, those that it should have and
    /// lacks.
    package var slots: [String]?
    package var lostSlots: [String]?

    /// From version 9 on: see `Primacy.exposed`.
    package var exposed: WALPosition?

    package init() {}

    /// The report without the field that a node of version 8 would drop. Newer nodes must drop it too, or the replicas
    /// of the record would differ during a rolling upgrade.
    var forVersion8: CopyReport {
        var report = self
        report.exposed = nil
        return report
    }

    /// The report as a node of version 7 reads it, for the same reason.
    package var forVersion7: CopyReport {
        var report = self.forVersion8
        report.abstainsIn = nil
        report.replaySteps = nil
        report.isWithdrawn = nil
        report.acknowledged = nil
        report.lags = nil
        report.slots = nil
        report.lostSlots = nil
        return report
    }
}

/// The cluster as one node sees it.
package struct Surroundings: Equatable, Sendable {
    package var available: [Int] = []
    /// The nodes that may keep copies, in the order of preference.
    package var eligible: [Int] = []
    package var zones: [Int: Zone] = [:]
    /// The free bytes of the available nodes that balancing may move copies to.
    package var room: [Int: Int] = [:]
    /// Available nodes whose disks take no new copy.
    package var full: [Int] = []
    /// The nodes that were seen to start again, the latest first.
    package var restarted: [Int] = []

    func zone(of node: Int) -> Zone { self.zones[node] ?? .unnamed }

    package init(available: [Int] = [], eligible: [Int] = []) {
        self.available = available
        self.eligible = eligible
    }
}
