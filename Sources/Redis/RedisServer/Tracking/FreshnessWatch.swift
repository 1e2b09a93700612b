import Replication

/// Finds the groups of which this node may be missing changes, for whatever reason: no leader, a cut link, a hung disk. Pure.
///
/// Each tracked group is read once a second. Such a read is answered only after all that was committed before it has reached
/// this node's clients.
struct FreshnessWatch {
    /// Longer than a failover.
    private static let patience = Nanoseconds.milliseconds(2500)

    private struct Watch {
        /// When the last read that succeeded was asked, or the clients were last told to forget everything.
        var freshAt: Instant
        var isAsking = false
    }

    private var watches: [GroupID: Watch] = [:]

    /// Once a second. Returns the groups to read now, and those whose clients are to forget everything.
    mutating func review(_ groups: [GroupID], now: Instant) -> (ask: [GroupID], stale: [GroupID]) {
        let tracked = Set(groups)
        self.watches = self.watches.filter { tracked.contains($0.key) }
        var (ask, stale) = ([GroupID](), [GroupID]())
        for group in groups {
            var watch = self.watches[group] ?? Watch(freshAt: now)
            if now - watch.freshAt > Self.patience {
                stale.append(group)
                watch.freshAt = now
            }
            if !watch.isAsking { ask.append(group) }
            watch.isAsking = true
            self.watches[group] = watch
        }
        return (ask, stale)
    }

    /// - Parameter time: when it was asked; nil if it has failed.
    mutating func answered(_ group: GroupID, askedAt time: Instant?) {
        guard var watch = self.watches[group] else { return }
        watch.isAsking = false
        watch.freshAt = max(watch.freshAt, time ?? watch.freshAt)
        self.watches[group] = watch
    }
}
