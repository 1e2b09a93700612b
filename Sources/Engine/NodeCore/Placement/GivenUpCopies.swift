import Catalog
import Formats
import PageStore
import Replication

/// This node's copies of spaces that were started empty while it was away. Each is all that is left of its data, so it is
/// written to `quarantine/` before it is let go of. A crash before that begins anew.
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
        guard self.stages[id] == .writing else { return false }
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
}

extension NodeCore {
    /// Whether this node's copy may be deleted now. If it has to be set aside first, that begins.
    func mayDeleteCopy(of id: GroupID) -> Bool {
        if self.givenUpCopies.takeKept(id) { return true }
        if self.givenUpCopies.isPending(id), !self.givenUpCopies.isRetryDue(id, now: self.now) { return false }
        let (group, stored) = (self.groups[id], self.recovered[id])
        let lastIndex = group?.replica.lastIndex ?? stored?.end.index ?? 0
        let lastTerm = group?.replica.lastTerm ?? stored?.end.term ?? 0
        guard lastIndex > 0, self.catalog.records[id]?.history.startedEmpty(after: lastTerm) == true else {
            return true
        }

        var snapshot = stored?.snapshot?.index ?? 0
        var entries = stored?.entries ?? []
        if let group {
            snapshot = group.checkpoint.durable?.index ?? 0
            for index in group.replica.log.baseIndex..<lastIndex where group.replica.log.hole(at: index + 1) == nil {
                entries.append(group.replica.entry(at: index + 1))
            }
        }
        self.givenUpCopies.begin(id)
        let name = "lost-\(id.rawValue)-\(lastTerm)-\(lastIndex)"
        self.effects.snapshots.append(.keepCopy(id, snapshot: snapshot, name: name, Quarantine.encode(id, entries)))
        self.effects.events.append(.copySetAside(id, name: name))
        return false
    }

    /// The copy of a placed space is looked at again in the next turn.
    func reviewCopies() {
        self.followed = CatalogSeen()
        self.effects.wantsTurn = true
    }
}
