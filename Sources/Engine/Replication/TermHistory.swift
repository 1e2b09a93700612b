/// Which terms a group's log is made of, and where each began: as the catalog appointed who led them. It tells of an entry that
/// somebody comes back with whether the log has it still.
///
/// 1. A leads term 3, and has entries 5 to 9 of it; B has 5 and 6. A dies.
/// 2. B leads term 4, from 7 on: what A has after 6 is no part of the log any more, though a snapshot of B's may be all that A is
///    ever shown.
public struct TermHistory: Hashable, Sendable {
    public struct Beginning: Hashable, Sendable {
        public var term: Term
        /// The last entry of the log that its leader began with.
        public var after: LogIndex
        /// Under another strategy, in which a leader lacks nothing: all later terms of the era go on with this one's log.
        public var isOfEra: Bool

        public init(term: Term, after: LogIndex, isOfEra: Bool = false) {
            self.term = term
            self.after = after
            self.isOfEra = isOfEra
        }

        func includes(_ term: Term) -> Bool { self.term == term || (self.isOfEra && self.term.era == term.era) }
    }

    /// The newest, oldest first.
    public private(set) var beginnings: [Beginning] = []
    public static let kept = 64

    public init(_ beginnings: [Beginning] = []) { self.beginnings = beginnings }

    /// Records that a leader begins with a log that ends at `index`, with an entry of the term `last`. The terms after
    /// `last` have come to nothing, because none of their entries is in that log.
    public mutating func begin(_ term: Term, after index: LogIndex, of last: Term, isOfEra: Bool = false) {
        self.beginnings.removeAll { $0.term > last }
        self.beginnings.append(Beginning(term: term, after: index, isOfEra: isOfEra))
        if self.beginnings.count > Self.kept { self.beginnings.removeFirst() }
    }

    /// The last index up to which `log` belongs to this history. It is never below `agreed`. O(terms).
    func end(of log: borrowing Log, agreed: LogIndex) -> LogIndex {
        var index = log.lastIndex
        while index > agreed {
            guard let term = log.term(at: index) else {
                index -= 1
                continue
            }
            guard let at = self.beginnings.lastIndex(where: { $0.term <= term }) else {
                // The entry is older than all beginnings. A history that is full may have forgotten the one that cut it off.
                let isComplete = self.beginnings.count < Self.kept
                return isComplete ? index : agreed
            }
            if self.beginnings[at].includes(term) { return max(agreed, min(index, self.lastIndex(ofBeginning: at))) }
            // The entry's term came to nothing, so the search goes on below that term.
            index = log.lastIndex(atOrBelow: index, withTermAtMost: term - 1)
        }
        return agreed
    }

    /// Where the next leader took over from this one, or `.max` for the latest.
    private func lastIndex(ofBeginning at: Int) -> LogIndex {
        at + 1 < self.beginnings.count ? self.beginnings[at + 1].after : .max
    }

    /// The first term whose leader lacked an entry; nil where none is known.
    public func successor(lacking index: LogIndex, of term: Term) -> Beginning? {
        self.beginnings.first { $0.term > term && $0.after < index }
    }

    /// Whether a later leader began without any entry of this term, so that its beginning is forgotten.
    func hasDropped(_ term: Term) -> Bool {
        let latestTerm = self.beginnings.last?.term ?? 0
        return term < latestTerm && !self.has(0, of: term)
    }

    /// Whether an entry is in the log.
    public func has(_ index: LogIndex, of term: Term) -> Bool {
        guard let at = self.beginnings.lastIndex(where: { $0.term <= term }) else { return true }
        return self.beginnings[at].includes(term) && index <= self.lastIndex(ofBeginning: at)
    }
}
