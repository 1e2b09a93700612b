package import Replication

/// An operator has continued from replicas that may lack acknowledged writes. No disk that is left can tell how many.
///
/// The ledger keeps it as an incident with the cause `rolledBack`.
package struct AcceptedLoss {
    /// For each space, the first term whose failover can no longer be accounted for.
    private let changes: [LegacyRecord.GroupChange]
    private let time: WallTime

    package init(_ changes: [LegacyRecord.GroupChange], at time: WallTime) {
        self.changes = changes
        self.time = time
    }

    init?(_ incident: LegacyRecord) {
        guard incident.cause == .rolledBack else { return nil }
        self.init(incident.changes, at: incident.authority.detected)
    }

    /// A closed incident, for `CatalogCommand.report`.
    package func incident(at node: NodeID, run: Run, action: String) -> LegacyRecord {
        LegacyRecord(closed: .rolledBack, at: node, run: run, time: self.time, actions: [action], changes: self.changes)
    }

    /// Whether a failover ended with this loss. Its fault came first, and its new leader did not.
    func includes(_ change: LegacyRecord.GroupChange, detected: WallTime) -> Bool {
        self.changes.contains { own in
            own.group == change.group && (own.term == change.term || own.term < change.term && detected <= self.time)
        }
    }
}

extension LegacyRecord {
    /// One of data that is over when it is entered, for `CatalogCommand.report`. Long actions are cut short.
    package init(
        closed cause: Cause, at node: NodeID, run: Run, time: WallTime, isPlanned: Bool = false, actions: [String],
        changes: [GroupChange] = []
    ) {
        // The time keeps it apart from the episodes that the node counts.
        var account = Account(observer: node, episode: time.nanoseconds, detected: time, window: 0)
        account.changes = changes
        account.repair = 0
        account.closed = 0
        // A character that is cut becomes a replacement character of three bytes.
        let maxBytes = Account.maxActionBytes - 3
        for action in actions { account.note(action: String(decoding: action.utf8.prefix(maxBytes), as: UTF8.self)) }
        self.init(kind: .data, cause: cause, node: node, run: run, isPlanned: isPlanned, accounts: [account])
    }
}

extension GroupRecord {
    /// What a recovery at that node gives up: it begins an era, and stops waiting for former primaries to report their losses.
    package func changeByRecovery(of group: GroupID, from lost: NodeID, to node: NodeID) -> LegacyRecord.GroupChange {
        let term = self.silent.map(\.term).min() ?? Term.first(ofEra: self.term.era + 1)
        return LegacyRecord.GroupChange(group: group, from: lost, to: node, term: term)
    }
}
