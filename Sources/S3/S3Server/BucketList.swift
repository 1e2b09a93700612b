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
        let buckets = try await self.node.spaces()
        self.state.withLock { if $0.changes == before.changes { $0.buckets = buckets } }
        return buckets
    }

    /// With all that anybody had made before this call.
    func current() async throws -> [Bucket] {
        defer { self.forget() }
        return try await self.node.currentSpaces()
    }

    /// On any thread.
    func forget() { self.state.withLock { $0 = State(changes: $0.changes + 1) } }
}
