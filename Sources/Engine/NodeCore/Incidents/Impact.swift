import Catalog
import Replication

/// What one fault has cost this node's clients so far.
struct Impact: Sendable {
    /// The oldest unanswered request of a space.
    struct Waiting {
        let group: GroupID
        let since: Instant
        /// The space has a primary, which waits for any copy and for the system group.
        let dependsOnAll: Bool
    }

    /// A request that arrives later is not delayed by this fault.
    private var disturbedUntil: Instant
    private var longestWait: Nanoseconds = 0
    private var isWaitGrowing = false
    /// The spaces that lacked a majority, copies or disks, and for how long any did.
    private var spacesOut: Set<GroupID> = []
    private var outage: Nanoseconds = 0
    private var outSince: Instant?

    /// Leaves a primary the time to drop a copy from its set.
    private static let aftermath = Nanoseconds.seconds(1)

    init(now: Instant) { self.disturbedUntil = now }

    mutating func disturb(now: Instant) { self.disturbedUntil = now }

    /// - Parameter isAffected: the fault took this space's leader, or slows all spaces.
    mutating func note(_ request: Waiting, isAffected: Bool, now: Instant) {
        guard request.since <= self.disturbedUntil + (request.dependsOnAll ? Self.aftermath : 0),
            now - request.since > self.longestWait,
            isAffected || request.dependsOnAll || self.spacesOut.contains(request.group)
        else { return }
        self.longestWait = now - request.since
        self.isWaitGrowing = true
    }

    mutating func note(spacesOut: [GroupID], now: Instant) {
        if spacesOut.isEmpty {
            if let since = self.outSince.take() { self.outage += now - since }
        } else {
            self.spacesOut.formUnion(spacesOut)
            self.outSince = self.outSince ?? now
            self.disturb(now: now)
        }
    }

    /// Copies the figures that have stopped growing, so that a long wait costs one report. Returns whether any is new.
    mutating func publish(to account: inout Incident.Account) -> Bool {
        let before = (account.delay, account.outage)
        if self.longestWait > 0, !self.isWaitGrowing || account.closed != nil { account.delay = self.longestWait }
        if self.outage > 0, account.isDetailed { account.outage = self.outage }
        self.isWaitGrowing = false
        return before != (account.delay, account.outage)
    }
}
