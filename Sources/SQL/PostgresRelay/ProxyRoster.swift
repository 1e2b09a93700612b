import Synchronization

/// The sessions of `kintsugi proxy` at one node, of both kinds of database. A node that stops recalls them, and waits until
/// they have left.
package final class ProxyRoster: Sendable {
    /// A session counts for as long as this exists.
    package final class Entry {
        private let roster: ProxyRoster

        fileprivate init(in roster: ProxyRoster) {
            self.roster = roster
            roster.count.add(1, ordering: .sequentiallyConsistent)
        }

        deinit { self.roster.count.subtract(1, ordering: .sequentiallyConsistent) }

        package var isRecalled: Bool { self.roster.isClosed.load(ordering: .sequentiallyConsistent) }
    }

    private let count = Atomic(0)
    private let isClosed = Atomic(false)

    package init() {}

    package var isEmpty: Bool { self.count.load(ordering: .sequentiallyConsistent) == 0 }

    /// Nil while the node stops.
    package func enter() -> Entry? {
        let entry = Entry(in: self)
        return entry.isRecalled ? nil : entry
    }

    /// At each start of the node.
    package func open() { self.isClosed.store(false, ordering: .sequentiallyConsistent) }
    package func recall() { self.isClosed.store(true, ordering: .sequentiallyConsistent) }
}
