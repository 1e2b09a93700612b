import Cache
import Files
import Pages
import Replication

extension Runtime {
    /// Kinds of spaces that can be made.
    static let servedKinds: Set<SpaceKind> = [.cache, .database, .files]

    /// Numbers in it are given once, so all nodes of a process may share it.
    static let databaseViews = DatabaseViews()

    /// The one place that knows which state machine serves which kind of space.
    static func makeMachine(
        _ hashKey: HashKey, maxMemory: Int, own: (@Sendable () -> any StateMachine)?
    ) -> @Sendable (SpaceKind, GroupID) -> any StateMachine {
        let pages = PageCache(bytes: maxMemory / 4)
        return { kind, group in
            switch kind {
            case .cache: own?() ?? Self.makeCache(group, hashKey)
            case .files: FilesMachine(hashKey: hashKey)
            case .database: DatabaseMachine(self.databaseViews, cache: pages)
            }
        }
    }

    private static func makeCache(_ group: GroupID, _ hashKey: HashKey) -> CacheMachine {
        let cache = CacheMachine(shardCount: group == .default ? 4096 : 256, hashKey: hashKey)
        cache.notifies = true
        return cache
    }
}
