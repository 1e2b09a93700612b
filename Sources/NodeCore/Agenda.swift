import Replication

/// The groups of a node that a turn has to look at. They enter themselves, so a thousand idle ones cost a turn nothing.
final class Agenda {
    /// Those whose `isDue` was set since the last turn began.
    private var due: [Group] = []
    /// Those that have a `deadline`.
    private var timed: [Group] = []

    func add(_ group: Group) { self.due.append(group) }

    /// Those that are still open, sorted by id: the system's comes first. Who is added meanwhile has its part in the next turn.
    func takeDue(_ body: (Group) -> Void) {
        let count = self.due.count
        guard count > 0 else { return }
        self.due.sort { $0.id < $1.id }
        for at in 0..<count where self.due[at].isDue && self.due[at].agenda != nil { body(self.due[at]) }
        self.due.removeFirst(count)
    }

    func setTimed(_ group: Group, _ isTimed: Bool) {
        if isTimed { self.timed.append(group) } else { self.timed.removeAll { $0 === group } }
    }

    /// O(groups that have one).
    var deadline: Instant? { self.timed.lazy.compactMap(\.deadline).min() }
}
