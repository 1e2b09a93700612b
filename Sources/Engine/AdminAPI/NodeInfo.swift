package struct NodeList: Codable, Equatable, Sendable {
    package var nodes: [NodeInfo]
    /// Of the log's new entries.
    package var version: Int?
    /// How many nodes vote in the system group. Missing from earlier releases.
    package var voters: Int?

    package init(nodes: [NodeInfo], version: Int? = nil) {
        self.nodes = nodes
        self.version = version
    }
}

package struct NodeInfo: Codable, Equatable, Sendable {
    package var id: Int
    package var state: NodeState
    package var peer: String
    package var redis: String
    /// In how many spaces it votes.
    package var spaces: Int
    package var leads: Int
    /// The highest that its binary knows; 0 if it has not connected yet. Missing from earlier releases.
    package var version: Int?
    package var zone: String?
    /// Its binary's, such as 0.8.0; the commit for those before. Missing if it has not connected yet.
    package var release: String?

    package init(
        id: Int, state: NodeState, peer: String, redis: String, spaces: Int, leads: Int, version: Int? = nil,
        zone: String? = nil
    ) {
        self.id = id
        self.state = state
        self.peer = peer
        self.redis = redis
        self.spaces = spaces
        self.leads = leads
        self.version = version
        self.zone = zone
    }
}

/// The effect of a change that takes a node's vote.
package struct NodePlan: Codable, Equatable, Sendable {
    /// How many nodes the cluster can lose and still take writes.
    package struct Survives: Codable, Equatable, Sendable {
        package var before: Int
        package var after: Int

        package init(before: Int, after: Int) {
            self.before = before
            self.after = after
        }
    }

    package var survives: Survives
    /// How many vote afterwards.
    package var nodes: Int
    /// Copied before any vote is taken.
    package var copy_bytes: Int
    /// An estimate.
    package var seconds: Int
    @Nullable package var warning: String?

    package init(survives: Survives, nodes: Int, copy_bytes: Int, seconds: Int, warning: String? = nil) {
        self.survives = survives
        self.nodes = nodes
        self.copy_bytes = copy_bytes
        self.seconds = seconds
        self.warning = warning
    }
}
