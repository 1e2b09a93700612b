package import NodeCore
import Replication

/// Whether a node can take a proxy's client, given what the client may have seen through other nodes.
package enum HistoryVerdict: Equatable, Sendable {
    case kept
    case lost
    /// The proxy has to try another node. `frames` are for the proxy, and may be empty.
    ///
    /// A node without a copy of a shard tells only the term of what it has shown, and no backup can vouch for a whole
    /// term. The primary can, and puts its exact position in the term's place. It does so also if it cannot take the
    /// client, because the client's shards may have different primaries, so that no node could vouch for all of them.
    case unknown(frames: [UInt8])

    /// - Parameter shown: how far this node's own clients may have seen each shard.
    package init(seen: [ShardPosition], shown: [ShardPosition], fate: (ShardPosition) -> EntryFate) {
        let fates = seen.map(fate)
        if fates.contains(.lost) {
            self = .lost
        } else if fates.contains(.unknown) {
            let keptTerms = seen.filter { !$0.isExact && fate($0) == .kept }
            let shards = Set(keptTerms.map(\.shard))
            let replacements = shown.filter { $0.isExact && shards.contains($0.shard) }
            self = .unknown(frames: replacements.flatMap { ProxyFrame.progress($0).encoded })
        } else {
            self = .kept
        }
    }
}
