/// A place in a group's history. Ordered as elections order logs: by term, then by index.
package struct LogPosition: Hashable, Comparable, Sendable, BitwiseCopyable {
    package var term: Term
    package var index: LogIndex

    package init(term: Term = 0, index: LogIndex = 0) {
        self.term = term
        self.index = index
    }

    package static func < (one: LogPosition, other: LogPosition) -> Bool {
        (one.term, one.index) < (other.term, other.index)
    }
}
