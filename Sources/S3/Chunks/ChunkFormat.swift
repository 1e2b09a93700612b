import Files
import Formats
package import Replication

/// How a chunk lies in a segment, and how it is checked.
///
///     u32 magic, u64 group, u64 name, u32 length, a CRC32C for each 64 KiB of the contents, hash of all that. Zeros up to 4 KiB.
///     The contents. Zeros up to the next 4 KiB.
///
/// What the space's log has of a chunk is a hash over those checksums. So any range is checked without reading the rest, and a
/// reader knows which of two copies is right.
package enum ChunkFormat {
    package static let blockBytes = 64 << 10
    package static let alignment = 4096
    private static let magic: UInt32 = 0x314b_434b  // "KCK1"

    package static func sums(of bytes: UnsafeRawBufferPointer) -> [UInt32] {
        stride(from: 0, to: bytes.count, by: Self.blockBytes).map {
            CRC32C.of(UnsafeRawBufferPointer(rebasing: bytes[$0..<min($0 + Self.blockBytes, bytes.count)]))
        }
    }

    package static func check(_ sums: [UInt32], length: Int, _ key: HashKey) -> Hash128 {
        var hasher = SipHasher128(key: key)
        hasher.combine(UInt64(length))
        sums.withUnsafeBytes { hasher.combine($0) }
        return hasher.finalize()
    }

    /// Bytes that a chunk takes in a segment.
    static func recordBytes(_ length: Int) -> Int {
        Self.alignment + (length + Self.alignment - 1) / Self.alignment * Self.alignment
    }

    // MARK: Header

    struct Header: Equatable {
        var group: GroupID
        var name: ChunkName
        var length: Int
        var sums: [UInt32]
    }

    static func encode(_ header: Header, _ key: HashKey) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(Self.alignment)
        out.append(littleEndian: Self.magic)
        out.append(littleEndian: header.group.rawValue)
        out.append(littleEndian: header.name.rawValue)
        out.append(littleEndian: UInt32(header.length))
        for sum in header.sums { out.append(littleEndian: sum) }
        out.append(Self.hash(out, key))
        return out
    }

    private static func hash(_ bytes: [UInt8], _ key: HashKey) -> Hash128 {
        var hasher = SipHasher128(key: key)
        bytes.withUnsafeBytes { hasher.combine($0) }
        return hasher.finalize()
    }

    /// Nil for what is no header. No client can make one: the hash has the cluster's key.
    static func header(_ bytes: UnsafeRawBufferPointer, _ key: HashKey) -> Header? {
        var reader = ByteReader(bytes)
        guard let magic = try? reader.read(UInt32.self), magic == Self.magic,
            let group = try? reader.read(UInt64.self),
            let name = (try? reader.read(UInt64.self)).flatMap({ ChunkName(rawValue: $0) }),
            let length = try? reader.read(UInt32.self), (1...Chunk.maxBytes).contains(Int(length))
        else { return nil }
        var sums: [UInt32] = []
        for _ in stride(from: 0, to: Int(length), by: Self.blockBytes) {
            guard let sum = try? reader.read(UInt32.self) else { return nil }
            sums.append(sum)
        }
        let body = Array(bytes[..<reader.offset])
        guard let hash = try? reader.hash(), hash == Self.hash(body, key) else { return nil }
        return Header(group: GroupID(rawValue: group), name: name, length: Int(length), sums: sums)
    }

    // MARK: Ranges

    /// The whole blocks that a range lies in.
    static func blocks(_ range: Range<Int>, of length: Int) -> Range<Int> {
        range.lowerBound / Self.blockBytes
            * Self.blockBytes..<min(
                (range.upperBound + Self.blockBytes - 1) / Self.blockBytes * Self.blockBytes, length)
    }

    /// Whether the blocks that a range lies in are what was written.
    static func areRight(
        _ blocks: UnsafeRawBufferPointer, _ range: Range<Int>, of chunk: Chunk, sums: [UInt32], _ key: HashKey
    ) -> Bool {
        let whole = Self.blocks(range, of: Int(chunk.length))
        guard blocks.count == whole.count, Self.check(sums, length: Int(chunk.length), key) == chunk.check else {
            return false
        }
        return Self.match(blocks, sums, from: whole.lowerBound)
    }

    /// Whether blocks from `start` of a chunk on are what its checksums say.
    static func match(_ blocks: UnsafeRawBufferPointer, _ sums: [UInt32], from start: Int) -> Bool {
        let found = Self.sums(of: blocks)
        return found.elementsEqual(sums.dropFirst(start / Self.blockBytes).prefix(found.count))
    }

    /// The range out of the blocks that it lies in.
    static func cut(_ range: Range<Int>, from blocks: UnsafeRawBufferPointer) -> [UInt8] {
        let start = range.lowerBound % Self.blockBytes
        return Array(blocks[start..<start + range.count])
    }
}
