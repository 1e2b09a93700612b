import Catalog
import Node
import PostgresFailover
import Replication

/// The open faults of this node's copies, on the core loop. The ledger has one incident for each cause, which ends with the last
/// fault of that cause.
final class CopyIncidents {
    enum Fault: Hashable, Sendable {
        case failure, hang, scarcity, corruption

        fileprivate var cause: Incident.Cause {
            switch self {
            case .failure, .hang: .postgresFailed
            case .scarcity: .diskFull
            case .corruption: .corruptPage
            }
        }
    }

    private let host: ServiceHost
    private var faults: [GroupID: Set<Fault>] = [:]

    init(_ host: ServiceHost) { self.host = host }

    func open(_ fault: Fault, of group: GroupID, window: Nanoseconds = 0, note: String? = nil) {
        guard !self.host.directory.isDropped(group) else { return }
        if self.faults[group, default: []].insert(fault).inserted {
            self.host.copyFailed(fault.cause, window: window)
        }
        if let note { self.host.noteOnCopy(fault.cause, action: note) }
    }

    func close(_ fault: Fault, of group: GroupID, action: String) {
        guard self.faults[group]?.remove(fault) != nil else { return }
        self.host.noteOnCopy(fault.cause, action: action)
        guard !self.faults.values.joined().contains(where: { $0.cause == fault.cause }) else { return }
        self.host.copyRepaired(fault.cause)
    }

    func closeAll(of group: GroupID, action: String) {
        for fault in self.faults[group] ?? [] { self.close(fault, of: group, action: action) }
        self.faults[group] = nil
    }

    func follow(_ condition: Condition, of space: PostgresSpace) {
        if condition.isHung {
            let note = "PostgreSQL of \(space.name) or its disk hangs"
            self.open(.hang, of: space.group, window: Triage.hangTimeout, note: note)
        } else {
            self.close(.hang, of: space.group, action: "the copy of \(space.name) answers again")
        }
        if condition.room == .scarce {
            self.open(.scarcity, of: space.group, note: "the disk of \(space.name) is down to its reserve")
        } else {
            self.close(.scarcity, of: space.group, action: "the disk of \(space.name) has room again")
        }
    }

    /// Nothing can repair it, so the incident ends at once.
    func recordLoss(in group: GroupID, _ description: String) {
        self.host.copyFailed(.rolledBack, window: 0)
        self.host.noteOnCopy(.rolledBack, action: description)
        self.host.copyRepaired(.rolledBack)
    }
}
