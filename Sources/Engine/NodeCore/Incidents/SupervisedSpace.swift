package import Catalog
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
    /// Of the clone that this node is making: the bytes so far, and about all of them.
    package var clonedBytes: ClosedRange<Int>?

    package init() {}
}

extension Group {
    var leadsItsSpace: Bool { self.isLeader && !self.isSupervised }
    var isSupervised: Bool { self.kind?.rules.isSupervised == true }
}
