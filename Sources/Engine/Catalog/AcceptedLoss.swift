package import Replication

/// An operator has continued from replicas that may lack acknowledged writes. No disk that is left can tell how many.
///
/// The ledger keeps it as an incident with the cause `rolledBack`.
package struct AcceptedLoss {
    /// For each space, the first term whose failover can no longer be accounted for.
    private let changes: [Incident.GroupChange]
    private let time: WallTime

    package init(_ changes: [Incident.GroupChange], at time: WallTime) {
        self.changes = changes
        self.time = time
    }

    init?(_ incident: Incident) {
        guard incident.cause == .rolledBack else { return nil }
        self.init(incident.changes, at: incident.authority.detected)
    }

    /// A closed incident, for `CatalogCommand.report`.
    package func incident(at node: NodeID, run: Run, action: String) -> Incident {
        // The time keeps it apart from the episodes that the node counts.
        var account = Incident.Account(observer: node, episode: self.time.nanoseconds, detected: self.time, window: 0)
        account.changes = self.changes
        account.repair = 0
        account.closed = 0
        account.note(action: action)
        return Incident(kind: .data, cause: .rolledBack, node: node, run: run, isPlanned: false, accounts: [account])
    }

    /// Whether a failover ended with this loss. Its fault came first, and its new leader did not.
    func includes(_ change: Incident.GroupChange, detected: WallTime) -> Bool {
        self.changes.contains { own in
            own.group == change.group && (own.term == change.term || own.term < change.term && detected <= self.time)
        }
    }
}

extension GroupRecord {
    /// What a recovery at that node gives up: it begins an era, and stops waiting for former primaries to report their losses.
    package func changeByRecovery(of group: GroupID, from lost: NodeID, to node: NodeID) -> Incident.GroupChange {
        let term = self.silent.map(\.term).min() ?? Term.first(ofEra: self.term.era + 1)
        return Incident.GroupChange(group: group, from: lost, to: node, term: term)
    }
}
