package import Replication

/// What is wanted of each node in a group. Whoever changes the group's members goes by it, one change at a time.
package protocol Roster {
    /// Grows with each change of what is wanted. 0: nothing is asked for.
    var version: UInt64 { get }
    /// Whether the node's copy is to count.
    func wants(_ node: NodeID) -> Bool
    /// Whether the node is to follow without counting.
    func isAside(_ node: NodeID) -> Bool
    /// Whether the node is to have no part in the group.
    func isLeaving(_ node: NodeID) -> Bool
    /// Whether the node may be sent the log.
    func admits(_ node: NodeID) -> Bool
    /// Who has to count before a node that is leaving counts no more.
    func successor(of node: NodeID, among voters: [MemberID]) -> NodeID?
}

/// Of groups that are on all nodes.
extension NodeRegister: Roster {
    package func admits(_ node: NodeID) -> Bool { !self.isLeaving(node) }
    package func successor(of node: NodeID, among voters: [MemberID]) -> NodeID? { self.successor(of: node) }
}

extension SpacePlacement: Roster {
    package func wants(_ node: NodeID) -> Bool { self.wanted.contains(node) }
    package func isAside(_ node: NodeID) -> Bool { self.resting.contains(node) }
    package func isLeaving(_ node: NodeID) -> Bool { !self.wants(node) && !self.isAside(node) }
    package func admits(_ node: NodeID) -> Bool { !self.isLeaving(node) && self.holders.contains(node) }

    package func successor(of node: NodeID, among voters: [MemberID]) -> NodeID? {
        self.isLeaving(node) ? self.wanted.first { wanted in !voters.contains { $0.node == wanted } } : nil
    }
}
