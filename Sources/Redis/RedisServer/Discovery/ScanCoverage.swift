import NodeCore
import Replication

/// The shards that SCAN, KEYS, DBSIZE and RANDOMKEY cover on this node's Cluster port: all of which any client's map may
/// name this node as the master. Pure.
///
/// A client asks each master of its map, and no node can tell how old that is. So a shard is kept for as long as a map lives:
///
/// 1. A client's map has the shard at A. It is balanced to B, which the map does not have, or whose scan is over.
/// 2. The client scans A. Were the shard not covered there, its keys would be missed without an error.
struct ScanCoverage {
    /// For so long another node may still name a former master: until it finds itself cut off, or the next has settled.
    private static let namingLag = Nanoseconds.seconds(5)

    /// `cluster.map-age`. Nil for no limit.
    var mapAge: Nanoseconds?
    /// When a map may last have been made that names this node.
    private var covered: [GroupID: Instant] = [:]
    /// The last term whose leader this node has seen.
    private var seen: [GroupID: Term] = [:]

    /// As of its last observation.
    func covers(_ shard: GroupID) -> Bool { self.covered[shard] != nil }

    /// Whether an observation could change that.
    func isOpen(_ shard: GroupID) -> Bool { self.mapAge != nil || !self.covers(shard) }

    mutating func cover(_ shard: GroupID, now: Instant) { self.covered[shard] = now }

    mutating func observe(_ shard: GroupID, _ topology: Topology, now: Instant) {
        // A former master is named until it has a successor.
        let isUnsettled = topology.availableLeader == nil || topology.term != self.seen[shard]
        if isUnsettled, self.covers(shard) { self.cover(shard, now: now) }
        guard let leader = topology.leader else { return }
        // Consensus begins with the first term of era 0, and the other strategies with the second of era 1.
        let next = self.seen[shard].map { $0 + 1 } ?? (topology.term.era == 1 ? Term.first(ofEra: 1) + 1 : 1)
        if leader == topology.me || topology.term > next { self.cover(shard, now: now) }
        self.seen[shard] = topology.term
        if let age = self.mapAge, let last = self.covered[shard], now - last > age + Self.namingLag {
            self.covered[shard] = nil
        }
    }

    mutating func forget(_ shard: GroupID) {
        self.covered[shard] = nil
        self.seen[shard] = nil
    }
}
