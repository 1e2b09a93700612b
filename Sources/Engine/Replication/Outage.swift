/// What a node cannot serve because it is cut off from other nodes. Its servers turn the clients of these spaces away.
package struct Outage: Sendable, Equatable {
    /// The node has been without a majority of the cluster for about three seconds.
    package var isCutOff = false
    /// Another site has recovered from this cluster's archive. Every node then acts as if it were cut off.
    package var isFenced = false
    /// A space that votes among some of the nodes may still have its own majority, and a node that reaches a majority may have
    /// lost its link to a space's leader.
    package var spaces: Set<GroupID> = []

    package static let fenceReason = "another site has taken over from this cluster"

    package init() {}

    package var lacksMajority: Bool { self.isCutOff && !self.isFenced }

    /// - Parameter space: nil for a request that names no space that is known here.
    package func affects(_ space: GroupID?) -> Bool { space.map(self.spaces.contains) ?? self.isCutOff }
}
