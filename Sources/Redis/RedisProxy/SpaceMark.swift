package import Replication

/// Tells whether two connections reach the same data. A client moves only between connections with equal marks.
package struct SpaceMark: Hashable, Sendable {
    /// The cache's name, by which the proxy finds its leader.
    package let name: String
    private let identity: String

    /// - Parameters:
    ///   - founders: of the cluster. `kintsugi recover` keeps the cluster's ID and its groups, but is a new founding.
    ///   - shards: a restore or a re-creation gives a cache other groups, and `space recover` counts as a recovery.
    package init(name: String, founders: [MemberID], shards: [(group: GroupID, recoveries: UInt32)]) {
        let founding = founders.min().map { "\($0.incarnation.high).\($0.incarnation.low)" } ?? ""
        let parts = shards.map { "\($0.group.rawValue).\($0.recoveries)" }
        self.name = name
        self.identity = ([founding] + parts).joined(separator: "/")
    }

    init?(reply: [UInt8]) {
        let words = reply.replyText.split(separator: " ")
        guard reply.first == UInt8(ascii: "+"), words.count == 2 else { return nil }
        self.identity = String(words[0])
        self.name = String(words[1])
    }

    /// The node sends it as a simple string.
    package var text: String { "\(self.identity) \(self.name)" }
}
