import Replication
import Synchronization

/// The files that were written here, and whose MD5 is to be computed once they have been left alone for a while.
final class ChecksumQueue: Sendable {
    /// Most files that programs rewrite or delete again are never read for this.
    static let quietTime = Nanoseconds.seconds(60)
    /// Files beyond these get no checksum.
    private static let maxFiles = 1 << 16

    /// By the node's ID.
    private let waiting = Mutex<[UInt64: (node: Node, due: Nanoseconds)]>([:])

    /// A file that is waiting already starts its wait again.
    func add(_ node: Node, at now: Nanoseconds) {
        self.waiting.withLock { waiting in
            // A file that is waiting takes no new place, and has to start its wait again even when the queue is full.
            guard waiting.count < Self.maxFiles || waiting[node.id] != nil else { return }
            waiting[node.id] = (node, now + Self.quietTime)
        }
    }

    /// Removes the files that have waited for long enough, and returns them.
    func takeDue(at now: Nanoseconds) -> [Node] {
        self.waiting.withLock { waiting in
            let due = waiting.values.filter { $0.due <= now }.map(\.node)
            for node in due { waiting[node.id] = nil }
            return due
        }
    }
}
