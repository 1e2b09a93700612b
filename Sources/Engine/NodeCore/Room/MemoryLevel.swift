/// What a node allows the spaces that it holds, in bytes. Peers are told this level, and never an amount to free: if
/// three replicas each asked for 100 MB, the leader would evict 300.
struct MemoryLevel: Equatable {
    /// Stands for no limit, and leaves room for arithmetic.
    static let unlimited = 1 << 56

    /// The most evictable data that any one space may keep.
    var ceiling = Self.unlimited
    /// `max-memory`, less the pinned memory of all spaces.
    var unpinned = Self.unlimited

    /// How much one space may pin, of what the others leave. The last eighth keeps a full space from stopping them (Choudhury and
    /// Hahne's dynamic threshold).
    static func share(of available: Int) -> Int { max(0, available - available / 8) }

    /// The largest size such that the evicting spaces, cut to it, fit with everything else into nine tenths of `limit`. They keep at
    /// least half of what is left.
    static func ceiling(evictable: [Int], other: Int, limit: Int) -> Int {
        var budget = max(limit - limit / 10 - other, (limit - other) / 2, 0)
        var spaces = evictable.count
        // A space that is smaller than an equal part keeps its size, and leaves the rest to the larger ones. The
        // largest is never taken out, so that the ceiling stays finite.
        for size in evictable.sorted().dropLast() where size <= budget / spaces {
            budget -= size
            spaces -= 1
        }
        return spaces == 0 ? Self.unlimited : budget / spaces
    }

    /// Rounded up to 1/256 of `limit`, so that few changes need a message.
    func rounded(for limit: Int) -> MemoryLevel {
        let step = max(1, limit / 256)
        func round(_ bytes: Int) -> Int { min((bytes + step - 1) / step * step, Self.unlimited) }
        return MemoryLevel(ceiling: round(self.ceiling), unpinned: round(self.unpinned))
    }
}
