package import Cache
import DequeModule
package import Replication

/// The latest messages of each shard, as this node has heard them. A proxy's subscriber that comes from another node gets
/// those that it lacks (docs/decisions/0099-proxy-moves.md).
///
/// Only shards that number their messages appear here, and a shard does so once a proxy has subscribed to it.
package struct MessageHistory: Sendable {
    package struct Message: Sendable {
        package var kind: ChannelKind
        package var channel: [UInt8]
        package var text: [UInt8]

        package init(_ kind: ChannelKind, channel: [UInt8], text: [UInt8]) {
            self.kind = kind
            self.channel = channel
            self.text = text
        }

        fileprivate var heldBytes: Int { self.channel.count + self.text.count + 128 }
    }

    private struct Shard {
        /// Without a gap, and ending with the number `count`.
        var kept: Deque<(message: Message, heardAt: Instant)> = []
        var count: UInt64
        var bytes = 0

        mutating func trim(now: Instant) {
            while let first = self.kept.first,
                self.bytes > MessageHistory.maxBytes || now - first.heardAt > MessageHistory.maxAge
            {
                self.bytes -= first.message.heldBytes
                self.kept.removeFirst()
            }
        }
    }

    /// Each shard keeps its messages up to this size, and for as long as a proxy looks for another node.
    private static let maxBytes = 8 << 20
    private static let maxAge = RedisSession.standardPatience

    private var shards: [GroupID: Shard] = [:]

    package init() {}

    /// Takes the shard's own word for how many messages it has numbered.
    ///
    /// - Returns: false if this node may have missed some. It then cannot vouch for its subscribers' positions.
    package mutating func reach(_ position: MessagePosition) -> Bool {
        guard self.shards[position.shard]?.count != position.count else { return true }
        self.shards[position.shard] = Shard(count: position.count)
        return false
    }

    /// Keeps the message that follows the position last given to `reach`.
    package mutating func append(_ message: Message, to shard: GroupID, now: Instant) {
        self.shards[shard]?.kept.append((message, now))
        self.shards[shard]?.count += 1
        self.shards[shard]?.bytes += message.heldBytes
        self.shards[shard]?.trim(now: now)
    }

    package mutating func trim(now: Instant) {
        for shard in Array(self.shards.keys) { self.shards[shard]?.trim(now: now) }
    }

    package mutating func forget(_ shard: GroupID) { self.shards[shard] = nil }

    /// How far this node has heard each of the shards. Those of which it has heard nothing are left out.
    package func ends(of shards: [GroupID]) -> [MessagePosition] {
        shards.compactMap { shard in self.shards[shard].map { MessagePosition(shard: shard, count: $0.count) } }
    }

    /// The messages of all `shards` after a subscriber's positions, in the order in which this node heard them.
    ///
    /// - Returns: nil if any of them may be missing.
    package func messages(of shards: [GroupID], after positions: [MessagePosition]) -> [(Message, MessagePosition)]? {
        var found: [(message: Message, position: MessagePosition, heardAt: Instant)] = []
        for id in shards {
            guard let shard = self.shards[id], var position = positions.first(where: { $0.shard == id }),
                position.count <= shard.count, shard.count - position.count <= shard.kept.count
            else { return nil }
            for (message, heardAt) in shard.kept.suffix(Int(shard.count - position.count)) {
                position.count += 1
                found.append((message, position, heardAt))
            }
        }
        // The sort is stable, so each shard's messages keep their order.
        return found.sorted { $0.heardAt < $1.heardAt }.map { ($0.message, $0.position) }
    }
}
