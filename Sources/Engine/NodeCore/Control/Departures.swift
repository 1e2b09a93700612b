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

    mutating func timeWithoutVote(of node: NodeID, hasVote: Bool, now: Instant) -> Nanoseconds {
        let since = hasVote ? nil : self.votelessSince[node] ?? now
        self.votelessSince[node] = since
        return now - (since ?? now)
    }

    mutating func forget(_ node: NodeID) { self.votelessSince[node] = nil }
}
