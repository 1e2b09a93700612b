/// A command that replicas have halted before, because it crashes them.
package struct HaltedCommand: Codable, Equatable, Sendable {
    package var space: String
    /// Of its entry.
    package var index: UInt64
    package var nodes: [Int]
    /// Every running replica has halted, and they cannot prove that it is safe to skip.
    package var needs_operator: Bool
    /// Those of `nodes` that ran out of memory, and try again by themselves. Missing if there are none.
    package var lacking_memory: [Int]?

    package init(space: String, index: UInt64, nodes: [Int], needs_operator: Bool, lacking_memory: [Int]? = nil) {
        self.space = space
        self.index = index
        self.nodes = nodes
        self.needs_operator = needs_operator
        self.lacking_memory = lacking_memory
    }
}

/// A request that is refused, because of two crashes on it.
package struct BanInfo: Codable, Equatable, Sendable {
    /// Of the last crash, as the client's error names it.
    package var incident: UInt64
    /// The node that ran out of memory, and alone refuses the request. Missing if all nodes do.
    package var node: Int?
    package var seconds_left: Int

    package init(incident: UInt64, node: Int?, seconds_left: Int) {
        self.incident = incident
        self.node = node
        self.seconds_left = seconds_left
    }
}

package struct LiftedBans: Codable, Equatable, Sendable {
    package var lifted: [BanInfo]

    package init(lifted: [BanInfo]) { self.lifted = lifted }
}
