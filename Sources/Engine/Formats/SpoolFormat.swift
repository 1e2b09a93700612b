package import Replication

/// The file in which a replica keeps the entries that follow a snapshot which it is still fetching.
///
/// It is a row of batches. Each is a u32 length, a u32 CRC32C, and entries as they travel between nodes. The file is
/// never synced, and the next start deletes it.
package enum SpoolFormat {
    private static let headerBytes = 8

    package static func name(_ group: GroupID) -> String { "\(group.rawValue).spool.part" }

    package static func batch(of entries: [Entry]) -> [UInt8] {
        var out = [UInt8](repeating: 0, count: Self.headerBytes)
        for entry in entries { WireCodec.encode(entry, into: &out) }
        out.replace(at: 0, littleEndian: UInt32(out.count - Self.headerBytes))
        out.replace(at: 4, littleEndian: CRC32C.of(out[Self.headerBytes...]))
        return out
    }

    /// The entries of whole batches.
    package static func entries(
        in bytes: UnsafeRawBufferPointer, of group: GroupID, key: HashKey
    ) throws(MalformedBytes) -> [Entry] {
        var batches = ByteReader(bytes)
        var entries: [Entry] = []
        while batches.remaining > 0 {
            let length = Int(try batches.read(UInt32.self))
            let checksum = try batches.read(UInt32.self)
            let body = try batches.take(length)
            guard CRC32C.of(body) == checksum else { throw MalformedBytes("a batch of the spool is corrupt") }
            var reader = ByteReader(body)
            while reader.remaining > 0 { entries.append(try WireCodec.entry(&reader, group: group, key: key)) }
        }
        return entries
    }
}
