import Replication

/// What a client has seen of the caches that it has used. It goes on only where all of that still holds.
struct SeenHistory {
    /// By the argument of SELECT.
    private var marks: [[UInt8]: SpaceMark] = [:]
    /// The last entry of each shard that a node may have shown, if that can be lost.
    private(set) var positions: [ShardPosition] = []
    /// Of the selected cache.
    private(set) var current: SpaceMark?

    /// - Returns: false if the database was another cache, or had another history, when the client used it before.
    mutating func enter(_ mark: SpaceMark, as database: [UInt8]) -> Bool {
        guard self.marks[database, default: mark] == mark else { return false }
        self.marks[database] = mark
        self.current = mark
        return true
    }

    /// A node tells a position only after it has found the former one in its log, so the new one replaces it.
    mutating func note(_ position: ShardPosition) {
        self.positions.removeAll { $0.shard == position.shard }
        self.positions.append(position)
    }
}
