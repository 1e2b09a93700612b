import Catalog
import Formats
package import Replication

/// How far replicas are behind, for monitoring.
extension NodeCore {
    /// For each group that this node leads, how many entries each other replica lacks.
    package var replicaLags: [(group: GroupID, node: NodeID, entries: UInt64)] {
        var lags: [(group: GroupID, node: NodeID, entries: UInt64)] = []
        for group in self.table.groups where group.isLeader {
            let members = group.replica.membership
            let last = group.replica.lastIndex
            for peer in self.roster.peers
            where members.voters.contains(peer.member) || members.learners.contains(peer.member) {
                // The difference is clamped, because it is unsigned and must not trap.
                lags.append((group.id, peer.member.node, last - min(last, group.replica.matchIndex(of: peer.member))))
            }
        }
        return lags
    }

    /// The progress of the snapshots and clones that peers are sending to this node.
    package var incomingSnapshotBytes: (received: UInt64, total: UInt64) {
        var bytes: (received: UInt64, total: UInt64) = (0, 0)
        for group in self.table.groups {
            bytes.received &+= group.incoming?.nextOffset ?? 0
            bytes.total &+= group.incoming?.size ?? 0
        }
        for clone in self.book.supervised.values.compactMap(\.clonedBytes) {
            bytes.received &+= UInt64(clone.lowerBound)
            bytes.total &+= UInt64(clone.upperBound)
        }
        return bytes
    }
}
