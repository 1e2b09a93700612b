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

    package struct Peer: Codable, Equatable, Sendable {
        package var id: Int
        /// Its Redis address. It is missing if the peer has not connected since this node started.
        package var address: String?

        package init(id: Int, address: String?) {
            self.id = id
            self.address = address
        }
    }

    /// The node's number.
    package var id: Int
    /// The node's own addresses for clients, by the NAME of `--NAME-listen`. A host may be a wildcard.
    package var listeners: [String: String]
    /// All other nodes.
    package var peers: [Peer]
    /// Only those in which the proxy's user has a right.
    package var spaces: [Space]

    package init(id: Int, listeners: [String: String], peers: [Peer], spaces: [Space]) {
        self.id = id
        self.listeners = listeners
        self.peers = peers
        self.spaces = spaces
    }
}
