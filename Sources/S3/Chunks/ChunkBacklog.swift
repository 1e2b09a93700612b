package import Files
package import Replication
import Synchronization

/// Limits the new chunks that wait in memory for this node's disk. Writers wait only for a majority, so they outrun a disk
/// that is slow or hangs. The node fetches later what it has refused.
package final class ChunkBacklog: Sendable {
    /// New chunks of `files.memory` bytes, and at least of this many, may wait for a node's disk. Beyond that, the
    /// other holders store them, and the node fetches them later. If too few store them, the client gets 503.
    static let minBytes = 64 << 20

    private let maxBytes: Int
    private let waiting = Mutex<Int>(0)

    package init(maxBytes: Int) { self.maxBytes = maxBytes }

    package func write(
        _ chunk: Chunk, _ bytes: [UInt8], sums: [UInt32], in group: GroupID, for purpose: ChunkPurpose,
        to disk: ChunkDisk, _ done: @escaping @Sendable (ChunkDisk.Outcome) -> Void
    ) {
        let count = bytes.count
        let isAdmitted = self.waiting.withLock { waiting -> Bool in
            guard waiting < self.maxBytes else { return false }
            waiting += count
            return true
        }
        guard isAdmitted else { return done(.failed("the disk does not keep up")) }
        disk.write(chunk, bytes, sums: sums, in: group, for: purpose) { outcome in
            self.waiting.withLock { $0 -= count }
            done(outcome)
        }
    }
}
