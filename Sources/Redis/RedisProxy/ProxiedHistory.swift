package import Replication

/// A node's account of what a proxy's client may have seen of a cache that can lose writes.
///
/// 1. A client takes a lock under `primary-backup`. The primary dies before any backup has that write.
/// 2. The proxy moves the client without a word, and another client takes the same lock.
///
/// So each reply follows word of how far the log was applied, and the next node takes the client only if its log has that entry.
package struct ProxiedHistory: Sendable {
    /// The cache whose history the node has vouched for, and its count of breaks at that time.
    private var entered: (space: GroupID, breaks: Int)?
    private var told: [GroupID: LogPosition] = [:]

    /// The node has found that the cache has all that the client has seen of it.
    ///
    /// - Parameter breaks: a number that changes whenever the cache may have lost entries that this node has shown.
    package mutating func enter(_ space: GroupID, breaks: Int) {
        self.entered = (space, breaks)
        self.told = [:]
    }

    /// From now on, the proxy passes bytes without looking at them.
    package mutating func leave() { self.entered = nil }

    package func follows(_ space: GroupID) -> Bool { self.entered?.space == space }

    /// If so, the connection has to end before it shows anything more. The proxy then has its history judged anew.
    package func isBroken(breaks: Int) -> Bool { self.entered?.breaks != breaks }

    /// The frames that tell the proxy of those positions that have advanced.
    package mutating func frames(for positions: [ShardPosition]) -> [UInt8] {
        var frames: [UInt8] = []
        for position in positions where position.entry > self.told[position.shard, default: LogPosition()] {
            self.told[position.shard] = position.entry
            frames += ProxyFrame.progress(position).encoded
        }
        return frames
    }
}
