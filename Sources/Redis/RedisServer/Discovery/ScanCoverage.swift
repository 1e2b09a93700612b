import NodeCore
import Replication

/// The shards that SCAN covers on this node's Cluster port: all of which any client's map may name this node as the master.
/// Pure.
///
/// A client scans each master of its map, which may be of any age, and no node can tell how old. So a shard is never given up:
///
/// 1. A client's map has the shard at A. It is balanced to B, which the map does not have, or whose scan is over.
/// 2. The client scans A. Were the shard not covered there, its keys would be missed without an error.
///
/// A shard is left out only while this node has seen each of its terms, and led none, and no space has been dropped: a map
/// may be of the cache whose name and number it has taken.
struct ScanCoverage {
    private var covered: Set<GroupID> = []
    /// Of the others: up to this term, other nodes have led.
    private var seen: [GroupID: Term] = [:]
    private var hasSeenDrop = false

    func covers(_ shard: GroupID) -> Bool { self.hasSeenDrop || self.covered.contains(shard) }

    /// This node has named itself, as it does while there is no leader to name.
    mutating func cover(_ shard: GroupID) { self.covered.insert(shard) }

    mutating func observe(_ shard: GroupID, _ topology: Topology) {
        guard let leader = topology.leader else { return }
        // Consensus begins with the first term of era 0, and the other strategies with the second of era 1.
        let next = self.seen[shard].map { $0 + 1 } ?? (topology.term.era == 1 ? Term.first(ofEra: 1) + 1 : 1)
        if leader == topology.me || topology.term > next { self.cover(shard) }
        self.seen[shard] = topology.term
    }

    mutating func forget(_ shard: GroupID) {
        self.hasSeenDrop = true
        self.covered.remove(shard)
        self.seen[shard] = nil
    }
}
