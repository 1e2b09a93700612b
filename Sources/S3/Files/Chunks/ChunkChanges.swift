/// The names of the latest chunks that came or went, in a state or on a disk. It lives in memory only.
package struct ChunkChangeLog: Sendable {
    /// At least so many are kept. Whoever is further behind compares everything.
    private static let kept = 16_384

    private var names: [ChunkName] = []
    private var forgotten: UInt64 = 0

    package init() {}

    /// Counts all changes so far.
    package var position: UInt64 { self.forgotten + UInt64(self.names.count) }

    package mutating func note(_ name: ChunkName) {
        if self.names.count == 2 * Self.kept {
            self.names.removeFirst(Self.kept)
            self.forgotten += UInt64(Self.kept)
        }
        self.names.append(name)
    }

    /// Oldest first. Nil if the log does not reach back to that position.
    package func names(after position: UInt64) -> ArraySlice<ChunkName>? {
        guard (self.forgotten...self.position).contains(position) else { return nil }
        return self.names[Int(position - self.forgotten)...]
    }
}

/// A position in the `ChunkChangeLog` of one machine.
package struct ChunkMark: Hashable, Sendable {
    /// Tells the machine from those that it replaced.
    var origin: UInt64
    var position: UInt64
}

/// The answer to `FilesQuery.chunkChanges`.
package struct ChunkChanges: Hashable, Sendable {
    /// Of one query, and of the changes in one answer.
    static let maxNames = 4096

    /// The next query begins here.
    var mark: ChunkMark
    /// The chunks that were named or let go of up to `mark`. Nil if the state cannot tell.
    var changed: [ChunkName]?
    /// Has those of the changed and the asked chunks that are named.
    package var page: ChunkPage
}
