import Synchronization

/// The cluster's keys, shared by all threads that talk to other nodes. There are two while the key is rotated.
package final class PeerKeys: Sendable {
    private let keys: Mutex<[[UInt8]]>

    /// - Parameter keys: the first is the one that this node proves itself with.
    package init(_ keys: [[UInt8]]) { self.keys = Mutex(keys) }

    package var own: [UInt8] { self.keys.withLock { $0[0] } }
    package var accepted: [[UInt8]] { self.keys.withLock { $0 } }
    /// For a thread that must not wait.
    package var acceptedIfAvailable: [[UInt8]]? { self.keys.withLockIfAvailable { $0 } }

    package func replace(with keys: [[UInt8]]) { self.keys.withLock { $0 = keys } }
}
