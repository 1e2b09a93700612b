package import Replication

/// Files of entries that a change of leader cut off: `KQUA`, u32 version, u64 group, u32 entries; of each u64 index, u64 term, u64
/// time, u8 kind, its hash, u32 length and payload; then u32 CRC32C of all that. Little-endian.
package enum Quarantine {
    package struct Item: Sendable {
        package var group: GroupID
        package var entries: [Record] = []

        package init(group: GroupID, entries: [Record] = []) {
            self.group = group
            self.entries = entries
        }
    }

    package struct Record: Sendable {
        package var index: LogIndex
        package var term: Term
        package var time: WallTime
        package var kind: EntryKind
        package var hash: Hash128
        package var payload: [UInt8]

        init(index: LogIndex, term: Term, time: WallTime, kind: EntryKind, hash: Hash128, payload: [UInt8]) {
            self.index = index
            self.term = term
            self.time = time
            self.kind = kind
            self.hash = hash
            self.payload = payload
        }

        package init(_ entry: Entry) {
            self.init(
                index: entry.index, term: entry.term, time: entry.time, kind: entry.kind, hash: entry.hash,
                payload: entry.payload)
        }
    }

    private static let magic: UInt32 = 0x4155_514b
    private static let version: UInt32 = 1

    /// The same for the same entries, on whichever node.
    package static func name(of group: GroupID, _ entries: [Entry], after index: LogIndex) -> String {
        let hash = String(entries.last?.hash.low ?? 0, radix: 16)
        return "\(group.rawValue)-\(index + 1)-\(hash).tail"
    }

    /// Whether `name(of:_:after:)` could have made it. A name from a peer becomes part of a path.
    package static func isName(_ name: String) -> Bool {
        name.utf8.count <= 80 && name.hasSuffix(".tail")
            && name.utf8.dropLast(5).allSatisfy("0123456789abcdef-".utf8.contains)
    }

    package static func encode(_ group: GroupID, _ entries: [Entry]) -> [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: Self.magic)
        out.append(littleEndian: Self.version)
        out.append(littleEndian: group.rawValue)
        out.append(littleEndian: UInt32(entries.count))
        for entry in entries {
            out.append(littleEndian: entry.index)
            out.append(littleEndian: entry.term)
            out.append(littleEndian: entry.time.nanoseconds)
            out.append(entry.kind.rawValue)
            out.append(entry.hash)
            out.append(littleEndian: UInt32(entry.payload.count))
            out.append(contentsOf: entry.payload)
        }
        out.append(littleEndian: CRC32C.of(out[...]))
        return out
    }

    package static func decode(_ bytes: [UInt8]) throws(MalformedBytes) -> Item {
        let outcome = bytes.withUnsafeBytes { raw -> Result<Item, MalformedBytes> in
            do throws(MalformedBytes) { return .success(try Self.decode(raw)) } catch { return .failure(error) }
        }
        return try outcome.get()
    }

    private static func decode(_ bytes: UnsafeRawBufferPointer) throws(MalformedBytes) -> Item {
        guard bytes.count >= 24 else { throw MalformedBytes("a quarantine's file ends early") }
        let end = bytes.count - 4
        let checksum = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: end, as: UInt32.self))
        guard CRC32C.of(UnsafeRawBufferPointer(rebasing: bytes[..<end])) == checksum else {
            throw MalformedBytes("a quarantine's file is damaged")
        }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes[..<end]))
        guard try reader.read(UInt32.self) == Self.magic, try reader.read(UInt32.self) == Self.version else {
            throw MalformedBytes("a quarantine's file is of an unknown version")
        }
        var item = Item(group: GroupID(rawValue: try reader.read(UInt64.self)))
        for _ in 0..<(try reader.read(UInt32.self)) {
            let index = try reader.read(UInt64.self)
            let term = try reader.read(UInt64.self)
            let time = WallTime(nanoseconds: try reader.read(UInt64.self))
            guard let kind = EntryKind(rawValue: try reader.read(UInt8.self)) else {
                throw MalformedBytes("a quarantine's file has an entry of an unknown kind")
            }
            let hash = try reader.hash()
            let payload = Array(try reader.take(Int(try reader.read(UInt32.self))))
            item.entries.append(
                Record(index: index, term: term, time: time, kind: kind, hash: hash, payload: payload))
        }
        return item
    }
}
