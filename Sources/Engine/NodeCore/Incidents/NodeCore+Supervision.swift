package import Catalog
package import Replication

/// A space whose data another program keeps. Its group only records which node is the primary, so the ledger follows that node
/// and not the group's leader.
package struct SupervisedSpace: Equatable, Sendable {
    /// The latest that has served.
    package var primary: NodeID?
    package var term: Term = 0
    package var isServing = false
    /// Nodes whose copies are not in full service.
    package var recovering: [NodeID] = []
    package var losses: [WALLoss] = []
    /// Of the clone that this node is making: the bytes so far, and about all of them.
    package var clonedBytes: ClosedRange<Int>?

    package init() {}
}

extension NodeCore {
    /// - Parameter space: nil once it is dropped.
    package func supervise(_ group: GroupID, as space: SupervisedSpace?) {
        self.supervised[group] = space
        guard let space, let primary = space.primary else { return }
        self.noteLeader(primary, of: group, term: space.term, hasCommitted: true)
    }

    package func supervision(of group: GroupID) -> SupervisedSpace? { self.supervised[group] }

    package func noteWaiting(forSupervised group: GroupID, since: Instant) {
        self.incidents.note(Impact.Waiting(group: group, since: since, dependsOnAll: false), now: self.now)
    }

    /// Opens an incident for this node's copy.
    package func supervisedCopyFailed(_ cause: Incident.Cause, of group: GroupID, window: Nanoseconds) {
        // A primary with a corrupt page serves until it has handed over.
        let led = self.supervisedGroups(ledBy: self.configuration.me.node).filter {
            $0.group == group && (cause == .postgresFailed || cause == .diskFull)
        }
        if cause == .diskFull { self.contents.fullDisk.starvesSupervised = true }
        self.incidents.damaged(
            cause, run: self.configuration.run, window: window, led: led, now: self.now, wall: self.wall)
    }

    package func noteOnSupervisedCopy(_ cause: Incident.Cause, _ action: String) {
        self.incidents.repaired(cause, bytes: 0, action: action)
    }

    package func supervisedCopyRepaired(_ cause: Incident.Cause) {
        guard cause == .diskFull else { return self.incidents.repairedAll(cause, now: self.now) }
        self.contents.fullDisk.starvesSupervised = false
    }

    func supervisedGroups(ledBy node: NodeID) -> [(group: GroupID, term: Term)] {
        self.supervised.filter { $0.value.primary == node }.sorted { $0.key < $1.key }.map { ($0.key, $0.value.term) }
    }

    package func hasSupervisedCopies(_ node: NodeID) -> Bool {
        !self.supervised.values.contains { $0.recovering.contains(node) }
    }
}

extension Group {
    var leadsItsSpace: Bool { self.isLeader && !self.isSupervised }
    var isSupervised: Bool { self.kind?.rules.isSupervised == true }
}
