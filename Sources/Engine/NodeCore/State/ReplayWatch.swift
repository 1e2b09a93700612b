import Replication

/// Follows a state from when it is read back until it has caught up with the log. Its log is complete long before that, so
/// the replica can win an election:
///
/// 1. B restarts, and needs a minute for its snapshot and its log. It acknowledges new entries at once.
/// 2. The leader A dies, and B is elected. A cache that evicts takes no write for that minute, although C could serve.
///
/// A long command delays all replicas alike, so a state that has caught up once is not judged again.
struct ReplayWatch {
    /// A shorter replay is not worth a transfer.
    private static let patience = Nanoseconds.seconds(1)

    private var hasCaughtUp = false
    private var busySince: Instant?
    /// The replay has lasted so long that another replica should lead, if one is ready.
    private(set) var isLong = false

    mutating func begin() { self.hasCaughtUp = false }

    /// - Parameters:
    ///   - isBusy: a snapshot is being read, or committed entries wait to be applied.
    ///   - isCurrent: the replica knows how far the log is committed.
    mutating func follow(isBusy: Bool, isCurrent: Bool, now: Instant) {
        guard !self.hasCaughtUp else { return }
        if !isBusy {
            self.busySince = nil
        } else if self.busySince == nil {
            self.busySince = now
        }
        self.isLong = self.busySince.map { now - $0 >= Self.patience } ?? false
        // A replica that does not know the commit index may look idle with most of its replay still ahead.
        self.hasCaughtUp = !isBusy && isCurrent
    }
}
