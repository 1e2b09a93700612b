import Catalog
import Formats
import PageStore
import Replication

/// This node's copies of spaces that were started empty while it was away. Each may be all that is left of its data, so
/// it is written to `quarantine/` before it is deleted. After a crash, the writing begins again.
struct GivenUpCopies {
    private enum Stage: Equatable {
        case writing
        case refused(at: Instant)
        case kept
    }

    private static let pauseAfterRefusal = Nanoseconds.seconds(5)

    private var stages: [GroupID: Stage] = [:]

    func isPending(_ id: GroupID) -> Bool { self.stages[id] != nil }

    mutating func begin(_ id: GroupID) { self.stages[id] = .writing }

    /// - Returns: whether that copy was being written.
    mutating func written(_ id: GroupID, isDurable: Bool, now: Instant) -> Bool {
        // The same result also answers the writing of a cut-off tail, which the caller then handles.
        guard self.stages[id] == .writing else { return false }
        // A copy whose file was refused is not deleted, and is written again after a pause.
        self.stages[id] = isDurable ? .kept : .refused(at: now)
        return true
    }

    /// True once, when the copy is durable in its new place.
    mutating func takeKept(_ id: GroupID) -> Bool {
        guard self.stages[id] == .kept else { return false }
        self.stages[id] = nil
        return true
    }

    func isRetryDue(_ id: GroupID, now: Instant) -> Bool {
        guard case .refused(let time)? = self.stages[id] else { return false }
        return now - time >= Self.pauseAfterRefusal
    }
}

extension TermHistory {
    /// Whether the group has begun anew with an empty log, in a later era than this term's. Where the history is cut short,
    /// it may have.
    func startedEmpty(after term: Term) -> Bool {
        guard let first = self.beginnings.first, first.term.era > term.era else { return false }
        return first.after == 0 || self.beginnings.count == Self.kept
    }

    /// The lowest index after which a later leader may have begun. `space recover` can go back any distance.
    func shortestLog(after term: Term) -> LogIndex? {
        self.startedEmpty(after: term) ? 0 : self.beginnings.filter { $0.term > term }.map(\.after).min()
    }
}
