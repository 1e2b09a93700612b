package import Replication

/// Something that keeps a node's clients from being served. Their own mistakes do not count.
package enum Hardship: Hashable, Comparable, Sendable {
    /// Requests for the space fail for lack of service, or wait for a second or more.
    case noService(GroupID)
    /// Writes to the space exceed a quota or its share of memory, or are undone at a limit.
    case limit(GroupID)
    /// The port of this protocol has too many connections.
    case connections(String)

    /// How long the hardship must be absent before it counts as over, since clients pause before they try again. It is
    /// short for a lack of service, which can move the floating address: two short failovers must not add up to one
    /// hardship.
    fileprivate var calm: Nanoseconds {
        switch self {
        case .noService: .seconds(2)
        case .limit, .connections: .seconds(10)
        }
    }
}

/// Tells the hardships that go on from those of a moment.
struct Hardships {
    private static let patience = Nanoseconds.seconds(3)

    private var spans: [Hardship: (first: Instant, last: Instant)] = [:]

    var lasting: [Hardship] { self.spans.filter { $0.value.last - $0.value.first >= Self.patience }.keys.sorted() }

    /// - Parameter since: when the request arrived, if it has been waiting.
    mutating func note(_ hardship: Hardship, since: Instant? = nil, now: Instant) {
        // A hardship that goes on keeps its beginning, or it would never last long enough to count.
        let first = self.spans[hardship]?.first ?? since ?? now
        self.spans[hardship] = (first: first, last: now)
    }

    mutating func end(_ hardship: Hardship) { self.spans[hardship] = nil }

    mutating func forgetCalmed(now: Instant) {
        if !self.spans.isEmpty { self.spans = self.spans.filter { now - $0.value.last <= $0.key.calm } }
    }
}
