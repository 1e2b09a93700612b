package import Replication

/// Work of the shell that waits for a condition on the node's state. The shell checks it at the end of each turn.
///
/// Unlike `AdmissionQueue`, it keeps no order and holds no room: each waiter belongs to a request that is limited elsewhere.
package struct Waiters {
    private struct Waiter {
        let isMet: () -> Bool
        let deadline: Instant
        let body: (Bool) -> Void
    }

    private var waiters: [Waiter] = []

    package init() {}

    package var isEmpty: Bool { self.waiters.isEmpty }

    /// - Parameter body: is told whether the condition was met.
    package mutating func add(_ isMet: @escaping () -> Bool, until deadline: Instant, _ body: @escaping (Bool) -> Void)
    {
        self.waiters.append(Waiter(isMet: isMet, deadline: deadline, body: body))
    }

    /// Removes those whose condition is met or whose time is up. The caller runs them, oldest first, so they may add others.
    package mutating func takeDue(now: Instant) -> [() -> Void] {
        var due: [() -> Void] = []
        self.waiters.removeAll { waiter in
            let isMet = waiter.isMet()
            guard isMet || now >= waiter.deadline else { return false }
            due.append { waiter.body(isMet) }
            return true
        }
        return due
    }
}
