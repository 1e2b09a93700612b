/// A stretch of the primary's WAL in which no record ends that a reply could depend on, such as the pages of an index that is
/// not committed yet. A reply that would wait for a position within it needs only its start (decision 0071).
package struct InvisibleWAL: Sendable {
    package enum Reading {
        case record(end: LSN, isVisible: Bool)
        /// No further record ends at or before the last awaited position.
        case exhausted
        case unreadable
    }

    /// The end of the last record that was taken. Reading goes on from here.
    package private(set) var next: LSN
    private var start: LSN
    /// The stretch's end. It may safely lie within a record, because PostgreSQL shows a commit only when all of its
    /// record is flushed.
    private var end: LSN

    /// Makes an empty stretch. `position` must be the end of a record.
    package init(at position: LSN) {
        self.next = position
        self.start = position
        self.end = position
    }

    package func reaches(_ lsn: LSN) -> Bool { lsn <= self.end }

    /// What the quorum must have for a reply that was complete when the primary had flushed up to `lsn`.
    package func needed(for lsn: LSN) -> LSN { self.reaches(lsn) ? min(lsn, self.start) : lsn }

    /// Reads on until this is the stretch around the oldest reply's position, and covers as many later replies as it
    /// can.
    package mutating func advance(to awaited: ClosedRange<LSN>, reading read: () -> Reading) {
        while true {
            switch read() {
            // An unreadable record could be a commit, so the stretch ends before it, and later replies wait for all
            // WAL.
            case .unreadable: return
            case .exhausted: return self.end = max(self.end, awaited.upperBound)
            // This record ends after the oldest reply's position, so that reply cannot depend on it, but later ones
            // may. It is not taken: moving `start` past it would make the oldest reply wait for all WAL up to its
            // position.
            case .record(let end, isVisible: true) where end > awaited.lowerBound:
                return self.end = max(self.end, awaited.lowerBound)
            case .record(let end, let isVisible):
                // A reply may depend on a visible record, so the stretch begins anew behind it.
                if isVisible { self.start = end }
                self.next = end
                self.end = end
            }
        }
    }

    /// Whether a record can have an effect for clients without a later commit. A record of an unknown kind counts as
    /// visible, since that can only make a reply wait longer.
    package static func isVisible(manager: UInt8, info: UInt8) -> Bool {
        switch manager {
        // The log's own: two records of a checkpoint, the next OID, and two kinds of page images.
        case 0: ![0x10, 0xe0, 0x30, 0xa0, 0xb0].contains(info & 0xf0)
        // Transactions: the abort of one that was not prepared, subtransactions, and invalidations.
        case 1: ![0x20, 0x50, 0x60].contains(info & 0x70)
        // Files, new pages for the status of transactions, shared row locks, and notes for standbys.
        case 2, 3, 6, 8, 18: false
        // Tables and indexes. Sequences are 15.
        case 9...14, 16, 17, 20: false
        default: true
        }
    }
}
