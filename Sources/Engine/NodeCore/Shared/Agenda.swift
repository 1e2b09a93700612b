import Replication

/// The groups of a node that a turn has to look at. They enter themselves, so a thousand idle ones cost a turn nothing.
final class Agenda {
    /// The groups whose `isDue` was set since the last turn began.
    private var due: [Group] = []
    /// The groups that have a `deadline`, each at the position `timedAt`.
    private var timed: [(deadline: Instant, group: Group)] = []

    func add(_ group: Group) { self.due.append(group) }

    /// Calls `body` with each due group that is still open, by id, so the system group comes first. A group that is
    /// added meanwhile waits for the next turn.
    func takeDue(_ body: (Group) -> Void) {
        let count = self.due.count
        guard count > 0 else { return }
        // The order is fixed, so that the same inputs give the same effects.
        if count > 1 { self.due.sort { $0.id < $1.id } }
        // A group without an agenda has been closed since it became due.
        for at in 0..<count where self.due[at].isDue && self.due[at].agenda != nil { body(self.due[at]) }
        if self.due.count == count { self.due.empty() } else { self.due.removeFirst(count) }
    }

    /// Notes that the group's `deadline` has changed. O(1).
    func retime(_ group: Group) {
        switch (group.timedAt, group.deadline) {
        case (let at?, let deadline?): self.timed[at].deadline = deadline
        case (nil, let deadline?):
            group.timedAt = self.timed.count
            self.timed.append((deadline, group))
        case (let at?, nil):
            // The last element takes the place of the removed one. Its position is set first, in case it is the removed
            // one itself.
            self.timed.swapAt(at, self.timed.count - 1)
            self.timed[at].group.timedAt = at
            self.timed.removeLast().group.timedAt = nil
        case (nil, nil): break
        }
    }

    /// The earliest deadline of any group. O(groups that have one).
    var deadline: Instant? { self.timed.indices.lazy.map { self.timed[$0].deadline }.min() }
}
