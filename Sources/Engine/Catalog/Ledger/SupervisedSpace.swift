package import Replication

/// A space whose data another program keeps. Its group only records which node is the primary, so the ledger follows that node
/// and not the group's leader.
package struct SupervisedSpace: Equatable, Sendable {
    /// The latest that has served.
    package var primary: NodeID?
    package var term: Term = 0
    package var isServing = false
    /// Nodes whose copies are not in full service.
    package var recovering: [NodeID] = []
    package var losses: [WALLoss] = []
    /// The latest, oldest first. They have no time.
    package var failovers: [Failover] = []
    /// If too few copies are left: the nodes of the others.
    package var awaited: [NodeID] = []
    /// An operator has asked for the pause.
    package var isPlanned = false
    /// For how long its primary had hung when that was found.
    package var stuckFor: Nanoseconds = 0
    /// Of the clone that this node is making: the bytes so far, and about all of them.
    package var clonedBytes: ClosedRange<Int>?

    package init() {}
}

extension ServiceMeter {
    /// - Parameters:
    ///   - absent: nodes that this one does not reach.
    ///   - silence: for how long the primary's node has not been heard.
    package mutating func follow(
        _ space: SupervisedSpace, of group: GroupID, absent: [NodeID], silence: Nanoseconds, now: Reading
    ) {
        // A space that has never served has no service to lose.
        guard let primary = space.primary else { return }
        // The record still says "serving" when the primary's node has just gone, so that node has to be reachable too.
        guard !space.isServing || space.isPlanned || absent.contains(primary) else {
            return self.served(group, term: space.term, now: now.instant)
        }
        self.out(
            group, for: space.awaited, after: (primary, space.term), isPlanned: space.isPlanned,
            unnoticed: max(space.stuckFor, silence), now: now)
    }
}
