/// What a node's clients meet with. The probes, the floating address and the verdict all go by it.
package struct ClientService: Codable, Equatable, Sendable {
    /// Why clients should stay away from a node that runs and has its majority.
    package var diversion: String?
    /// The spaces whose requests keep failing or waiting at this node.
    package var refused: [String] = []
    /// The spaces whose writes keep exceeding a quota, or their share of memory.
    package var limited: [String] = []
    /// The protocols whose ports keep refusing connections, because they have too many.
    package var crowded: [String] = []

    package init() {}
}
