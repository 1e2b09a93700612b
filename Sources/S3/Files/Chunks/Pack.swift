internal import Formats
package import Replication

/// Small contents enter the state with the entry that writes them. A *pack* is a chunk into which many of them are moved later, so
/// that they leave memory and checkpoints (docs/decisions/0050-small-contents-in-packs.md).
package struct Pack: Hashable, Sendable {
    package struct Item: Hashable, Sendable {
        /// Of `Contents`. Extents keep it when the contents move.
        package var number: UInt64
        /// The pack that they were read from; nil for memory.
        var source: ChunkName?
        package var length: UInt32
        /// CRC32C of what was written.
        var checksum: UInt32
    }

    package var chunk: Chunk
    /// They fill the chunk, in this order.
    package var items: [Item]

    /// In one entry.
    static let maxItems = 1024
    /// Of a pack, unless a single item is larger. With less than this in memory, nothing is packed.
    package static let bytes = 1 << 20
}

/// A part of small contents that lie in a pack. They can move to another pack at any time: `FilesQuery.packed` finds them again.
package struct PackedPiece: Hashable, Sendable {
    package var number: UInt64
    package var chunk: Chunk
    /// Where the contents begin in the chunk.
    var base: UInt32
    /// Where the part begins in the contents.
    var offset: UInt32
    package var length: UInt32

    /// In the chunk.
    package var range: Range<Int> {
        let start = Int(self.base) + Int(self.offset)
        return start..<start + Int(self.length)
    }
}

/// The packs of one entry, before they are written.
package struct PackDraft: Sendable {
    package private(set) var packs: [(bytes: [UInt8], items: [Pack.Item])] = []
    private let packBytes: Int

    package init(packBytes: Int = Pack.bytes) { self.packBytes = packBytes }

    package mutating func add(_ bytes: some Collection<UInt8>, as number: UInt64, from source: ChunkName? = nil) {
        let bytes = Array(bytes)
        if self.packs.last.map({ $0.bytes.count + bytes.count > self.packBytes }) ?? true {
            self.packs.append(([], []))
        }
        let checksum = bytes.withUnsafeBytes { CRC32C.of($0) }
        self.packs[self.packs.count - 1].bytes += bytes
        self.packs[self.packs.count - 1].items.append(
            Pack.Item(number: number, source: source, length: UInt32(bytes.count), checksum: checksum))
    }

    /// - Parameter chunks: what the packs were written as. They must be durable, as the entry discards the only other copy.
    package func command(naming chunks: [Chunk], placement: UInt64) -> FilesCommand {
        .pack(zip(chunks, self.packs).map { Pack(chunk: $0, items: $1.items) }, placement: placement)
    }
}

/// Decides whether this node packs a space. That only avoids double work: any number of nodes may pack at once.
package struct PackingTurn: Sendable {
    /// Work that has not moved for so long is anybody's.
    private static let patience = Nanoseconds.seconds(3)
    private var waiting: (work: UInt64, since: Instant)?

    package init() {}

    /// - Parameter work: `FilesMachine.nextToPack`.
    package mutating func isDue(
        _ work: UInt64?, at me: MemberID, of group: GroupID, _ view: ContentsView, now: Instant
    ) -> Bool {
        guard let work, view.agreedVersion >= Feature.packs.version else { return false }
        guard let waiting = self.waiting, waiting.work == work else {
            self.waiting = (work, now)
            return view.packer(of: group) == me
        }
        guard now - waiting.since >= Self.patience else { return false }
        self.waiting = (work, now)
        return true
    }
}

extension ContentsView {
    /// The node that packs and compacts a space, unless it fails to.
    package func packer(of group: GroupID) -> MemberID? {
        let nodes = self.voters.filter(self.reachable.contains)
        return nodes.isEmpty ? nil : nodes[Int(group.rawValue >> 32) % nodes.count]
    }
}

// MARK: Bytes

extension [UInt8] {
    mutating func append(pack: Pack) {
        self.append(pack.chunk)
        self.append(all: pack.items) {
            for word in [$1.number, $1.source?.rawValue ?? 0] { $0.append(littleEndian: word) }
            for word in [$1.length, $1.checksum] { $0.append(littleEndian: word) }
        }
    }

    mutating func append(packed piece: PackedPiece) {
        self.append(littleEndian: piece.number)
        self.append(piece.chunk)
        for word in [piece.base, piece.offset, piece.length] { self.append(littleEndian: word) }
    }
}

extension ByteReader {
    mutating func pack() throws(MalformedBytes) -> Pack {
        Pack(
            chunk: try self.chunk(),
            items: try self.all { reader throws(MalformedBytes) in
                Pack.Item(
                    number: try reader.read(UInt64.self), source: ChunkName(rawValue: try reader.read(UInt64.self)),
                    length: try reader.read(UInt32.self), checksum: try reader.read(UInt32.self))
            })
    }

    mutating func packedPiece() throws(MalformedBytes) -> PackedPiece {
        PackedPiece(
            number: try self.read(UInt64.self), chunk: try self.chunk(), base: try self.read(UInt32.self),
            offset: try self.read(UInt32.self), length: try self.read(UInt32.self))
    }
}
