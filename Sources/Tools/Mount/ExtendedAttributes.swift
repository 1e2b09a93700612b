import Digests
import Files
import Glibc

/// Extended attributes are lines of the object's metadata, with name and value in hexadecimal.
enum ExtendedAttributes {
    private static let prefix = MetadataLine.mountPrefix + "xattr-"

    /// Not `system.`: an ACL would be stored and not enforced.
    static func check(_ name: [UInt8]) throws(PosixError) {
        guard ["user.", "trusted.", "security."].contains(where: { name.starts(with: $0.utf8) }) else {
            throw PosixError(EOPNOTSUPP)
        }
    }

    static func line(_ name: [UInt8], _ value: [UInt8]?) -> MetadataLine {
        MetadataLine(Self.prefix + Hexadecimal.encode(name), value.map { Hexadecimal.encode($0) })
    }

    static func names(in metadata: [UInt8]) -> [[UInt8]] {
        Self.rests(after: Self.prefix, in: metadata).map { Self.decode($0.prefix { $0 != UInt8(ascii: ":") }) }
    }

    static func value(of name: [UInt8], in metadata: [UInt8]) -> [UInt8]? {
        Self.rests(after: Self.prefix + Hexadecimal.encode(name) + ":", in: metadata).first.map(Self.decode)
    }

    private static func rests(after start: String, in metadata: [UInt8]) -> [ArraySlice<UInt8>] {
        metadata.split(separator: UInt8(ascii: "\n")).filter { $0.starts(with: start.utf8) }.map {
            $0.dropFirst(start.utf8.count)
        }
    }

    private static func decode(_ digits: ArraySlice<UInt8>) -> [UInt8] {
        stride(from: digits.startIndex, to: digits.endIndex - 1, by: 2).compactMap {
            UInt8(String(decoding: digits[$0...$0 + 1], as: UTF8.self), radix: 16)
        }
    }
}
