import Client
import Platform
import Replication

/// Finds the `postgres` spaces whose pins keep clients waiting while other spaces are copied.
///
/// 1. A migration waits for the lock that a pin has on its table.
/// 2. Every reader of that table queues behind the migration, for as long as the earlier spaces take.
struct LockWatch {
    private static let interval = Nanoseconds.seconds(2)
    private static let query =
        "COPY (SELECT 1 FROM pg_catalog.pg_locks WHERE NOT granted AND locktype = 'relation' "
        + "AND mode = 'AccessExclusiveLock' LIMIT 1) TO STDOUT"

    private let cluster: ClusterClient
    private var lookedAt = monotonicNow()
    /// Those in which a client was waiting at the last look.
    private var suspects: Set<String> = []

    init(_ cluster: ClusterClient) { self.cluster = cluster }

    /// Returns those of the spaces in which a client has waited at two looks in a row. Between looks it returns none.
    mutating func blocking(among names: [String]) -> Set<String> {
        guard monotonicNow() - self.lookedAt >= Self.interval else { return [] }
        let earlier = self.suspects
        self.suspects = Set(names.filter(self.hasWaitingClient))
        self.lookedAt = monotonicNow()
        return self.suspects.intersection(earlier)
    }

    /// False in doubt.
    private func hasWaitingClient(in name: String) -> Bool {
        var isWaiting = false
        try? Impatience.after(seconds: 3) {
            let client = try PostgresContents(cluster: self.cluster, name: name).connect(3000, forSQL: true)
            try client.copyOut(Self.query) { _ in isWaiting = true }
        }
        return isWaiting
    }
}
