import Catalog
package import Replication

/// Whether a group's log still has an entry that some node has shown to a client.
package enum EntryFate: Sendable {
    case kept
    case lost
    /// This node is behind. It, or another node, will know soon.
    case unknown
}

/// A client that comes from another node may have seen writes that were lost with a primary.
extension NodeCore {
    /// How often `space recover` has given up some of the group's history.
    package func recoveries(of group: GroupID) -> UInt32 { self.catalog.records[group]?.recoveries ?? 0 }

    /// The last entry that this node's clients may have seen. Nil if no change of leader can lose it.
    package func losablePosition(in group: GroupID) -> LogPosition? {
        guard let shown = self.shownPosition(in: group) else { return nil }
        // A guest can hear of a new strategy's term before its catalog does.
        let isAheadOfCatalog = shown.term.era > self.era(of: group)
        return isAheadOfCatalog || self.tails.mayLoseWrites(group) ? shown : nil
    }

    /// An entry that is `kept` can still be lost later. The group's count in `ClientDesk.rollbacks` then changes.
    package func fate(of entry: LogPosition, in group: GroupID) -> EntryFate {
        guard let shown = self.shownPosition(in: group), shown.term >= entry.term else { return .unknown }
        guard shown.term > entry.term else { return shown.index >= entry.index ? .kept : .unknown }
        // The catalog has to know this node's term, and so where all terms before it have ended.
        guard let history = self.catalog.records[group]?.history, let oldest = history.beginnings.first,
            oldest.term <= shown.term, history.has(0, of: shown.term)
        else { return .unknown }
        let isKept = oldest.term <= entry.term && history.has(entry.index, of: entry.term)
        return isKept ? .kept : .lost
    }

    private func shownPosition(in id: GroupID) -> LogPosition? {
        self.table.guests[id]?.shownPosition ?? self.table.groups[id]?.shownPosition
    }
}
