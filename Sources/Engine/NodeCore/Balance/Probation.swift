import Replication

/// A leader's watch over the node that is preferred to it. The wait before a handover doubles if that node was already
/// given the group not long ago. Otherwise:
///
/// 1. Node 2's disk fails only under a leader's load. It hands over, and looks well again.
/// 2. With a fixed wait it would get the group back twice a minute, for ever.
struct Probation {
    private static let maxDoublings = 5

    private var watched: (node: NodeID, since: Instant)?
    private var last: (node: NodeID, at: Instant, doublings: Int)?
    /// The commit index at the last look. A node that keeps up has reached it by the next look.
    var mark: LogIndex = 0

    mutating func interrupt() { self.watched = nil }

    /// The node is ready now. Returns whether to hand over to it.
    mutating func passes(_ node: NodeID, now: Instant, patience: Nanoseconds) -> Bool {
        // The wait counts only while the same node stays ready, so it begins anew for another node, or after
        // `interrupt`.
        if self.watched?.node != node { self.watched = (node, now) }
        var doublings = 0
        if let last, last.node == node, self.watched!.since - last.at < 10 * (patience << last.doublings) {
            doublings = min(last.doublings + 1, Self.maxDoublings)
        }
        guard now - self.watched!.since >= patience << doublings else { return false }
        self.watched = nil
        self.last = (node, now, doublings)
        return true
    }
}
