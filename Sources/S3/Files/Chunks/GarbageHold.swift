import Replication

/// Keeps garbage until the archive has passed the moment at which it was found. Otherwise:
///
/// 1. An object is written and deleted within a second.
/// 2. The uploader fetches the entry that names its chunk, and no node has that chunk any more.
struct GarbageHold {
    /// For the difference between this node's clock and the times of entries.
    private static let margin = Nanoseconds.seconds(2)

    private var foundAt: [ChunkName: Instant] = [:]
    private var found: [ChunkName] = []

    var isEmpty: Bool { self.foundAt.isEmpty && self.found.isEmpty }

    mutating func add(_ garbage: [ChunkName]) { self.found += garbage }

    /// The chunks that may be deleted now, in order.
    mutating func release(_ view: ContentsView, now: Instant) -> [ChunkName] {
        guard !self.isEmpty else { return [] }
        for name in self.found where self.foundAt[name] == nil { self.foundAt[name] = now }
        self.found = []
        let due = self.foundAt.filter { $0.value + Self.margin <= view.unarchivedSince ?? Instant(nanoseconds: .max) }
        for name in due.keys { self.foundAt[name] = nil }
        return due.keys.sorted()
    }
}
