package import Formats
import Replication

/// A value of the archive's formats (docs/internals/backup-format.md). Numbers are little-endian, and lists, bytes and
/// texts begin with a u32 count.
package protocol ArchiveCodable {
    func encode(into out: inout [UInt8])
    init(_ reader: inout ByteReader) throws(MalformedBytes)
}

extension ArchiveCodable {
    package var encoded: [UInt8] {
        var out: [UInt8] = []
        self.encode(into: &out)
        return out
    }

    package init(encoded bytes: [UInt8]) throws {
        self = try bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let value = try Self(&reader)
            // Bytes that are left over mean damage or another format, and ignoring them would restore a part as the
            // whole.
            guard reader.remaining == 0 else { throw MalformedBytes("it goes on after its end") }
            return value
        }
    }
}

extension Array: ArchiveCodable where Element: ArchiveCodable {
    package func encode(into out: inout [UInt8]) {
        out.append(littleEndian: UInt32(self.count))
        for element in self { element.encode(into: &out) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self = []
        // No room is reserved by the count, because a damaged one could ask for gigabytes.
        for _ in 0..<(try reader.read(UInt32.self)) { self.append(try Element(&reader)) }
    }
}

extension Optional: ArchiveCodable where Wrapped: ArchiveCodable {
    package func encode(into out: inout [UInt8]) {
        out.put(self != nil)
        if let value = self { value.encode(into: &out) }
    }

    package init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self = try reader.flag() ? .some(try Wrapped(&reader)) : .none
    }
}

extension [UInt8] {
    mutating func put(_ flag: Bool) { self.append(flag ? 1 : 0) }
    mutating func put(_ time: WallTime) { self.append(littleEndian: time.nanoseconds) }
    mutating func put(_ group: GroupID) { self.append(littleEndian: group.rawValue) }
    mutating func put(_ text: String) { self.put(bytes: [UInt8](text.utf8)) }

    mutating func put(bytes: [UInt8]) {
        self.append(littleEndian: UInt32(bytes.count))
        self.append(contentsOf: bytes)
    }
}

extension ByteReader {
    mutating func flag() throws(MalformedBytes) -> Bool { try self.read(UInt8.self) != 0 }
    mutating func time() throws(MalformedBytes) -> WallTime { WallTime(nanoseconds: try self.read(UInt64.self)) }
    mutating func group() throws(MalformedBytes) -> GroupID { GroupID(rawValue: try self.read(UInt64.self)) }
    mutating func text() throws(MalformedBytes) -> String { String(decoding: try self.counted(), as: UTF8.self) }
    mutating func counted() throws(MalformedBytes) -> [UInt8] {
        [UInt8](try self.take(Int(try self.read(UInt32.self))))
    }
}
