/// What a node tells a proxy about itself and its cluster. It travels as JSON, so later releases can add to it.
package struct NodeSurvey: Codable, Equatable, Sendable {
    package struct Space: Codable, Equatable, Sendable {
        package var name: String
        /// As in `kintsugi space list`.
        package var kind: String
        /// The number that selects a cache.
        package var number: Int?
        /// This node leads the space, or has its PostgreSQL primary. For a sharded cache, the first shard counts.
        package var isLedHere: Bool

        package init(name: String, kind: String, number: Int?, isLedHere: Bool) {
            self.name = name
            self.kind = kind
            self.number = number
            self.isLedHere = isLedHere
        }
    }

    /// The node's own addresses for clients, by the NAME of `--NAME-listen`. A host may be a wildcard.
    package var listeners: [String: String]
    /// The other nodes' Redis addresses.
    package var peers: [String]
    /// Only those in which the proxy's user has a right.
    package var spaces: [Space]

    package init(listeners: [String: String], peers: [String], spaces: [Space]) {
        self.listeners = listeners
        self.peers = peers
        self.spaces = spaces
    }
}
