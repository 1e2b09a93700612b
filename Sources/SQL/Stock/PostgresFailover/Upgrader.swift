import AdminAPI

package enum UpgradeStep: Equatable, Sendable {
    /// Shuts the primary down, and makes a copy of its data in the new format.
    case convert
    /// Makes the converted data the node's copy. Like a clone, this keeps the old version's data.
    case adopt
    /// Replaces the copy with the kept data.
    case revert
    case discardKept
}

/// The part of a `Supervisor` that takes its copy to a new major version, or back.
struct Upgrader: Sendable {
    private let me: Int
    /// The term in which this run has promoted its copy. A second promotion would begin a timeline twice (rule 3).
    private var promotedIn: Int?

    init(node: Int) { self.me = node }

    /// The upgrade's next step, or nil if the supervisor's usual rules decide.
    mutating func next(_ record: FailoverRecord, _ copy: CopyState, _ needs: Supervisor.Needs) -> SupervisorStep? {
        guard let upgrade = record.upgrade else { return nil }
        if let kept = needs.keptVersion, let version = record.specification?.version {
            // The record has gone back to the old version, so the upgrade was abandoned, and the kept data is the real
            // copy.
            if kept == version, copy == .ofOtherVersion || copy == .missing { return .upgrade(.revert) }
            // Until the cloning is over, the upgrade can still be abandoned, and the kept data is then the only way
            // back.
            if kept < version, upgrade.stage != .cloning { return .upgrade(.discardKept) }
        }
        guard upgrade.stopsService else { return nil }
        // A standby waits while the primary converts. Afterwards the usual rules clone it, as its version is the wrong
        // one.
        guard record.primary == self.me else { return upgrade.stage == .converting ? .wait : nil }
        let hasConverted = needs.convertedFor == upgrade.number
        if upgrade.stage == .converting {
            if case .primary(record.term, _) = copy { return .upgrade(.convert) }
            // If the server has stopped and this run has not converted it, the usual rules depose it, which abandons
            // the upgrade.
            return hasConverted ? .propose(.upgrade(number: upgrade.number, command: .converted)) : nil
        }
        // Only the run that has converted the data promotes it. After a restart, the usual rules give up the term.
        guard hasConverted, self.promotedIn != record.term else { return nil }
        switch copy {
        case .ofOtherVersion: return .upgrade(.adopt)
        case .stopped: return .start
        case .replaying: return .wait
        case .fenced(let end, _):
            self.promotedIn = record.term
            return .promote(from: end)
        case .missing, .unusable, .following, .stalled, .primary: return nil
        }
    }
}
