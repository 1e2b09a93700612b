import Formats

/// An object that holds pieces, one after the other.
struct Pack: Hashable {
    static let maxBytes = 8 << 20

    var owner: BackupID
    var number: UInt32

    var name: String { "\(self.owner).\(self.number)" }
}

/// A part of a space's stream, and where it is stored.
struct Piece {
    static let maxBytes = 1 << 20
    static let encodedBytes = Seal.tagBytes + 20

    var tag: [UInt8]
    var pack: Pack
    var range: Range<Int>

    var encoded: [UInt8] {
        var out = self.tag
        for word in [self.pack.owner.sequence, self.pack.owner.nonce, self.pack.number] {
            out.append(littleEndian: word)
        }
        for word in [self.range.lowerBound, self.range.count] { out.append(littleEndian: UInt32(word)) }
        return out
    }

    /// The part of their pack that holds them.
    static func span(of pieces: [Piece]) -> Range<Int> {
        (pieces.map(\.range.lowerBound).min() ?? 0)..<(pieces.map(\.range.upperBound).max() ?? 0)
    }

    static func list(in bytes: [UInt8]) throws -> [Piece] {
        let malformed = BackupError("an index of the backup is malformed")
        guard bytes.count.isMultiple(of: Self.encodedBytes) else { throw malformed }
        return try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            var pieces: [Piece] = []
            while reader.remaining > 0 {
                let tag = Array(try reader.take(Seal.tagBytes))
                let owner = BackupID(sequence: try reader.read(UInt32.self), nonce: try reader.read(UInt32.self))
                let pack = Pack(owner: owner, number: try reader.read(UInt32.self))
                let (offset, length) = (Int(try reader.read(UInt32.self)), Int(try reader.read(UInt32.self)))
                guard (1...Self.maxBytes).contains(length), offset + length <= Pack.maxBytes else { throw malformed }
                pieces.append(Piece(tag: tag, pack: pack, range: offset..<offset + length))
            }
            return pieces
        }
    }
}
