import Replication

/// The progress of nodes and disks that are leaving the cluster.
struct Departures {
    /// A group's members have changed since the last search for disks to retire.
    var mayRetire = false
    /// The version of the register from which this node last asked to delete a node.
    var forgottenVersion: UInt64 = 0
    private var retired: Set<MemberID> = []
    private var votelessSince: [NodeID: Instant] = [:]

    /// False if this run has already asked the catalog to retire the disk.
    mutating func retire(_ member: MemberID) -> Bool { self.retired.insert(member).inserted }

    /// For how long the node has had no vote. Any vote, in any group, begins the count anew.
    mutating func timeWithoutVote(of node: NodeID, hasVote: Bool, now: Instant) -> Nanoseconds {
        guard !hasVote else {
            self.votelessSince[node] = nil
            return 0
        }
        let since = self.votelessSince[node] ?? now
        self.votelessSince[node] = since
        return now - since
    }

    mutating func forget(_ node: NodeID) { self.votelessSince[node] = nil }
}
