/// What a node's core tells the service that keeps a space's contents beside the log.
package struct ContentsView: Equatable, Sendable {
    /// Grows whenever the node has to show that it holds everything that is named.
    package var round: UInt64
    /// The voters of the cluster, and a number that grows with each change of them.
    package var voters: [MemberID]
    package var votersVersion: UInt64
    /// The disks that answer now, including this node's.
    package var reachable: [MemberID]
    /// The nodes that answer or are expected back.
    package var expected: [NodeID]
    package var agreedVersion: UInt16
    /// Of this node.
    package var zone = Zone.unnamed
    /// Changes from this instant on may not be archived yet, so chunks that lost their names since are kept. It is nil
    /// without an archive, and while the disk has no ample room (`DiskRoom.isAmple`). Such chunks are then deleted, so
    /// that a failing target causes a gap in the archive, and never a full disk (decision 0058).
    package var unarchivedSince: Instant?
    /// The bytes that one copy of a space's contents may take, for the spaces that have such a limit.
    package var diskQuotas: [GroupID: Int] = [:]

    package init(
        round: UInt64, voters: [MemberID], votersVersion: UInt64, reachable: [MemberID], expected: [NodeID],
        agreedVersion: UInt16
    ) {
        self.round = round
        self.voters = voters
        self.votersVersion = votersVersion
        self.reachable = reachable
        self.expected = expected
        self.agreedVersion = agreedVersion
    }
}

/// What that service reports about one space. All counts are of chunks.
package struct ContentsProgress: Equatable, Sendable {
    /// The node has fetched everything that was named when this round began, except what is lost.
    package var round: UInt64 = 0
    /// Still to be fetched in the current recovery, out of `total`.
    package var missing = 0
    package var total = 0
    /// Named, and held by no node.
    package var lost = 0
    /// The disk has no room for what is missing.
    package var isDiskFull = false
    /// New objects get 507, as far as this node knows: too few holders have room, or the space has reached its disk
    /// quota.
    package var refusesWrites = false
    /// What the space's chunks and packs take on this node's disk.
    package var diskBytes = 0

    package init() {}
}
