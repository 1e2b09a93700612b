package import Replication

/// Names a chunk: contents that lie beside the log, on the disks of all holders, and never change.
///
/// A name is used once, and is no hash of the contents:
///
/// 1. The last file with contents X is removed.
/// 2. Another client brings the same contents. Were X named by its hash, the writer would find it there and not send it.
/// 3. The removal reaches the holders, and takes X away from under the new file.
///
/// So an entry gives a run of a node a writer's number, and the run counts. The number is used once that entry is agreed.
package struct ChunkName: Hashable, Comparable, Sendable, BitwiseCopyable, CustomStringConvertible {
    /// The highest bit tells it from contents that came by the log.
    package let rawValue: UInt64
    static let mark: UInt64 = 1 << 63
    static let maxWriter = UInt32(Int32.max)

    package init(writer: UInt32, number: UInt32) {
        self.rawValue = Self.mark | UInt64(writer) << 32 | UInt64(number)
    }

    /// Nil for the number of contents that are in the state.
    package init?(rawValue: UInt64) {
        guard rawValue & Self.mark != 0 else { return nil }
        self.rawValue = rawValue
    }

    package var writer: UInt32 { UInt32(truncatingIfNeeded: (self.rawValue & ~Self.mark) >> 32) }
    package var number: UInt32 { UInt32(truncatingIfNeeded: self.rawValue) }

    package static func < (one: Self, other: Self) -> Bool { one.rawValue < other.rawValue }
    package var description: String { "\(self.writer).\(self.number)" }
}

/// What an entry says of a chunk. It alone tells that the chunk exists, and which copy of it is right.
package struct Chunk: Hashable, Sendable {
    package var name: ChunkName
    /// Up to `maxBytes`.
    package var length: UInt32
    /// Over the checksums of its blocks (`ChunkFormat`).
    package var check: Hash128

    package static let maxBytes = 4 << 20

    package init(name: ChunkName, length: UInt32, check: Hash128) {
        self.name = name
        self.length = length
        self.check = check
    }
}

/// A node that keeps chunks, as it said of itself when its present run began.
package struct ChunkHolder: Hashable, Sendable {
    package var member: MemberID
    package var run: Run
    /// The number under which the run writes chunks.
    package var writer: UInt32
    /// All below this number are named, or never will be.
    package var settled: UInt32
    /// HOST:PORT, where other nodes bring and fetch chunks.
    package var address: String

    package init(member: MemberID, run: Run, writer: UInt32, settled: UInt32, address: String) {
        self.member = member
        self.run = run
        self.writer = writer
        self.settled = settled
        self.address = address
    }
}

/// A stretch of all chunks that some state names, in the order of their names.
package struct ChunkPage: Hashable, Sendable {
    /// All above `after`, up to `through`, are here.
    package var after: UInt64
    package var through: UInt64
    package var named: [Chunk]
    package var holders: [ChunkHolder]
    package var placement: Placement
    /// The last writer's number that was given.
    package var lastWriter: UInt32
    /// Grows with each chunk that is named or let go of, and with each number that is settled.
    package var changes: UInt64
    /// Whether chunks are still to lose their names with a snapshot that was dropped: `FilesCommand.release` hastens it.
    package var isReleasing: Bool

    package var isLast: Bool { self.through == .max }

    /// A chunk is garbage in exactly two cases: nothing names it any more, or nothing ever will, as its writer is over or its
    /// number settled. Never by its age:
    ///
    /// 1. An upload pauses for two hours between its chunks and its end.
    /// 2. A collector takes what nobody has named for one hour.
    ///
    /// A state that is behind knows less writers and fewer settled numbers: it spares more.
    ///
    /// - Parameter held: in the stretch, in order.
    package func compare(with held: [ChunkName]) -> (garbage: [ChunkName], missing: [Chunk]) {
        var garbage: [ChunkName] = []
        var missing: [Chunk] = []
        var next = 0
        for chunk in self.named {
            while next < held.count, held[next] < chunk.name {
                if self.isOver(held[next]) { garbage.append(held[next]) }
                next += 1
            }
            if next < held.count, held[next] == chunk.name { next += 1 } else { missing.append(chunk) }
        }
        garbage += held[next...].filter(self.isOver)
        return (garbage, missing)
    }

    /// Whether the chunk is named, or never will be.
    func isOver(_ name: ChunkName) -> Bool {
        if let holder = self.holders.first(where: { $0.writer == name.writer }) { return name.number < holder.settled }
        return name.writer <= self.lastWriter
    }
}

/// The numbers of one writer: which it gave, and which of their chunks have had their say.
package struct ChunkNumbers: Sendable {
    /// All below are settled.
    package private(set) var settled: UInt32 = 0
    private var isSettled: [Bool] = []

    package init() {}

    /// Nil where there are no more: the writer needs another number for itself.
    package mutating func next() -> UInt32? {
        let (next, isPast) = self.settled.addingReportingOverflow(UInt32(self.isSettled.count))
        guard !isPast, next < .max else { return nil }
        self.isSettled.append(false)
        return next
    }

    /// The chunk is named, or its writer has given it up. An entry that names it and comes later is refused.
    package mutating func settle(_ number: UInt32) {
        guard number >= self.settled, Int(number - self.settled) < self.isSettled.count else { return }
        self.isSettled[Int(number - self.settled)] = true
        let done = self.isSettled.prefix { $0 }.count
        self.isSettled.removeFirst(done)
        self.settled += UInt32(done)
    }
}
