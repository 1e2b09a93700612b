import ByteText
import Chunks
import Synchronization

/// The buckets that this node knows, kept until the catalog changes. It spares each request a trip to the core loop.
final class BucketList: Sendable {
    private struct State {
        var buckets: [Bucket]?
        /// A list that was asked for before a change must not be kept after it.
        var changes: UInt64 = 0
    }

    private let node: FilesClient
    private let state = Mutex(State())

    init(_ node: FilesClient) { self.node = node }

    func known() async throws -> [Bucket] {
        let before = self.state.withLock { $0 }
        if let buckets = before.buckets { return buckets }
        let buckets = try await self.node.spaces().sorted { $0.name < $1.name }
        self.state.withLock { if $0.changes == before.changes { $0.buckets = buckets } }
        return buckets
    }

    /// With all that anybody had made before this call.
    func current() async throws -> [Bucket] {
        defer { self.forget() }
        return try await self.node.currentSpaces().sorted { $0.name < $1.name }
    }

    /// On any thread.
    func forget() { self.state.withLock { $0 = State(changes: $0.changes + 1) } }
}

extension [Bucket] {
    /// In a list of `BucketList`, which is sorted. O(log count).
    func named(_ name: String) -> Bucket? {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if self[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return low < self.count && self[low].name.hasSameBytes(as: name) ? self[low] : nil
    }
}
