internal import Formats
package import Replication

/// What the file system says of a segment's file. Any change of the file gives another one, and so does a copy of it.
package struct SegmentStamp: Hashable, Sendable {
    package var inode: UInt64
    package var size: UInt64
    package var blocks: UInt64
    /// In nanoseconds since 1970.
    package var modified: UInt64

    package init(inode: UInt64, size: UInt64, blocks: UInt64, modified: UInt64) {
        self.inode = inode
        self.size = size
        self.blocks = blocks
        self.modified = modified
    }
}

/// A chunk in a segment, as its header describes it.
package struct SegmentRecord: Hashable, Sendable {
    package var group: GroupID
    package var name: ChunkName
    /// Where its header is, in blocks of 4 KiB.
    package var block: UInt32
    package var length: UInt32
    /// A part of the chunk's check.
    package var fingerprint: UInt32

    package init(group: GroupID, name: ChunkName, block: UInt32, length: UInt32, fingerprint: UInt32) {
        self.group = group
        self.name = name
        self.block = block
        self.length = length
        self.fingerprint = fingerprint
    }
}

/// The file that lists the chunks of full segments, so that a start need not read their headers.
///
/// It is a row of listings, and a segment's last one counts. A listing is believed only while its segment has the stamp that it
/// had when it was listed. Otherwise:
///
/// 1. A chunk is removed, and the power goes before its segment is listed again.
/// 2. The next start takes the chunk for a copy, and says so to a peer, which drops its own.
///
/// A listing is `KCIX`, u32 segment, the stamp's four u64, u32 count, the records, and a keyed hash of all that. A record is u64
/// group, u64 name, u32 block, u32 length and u32 fingerprint.
package struct SegmentIndex {
    private static let magic = Array("KCIX".utf8)
    private static let recordBytes = 28
    private static let bytesBesideRecords = 60

    private var listings: [UInt32: (stamp: SegmentStamp, records: [SegmentRecord])] = [:]
    /// The bytes that belong to no good listing. The segments that they listed have to be read.
    package private(set) var damagedBytes = 0

    /// Takes whatever listings are good. O(bytes).
    package init(file: [UInt8], key: HashKey) {
        file.withUnsafeBytes { bytes in
            var offset = 0
            while offset < bytes.count {
                let rest = UnsafeRawBufferPointer(rebasing: bytes[offset...])
                if rest.starts(with: Self.magic), let length = try? self.takeListing(from: rest, key: key) {
                    offset += length
                } else {
                    offset += 1
                    self.damagedBytes += 1
                }
            }
        }
    }

    /// Nil unless the segment is listed as it is now.
    package func records(of segment: UInt32, stamp: SegmentStamp) -> [SegmentRecord]? {
        self.listings[segment].flatMap { $0.stamp == stamp ? $0.records : nil }
    }

    package static func bytes(ofListings count: Int, records: Int) -> Int {
        count * Self.bytesBesideRecords + records * Self.recordBytes
    }

    package static func listing(
        of segment: UInt32, stamp: SegmentStamp, _ records: [SegmentRecord], key: HashKey
    ) -> [UInt8] {
        var out = Self.magic
        out.reserveCapacity(Self.bytes(ofListings: 1, records: records.count))
        out.append(littleEndian: segment)
        for word in [stamp.inode, stamp.size, stamp.blocks, stamp.modified] { out.append(littleEndian: word) }
        out.append(littleEndian: UInt32(records.count))
        for record in records {
            out.append(littleEndian: record.group.rawValue)
            out.append(littleEndian: record.name.rawValue)
            out.append(littleEndian: record.block)
            out.append(littleEndian: record.length)
            out.append(littleEndian: record.fingerprint)
        }
        let hash = out.withUnsafeBytes { Self.hash(of: $0, key: key) }
        out.append(hash)
        return out
    }

    /// Returns its length.
    private mutating func takeListing(from bytes: UnsafeRawBufferPointer, key: HashKey) throws(MalformedBytes) -> Int {
        var reader = ByteReader(bytes)
        _ = try reader.take(Self.magic.count)
        let segment = try reader.read(UInt32.self)
        let stamp = try SegmentStamp(
            inode: reader.read(UInt64.self), size: reader.read(UInt64.self), blocks: reader.read(UInt64.self),
            modified: reader.read(UInt64.self))
        let count = Int(try reader.read(UInt32.self))
        var body = ByteReader(try reader.take(count * Self.recordBytes))
        let hashed = UnsafeRawBufferPointer(rebasing: bytes[..<reader.offset])
        guard try reader.hash() == Self.hash(of: hashed, key: key) else { throw MalformedBytes("a listing is corrupt") }
        var records: [SegmentRecord] = []
        records.reserveCapacity(count)
        while body.remaining > 0 {
            records.append(
                try SegmentRecord(
                    group: GroupID(rawValue: body.read(UInt64.self)), name: body.chunkName(),
                    block: body.read(UInt32.self), length: body.read(UInt32.self), fingerprint: body.read(UInt32.self)))
        }
        self.listings[segment] = (stamp, records)
        return reader.offset
    }

    private static func hash(of bytes: UnsafeRawBufferPointer, key: HashKey) -> Hash128 {
        var hasher = SipHasher128(key: key)
        hasher.combine(bytes)
        return hasher.finalize()
    }
}
