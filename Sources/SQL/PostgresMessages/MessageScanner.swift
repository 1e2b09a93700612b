/// Finds the messages of PostgreSQL's protocol in a stream that is cut anywhere, without keeping their bodies.
package struct MessageScanner: Sendable {
    package struct Malformed: Error {
        package init() {}
    }

    /// Enough for a command tag, a standby's status and `START_REPLICATION`.
    private static let keptBytes = 128
    package static let headerBytes = 5

    /// The beginning of the message under way.
    private var head: [UInt8] = []
    private var remaining = 0

    package init() {}

    package var isBetweenMessages: Bool { self.head.isEmpty }

    /// Calls `found` at the end of each message, with its kind and the beginning of its body.
    package mutating func scan(_ bytes: [UInt8], found: (Unicode.Scalar, ArraySlice<UInt8>) -> Void) throws(Malformed) {
        var at = 0
        while at < bytes.count {
            // A message that has come whole is not copied.
            if self.isBetweenMessages, case let body = at + Self.headerBytes, body <= bytes.count,
                case let end = try body + Self.bodyBytes(ofMessageAt: at, in: bytes), end <= bytes.count
            {
                found(Unicode.Scalar(bytes[at]), bytes[body..<min(end, at + Self.keptBytes)])
                at = end
                continue
            }
            if self.head.count < Self.headerBytes {
                self.head.append(bytes[at])
                at += 1
                guard self.head.count == Self.headerBytes else { continue }
                self.remaining = try Self.bodyBytes(ofMessageAt: 0, in: self.head)
            }
            let count = min(self.remaining, bytes.count - at)
            self.head += bytes[at..<at + min(count, Self.keptBytes - self.head.count)]
            at += count
            self.remaining -= count
            guard self.remaining == 0 else { return }
            found(Unicode.Scalar(self.head[0]), self.head[Self.headerBytes...])
            self.head.removeAll(keepingCapacity: true)
        }
    }

    /// The header must be complete.
    package static func bodyBytes(ofMessageAt at: Int, in bytes: [UInt8]) throws(Malformed) -> Int {
        let length = Int(bytes[at + 1]) << 24 | Int(bytes[at + 2]) << 16 | Int(bytes[at + 3]) << 8 | Int(bytes[at + 4])
        guard length >= 4 else { throw Malformed() }
        return length - 4
    }
}

extension ArraySlice<UInt8> {
    /// The number in at most 8 bytes.
    package var bigEndian: UInt64 { self.reduce(0) { $0 << 8 | UInt64($1) } }

    /// Of a `DataRow`'s body. NULL is empty.
    package var columns: [String] { self.rawColumns.map { String(decoding: $0, as: UTF8.self) } }

    package var rawColumns: [ArraySlice<UInt8>] {
        var rest = self.dropFirst(2)
        var columns: [ArraySlice<UInt8>] = []
        while rest.count >= 4 {
            let length = Swift.max(0, Int(Int32(truncatingIfNeeded: rest.prefix(4).bigEndian)))
            columns.append(rest.dropFirst(4).prefix(length))
            rest = rest.dropFirst(4 + length)
        }
        return columns
    }
}
