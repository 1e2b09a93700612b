import DequeModule

/// Keeps one client's invalidations behind the replies that it is owed. Pure. Without it:
///
/// 1. A client reads `k`, and the reply waits behind a slower shard's.
/// 2. `k` changes. The client is told, and has nothing to forget.
/// 3. The reply comes, and the client remembers the old value for ever.
package struct InvalidationQueue {
    /// Beyond so many keys that wait, the client is told to forget everything.
    private static let maxKeys = 65_536

    /// Requests, counted from the connection's first.
    private var asked: UInt64 = 0
    private var answered: UInt64 = 0
    /// The last request that holds invalidations back.
    private var barrier: UInt64 = 0
    private var waiting: Deque<(after: UInt64, invalidation: Invalidation)> = []
    private var keys = 0

    package init() {}

    package var isEmpty: Bool { self.waiting.isEmpty }

    /// - Parameter isOpenEnded: its reply may take for ever, so nothing waits for it.
    package mutating func noteAsked(isOpenEnded: Bool = false) {
        self.asked += 1
        if !isOpenEnded { self.barrier = self.asked }
    }

    /// The oldest request has its reply.
    package mutating func noteAnswered() { self.answered += 1 }

    /// The newest request was refused.
    package mutating func noteRefused() {
        self.asked -= 1
        self.barrier = min(self.barrier, self.asked)
        for at in self.waiting.indices.reversed() {
            guard self.waiting[at].after > self.asked else { break }
            self.waiting[at].after = self.asked
        }
    }

    package mutating func add(_ invalidation: Invalidation) {
        self.keys += invalidation.weight
        self.waiting.append((self.barrier, invalidation))
        guard self.keys > Self.maxKeys else { return }
        self.waiting = [(self.barrier, .everything)]
        self.keys = Invalidation.everything.weight
    }

    /// The next one that may be sent now.
    package mutating func next() -> Invalidation? {
        guard let first = self.waiting.first, first.after <= self.answered else { return nil }
        self.waiting.removeFirst()
        self.keys -= first.invalidation.weight
        return first.invalidation
    }
}

extension Invalidation {
    /// A long key counts as several.
    fileprivate var weight: Int {
        if case .keys(let keys) = self { keys.reduce(0) { $0 + 1 + $1.count / 256 } } else { 1 }
    }
}
