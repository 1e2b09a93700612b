package import Replication

/// What a node says about itself.
package struct CopyReport: Codable, Equatable, Sendable {
    /// Bytes of the primary's WAL that a standby has yet to flush, and to replay.
    package struct Lag: Codable, Equatable, Sendable {
        package var flush: LSN
        package var replay: LSN
    }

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
    /// Of its tables. 0 if it has no copy.
    package var bytes = 0
    package var problem: String?

    // From version 8 on.

    /// The term in which it cannot tell where its WAL ends, so nobody need wait for that.
    package var abstainsIn: Int?
    /// Rises while it replays for a failover.
    package var replaySteps: Int?
    /// It asks to leave the quorum, so that it may delete its copy (rule 11).
    package var isWithdrawn: Bool?
    /// Of a primary: the end of a record that its quorum has flushed.
    package var acknowledged: WALPosition?
    /// Of a primary: its standbys that stream.
    package var lags: [Int: Lag]?
    /// The logical slots that it could serve, and of a primary those that it should have and lacks.
    package var slots: [String]?
    package var lostSlots: [String]?

    /// From version 9 on: see `Primacy.exposed`.
    package var exposed: WALPosition?

    package init() {}

    var forVersion8: CopyReport {
        var report = self
        report.exposed = nil
        return report
    }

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
