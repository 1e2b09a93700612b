internal import Formats
internal import Replication

/// Points extents at a copy of their bytes in a new chunk, so that sparse chunks lose their last references
/// (docs/decisions/0057-room-in-buckets.md). No file changes its contents or its number.
package struct Relocation: Hashable, Sendable {
    /// Where the state keeps an extent.
    enum Place: Hashable, Sendable {
        /// In the record of a file that has no other.
        case record(file: UInt64)
        case entry(owner: UInt64, end: UInt64)
    }

    struct Move: Hashable, Sendable {
        var place: Place
        /// The move is skipped unless this is still there.
        var old: Extent
        /// Of the same bytes, in the new chunk.
        var start: UInt32
    }

    /// In one entry.
    static let maxMoves = 1024

    var chunk: Chunk
    var moves: [Move]
}

/// A chunk of which little is in use, with the extents that use it.
package struct SparseChunk: Sendable {
    struct Reference: Sendable {
        var place: Relocation.Place
        var extent: Extent
        /// Of the extent's bytes in the chunk.
        var start: Int
    }

    package let chunk: Chunk
    package let liveBytes: Int
    var references: [Reference] = []
}

/// A chunk of what is in use in sparse ones, before it is written.
package struct RelocationDraft: Sendable {
    package private(set) var bytes: [UInt8] = []
    private var moves: [Relocation.Move] = []

    package init() {}

    /// Whether the draft stays within the size of a pack. An empty one takes any chunk.
    package func hasRoom(for sparse: SparseChunk, packBytes: Int = Pack.bytes) -> Bool {
        self.bytes.isEmpty || self.bytes.count + sparse.liveBytes <= packBytes
    }

    /// Bytes that several extents share are copied once.
    ///
    /// - Parameter contents: all of the sparse chunk.
    package mutating func add(_ sparse: SparseChunk, contents: [UInt8]) {
        var copiedUpTo = 0
        for reference in sparse.references.sorted(by: { $0.start < $1.start }) {
            let end = reference.start + Int(reference.extent.length)
            let start = self.bytes.count - max(0, copiedUpTo - reference.start)
            self.moves.append(Relocation.Move(place: reference.place, old: reference.extent, start: UInt32(start)))
            if end > copiedUpTo { self.bytes += contents[max(copiedUpTo, reference.start)..<end] }
            copiedUpTo = max(copiedUpTo, end)
        }
    }

    /// - Parameter chunk: what `bytes` were written as. It must be durable, as the entries discard the only other copy.
    package func commands(naming chunk: Chunk, placement: UInt64) -> [FilesCommand] {
        stride(from: 0, to: self.moves.count, by: Relocation.maxMoves).map { first in
            let moves = Array(self.moves[first...].prefix(Relocation.maxMoves))
            return .relocate(Relocation(chunk: chunk, moves: moves), placement: placement)
        }
    }
}

// MARK: Bytes

// The chunk, and for each move: u64 file or owner, u64 end (0 for a file's record), the old extent, u32 start.

extension [UInt8] {
    mutating func append(relocation: Relocation) {
        self.append(relocation.chunk)
        self.append(all: relocation.moves) { out, move in
            switch move.place {
            case .record(let file): out += [UInt8](words: file, 0)
            case .entry(let owner, let end): out += [UInt8](words: owner, end)
            }
            out += move.old.encoded
            out.append(littleEndian: move.start)
        }
    }
}

extension ByteReader {
    mutating func relocation() throws(MalformedBytes) -> Relocation {
        Relocation(
            chunk: try self.chunk(),
            moves: try self.all { reader throws(MalformedBytes) in
                let file = try reader.read(UInt64.self)
                let end = try reader.read(UInt64.self)
                let old = Extent(
                    chunk: try reader.read(UInt64.self), start: try reader.read(UInt32.self),
                    length: try reader.read(UInt32.self))
                return Relocation.Move(
                    place: end == 0 ? .record(file: file) : .entry(owner: file, end: end), old: old,
                    start: try reader.read(UInt32.self))
            })
    }
}
