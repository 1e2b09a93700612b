import Formats
package import Replication

/// A space's state at one instant, for somebody outside: that of a snapshot.
extension NodeCore {
    package enum SnapshotOutlook {
        case ready(SnapshotMark)
        case underWay
        /// The disk has refused the last one, or the replicas differ. It is tried again.
        case hindered
        /// There is no such group.
        case gone
    }

    /// Whether a read here shows how far this node's own copy is.
    package func answersFromCopy(_ id: GroupID) -> Bool { self.guests[id] == nil }

    package func appliedIndex(of id: GroupID) -> LogIndex? { self.wake(id)?.appliedIndex }

    /// The newest snapshot that counts, if it holds the entry at `index`. Where there is none, and none is on its way, one is
    /// asked for: to be called again and again.
    package func snapshot(of id: GroupID, holding index: LogIndex) -> SnapshotOutlook {
        guard let group = self.wake(id) else { return .gone }
        if let mark = group.checkpoint.durable, mark.index >= index { return .ready(mark) }
        if group.divergence != nil || group.bound.failures > 0 { return .hindered }
        let isUnderWay =
            group.checkpoint.running.map { $0.index >= index } ?? false
            || group.checkpoint.pending.contains { $0.mark.index >= index }
        if !isUnderWay {
            group.checkpoint.isNextAwaited = group.isLeader
            self.askForSnapshot(of: group)
            self.considerCheckpoint(of: group)
        }
        return .underWay
    }
}
