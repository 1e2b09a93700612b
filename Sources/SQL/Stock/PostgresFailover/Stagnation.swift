package import Replication

/// Measures for how long a value has not changed. Time in which nobody looked, as while the node was frozen, hardly counts.
package struct Stagnation<Value: Equatable & Sendable>: Sendable {
    private static var longestStep: Nanoseconds { .seconds(1) }

    private var last: (value: Value, seenAt: Instant)?
    private var length: Nanoseconds = 0

    package init() {}

    /// Returns for how long the value has been the same.
    package mutating func note(_ value: Value, now: Instant) -> Nanoseconds {
        if let last, last.value == value {
            // One step counts for at most a second. Otherwise a node that wakes from a freeze would find every value
            // stagnant, and take a healthy server for hung.
            self.length += min(now - last.seenAt, Self.longestStep)
        } else {
            self.length = 0
        }
        self.last = (value, now)
        return self.length
    }
}
