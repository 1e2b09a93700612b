package import Replication

/// Finds the incidents that stay complete and unchanged, because a node does not confirm them or new faults keep coming.
///
/// They have to close. On an overloaded machine, assessing them again and again would cause the next stalls.
package struct OverdueIncidents {
    private static let patience = Nanoseconds.seconds(10)
    /// At most so much time counts between two reviews, because this node may have been frozen, or not the leader.
    private static let longestStep = Nanoseconds.seconds(2)

    /// How long each incident has waited, by the revision of its latest fact. So a new fact begins the wait again.
    private var waits: [UInt64: Nanoseconds] = [:]
    private var reviewedAt = Instant(nanoseconds: 0)

    package init() {}

    /// Returns those of the complete assessments that have been unchanged for `patience`.
    package mutating func review(_ complete: [Assessment], now: Instant) -> [Assessment] {
        let step = min(now - self.reviewedAt, Self.longestStep)
        let waits = complete.map { self.waits[$0.revision].map { $0 + step } ?? 0 }
        self.waits = Dictionary(zip(complete.map(\.revision), waits), uniquingKeysWith: min)
        self.reviewedAt = now
        return zip(complete, waits).filter { $1 >= Self.patience }.map(\.0)
    }
}
