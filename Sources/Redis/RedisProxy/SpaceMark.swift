package import Replication

/// Tells whether two connections reach the same data. A client moves only between connections with equal marks.
package struct SpaceMark: Hashable, Sendable {
    private let identity: String
    /// The failure of a node may take acknowledged writes with it.
    package let mayLoseWrites: Bool

    /// - Parameter shards: a restore gives a cache other groups, and a recovery or a change of strategy begins a new era.
    package init(cluster: ClusterID, shards: [(group: GroupID, era: UInt32)], strategy: Strategy) {
        let parts = shards.map { "\($0.group.rawValue).\($0.era)" }
        self.identity = (["\(cluster)"] + parts).joined(separator: "/")
        self.mayLoseWrites = strategy.fateOfTail == .quarantined
    }

    init?(reply: [UInt8]) {
        let words = reply.replyText.split(separator: " ")
        guard reply.first == UInt8(ascii: "+"), words.count == 2 else { return nil }
        self.identity = String(words[0])
        self.mayLoseWrites = words[1] != "durable"
    }

    /// The node sends it as a simple string.
    package var text: String { "\(self.identity) \(self.mayLoseWrites ? "lossy" : "durable")" }
}
