import Cache
import DequeModule
import NIOCore
import NodeCore

/// Changes of a cache's functions and settings. In a sharded cache the first shard makes the change, and the client gets its reply
/// once all others have adopted the result.
extension RedisConnection {
    /// - Parameter purpose: of the change in a cache without shards.
    func submitDefinition(_ change: [UInt8], _ purpose: Purpose) {
        // Cluster clients send each change to every master.
        let ordered = self.server.backend?.command(
            ordering: change, in: self.space, isRepeatable: self.port == .cluster)
        self.submit(.write, ordered ?? change, ordered == nil ? purpose : .definition)
    }

    /// The first shard has made the change.
    func spreadDefinitions(then reply: [UInt8]) {
        guard case .operation(_, let version, let isSilent, let bytes)? = self.replies.owed.first else { return }
        self.replies.replaceFirst(by: .operation(.setting, version: version, isSilent: isSilent, bytes: bytes))
        // Not within a delivery, when the node takes no other requests than its clients'.
        self.server.loop.assumeIsolated().execute {
            self.server.backend?.spreadDefinitions(of: self.space) { behind in
                var failure = ReplyBuffer()
                failure.error(
                    "UNKNOWN the change is made, and these shards will adopt it when they are available: "
                        + behind.joined(separator: ", "))
                guard self.context != nil else { return }
                (behind.isEmpty ? reply : failure.bytes).withUnsafeBytes(self.deliver)
                self.server.backend?.turn()
            }
        }
    }
}
