import Cache
import Replication

/// This node's clients that keep caches of their own (`CLIENT TRACKING`), and what each may remember of which space.
///
/// While a space has such a client, its state gives a notice of every key that changes. Whenever some of those may be missing,
/// the clients are told to forget everything.
final class Trackers {
    /// Of all tables together.
    private static let maxBytes = 256 << 20
    /// So many keys are given up in one go, when the limit has been lowered.
    private static let evictedAtOnce = 4096

    private final class TrackedSpace {
        var table = TrackingTable()
        var clients: Set<ConnectionID> = []
        /// Those of them that hear of every key with one of their prefixes.
        var broadcast: Set<ConnectionID> = []
    }

    private unowned let server: RedisServer
    private var spaces: [GroupID: TrackedSpace] = [:]
    /// `tracking-table-max-keys`; 0 leaves only the limit in bytes.
    var maxKeys = 1_000_000

    init(_ server: RedisServer) { self.server = server }

    var trackedSpaces: [GroupID] { Array(self.spaces.keys) }
    var keyCount: Int { self.spaces.values.reduce(0) { $0 + $1.table.count } }
    var itemCount: Int { self.spaces.values.reduce(0) { $0 + $1.table.items } }

    // MARK: Clients

    func add(_ client: ConnectionID, to space: GroupID, isBroadcast: Bool) {
        if self.spaces[space] == nil {
            self.spaces[space] = TrackedSpace()
            self.server.backend?.trackChanges(true, in: space)
        }
        self.spaces[space]?.clients.insert(client)
        if isBroadcast { self.spaces[space]?.broadcast.insert(client) }
    }

    /// Its keys stay in the table until they change, are the oldest, or the space's last client leaves.
    func remove(_ client: ConnectionID, from space: GroupID) {
        guard let tracked = self.spaces[space] else { return }
        tracked.clients.remove(client)
        tracked.broadcast.remove(client)
        guard tracked.clients.isEmpty else { return }
        self.spaces[space] = nil
        self.server.backend?.trackChanges(false, in: space)
    }

    func track(_ keys: [[UInt8]], for client: ConnectionID, in space: GroupID) {
        guard let tracked = self.spaces[space] else { return }
        for key in keys { tracked.table.add(key, for: client) }
        self.evict(atMost: max(keys.count, Self.evictedAtOnce))
    }

    /// Invalidates the oldest keys of the largest table, while a limit is exceeded.
    func evict(atMost limit: Int = Trackers.evictedAtOnce) {
        for _ in 0..<limit {
            let bytes = self.spaces.values.reduce(0) { $0 + $1.table.bytes }
            guard bytes > Self.maxBytes || self.maxKeys > 0 && self.keyCount > self.maxKeys,
                let largest = self.spaces.values.max(by: { $0.table.bytes < $1.table.bytes }),
                let key = largest.table.oldest
            else { return }
            self.invalidate(key, in: largest, by: nil)
        }
    }

    // MARK: Changes

    /// - Parameter author: whose command it was; 0 if it is no client of this node.
    func invalidate(_ invalidation: Invalidation, in space: GroupID, by author: ConnectionID = 0) {
        guard let tracked = self.spaces[space] else { return }
        guard case .keys(let keys) = invalidation else {
            tracked.table = TrackingTable()
            for client in tracked.clients { self.server.connections[client]?.invalidate(.everything) }
            return
        }
        let silent = self.server.connections[author]?.state.tracking?.skipsOwnWrites == true ? author : nil
        for key in keys { self.invalidate(key, in: tracked, by: silent) }
        for client in tracked.broadcast where client != silent {
            self.server.connections[client]?.broadcast(keys, of: space)
        }
    }

    /// - Parameter silent: is not told. It may remember what it has written, so it is told of the next change.
    private func invalidate(_ key: [UInt8], in tracked: TrackedSpace, by silent: ConnectionID?) {
        for client in tracked.table.remove(key) where tracked.clients.contains(client) {
            if client == silent {
                tracked.table.add(key, for: client)
            } else if !tracked.broadcast.contains(client) {
                self.server.connections[client]?.invalidate(.keys([key]))
            }
        }
    }

    /// Another state answers for the space, or for one of its shards. It has given no notices so far.
    func stateReplaced(in space: GroupID) {
        guard self.spaces[space] != nil else { return }
        self.server.backend?.trackChanges(true, in: space)
        self.invalidate(.everything, in: space)
    }

    func spaceDropped(_ space: GroupID) {
        self.invalidate(.everything, in: space)
        for client in self.spaces[space]?.clients ?? [] {
            self.server.connections[client]?.state.tracking?.spaces[space] = nil
            self.remove(client, from: space)
        }
    }
}
