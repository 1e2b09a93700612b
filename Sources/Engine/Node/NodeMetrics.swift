import NodeCore
import Replication

/// How often things have happened since the node's start.
package struct NodeMetrics: Equatable, Sendable {
    package private(set) var electionsWon = 0
    package private(set) var peersSuspected = 0
    package private(set) var checkpoints = 0
    package private(set) var snapshotsSent = 0
    package private(set) var snapshotsInstalled = 0
    package private(set) var diskFailures = 0
    /// Times that a full log began to refuse writes.
    package private(set) var logsFull = 0
    package private(set) var divergences = 0
    /// Acknowledged to this node's clients, then truncated by a change of primary.
    package private(set) var writesLost = 0

    /// Under the names by which they are exported.
    package var counters: [(name: String, value: Int)] {
        [
            ("elections_won", self.electionsWon), ("peers_suspected", self.peersSuspected),
            ("checkpoints", self.checkpoints), ("snapshots_sent", self.snapshotsSent),
            ("snapshots_installed", self.snapshotsInstalled), ("disk_failures", self.diskFailures),
            ("logs_full", self.logsFull), ("divergences", self.divergences), ("writes_lost", self.writesLost),
        ]
    }

    mutating func count(_ event: NodeEvent) {
        switch event {
        case .roleChanged(_, .leader, _, _): self.electionsWon += 1
        case .suspected: self.peersSuspected += 1
        case .checkpointDone: self.checkpoints += 1
        case .snapshotSent: self.snapshotsSent += 1
        case .snapshotInstalled: self.snapshotsInstalled += 1
        case .diskFailed: self.diskFailures += 1
        case .logClosed: self.logsFull += 1
        case .stateDiverged: self.divergences += 1
        case .writesLost(_, let count): self.writesLost += count
        default: break
        }
    }
}
