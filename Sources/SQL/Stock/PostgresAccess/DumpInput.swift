/// The numbers and texts of `pg_dump`'s custom format, from a stream that is cut anywhere.
package struct DumpInput {
    package struct Malformed: Error, CustomStringConvertible {
        package let description = "the archive of pg_dump is malformed or ends early"

        package init() {}
    }

    private static let maxTextBytes = 256 << 20

    var integerBytes = 4
    /// While it is set, it gets what is read.
    var transcript: [UInt8]?
    private let next: () throws -> ArraySlice<UInt8>?
    private var rest: ArraySlice<UInt8> = []

    init(next: @escaping () throws -> ArraySlice<UInt8>?) { self.next = next }

    package mutating func hasMore() throws -> Bool {
        while self.rest.isEmpty {
            guard let bytes = try self.next() else { return false }
            self.rest = bytes
        }
        return true
    }

    /// Whatever comes next, or nil at the end.
    package mutating func some() throws -> [UInt8]? { try self.hasMore() ? self.bytes(self.rest.count) : nil }

    private mutating func pass(_ count: Int, to take: (ArraySlice<UInt8>) -> Void) throws {
        var left = count
        while left > 0 {
            guard try self.hasMore() else { throw Malformed() }
            let part = self.rest.prefix(left)
            take(part)
            self.transcript? += part
            self.rest = self.rest.dropFirst(part.count)
            left -= part.count
        }
    }

    mutating func bytes(_ count: Int) throws -> [UInt8] {
        var bytes: [UInt8] = []
        try self.pass(count) { bytes += $0 }
        return bytes
    }

    package mutating func byte() throws -> UInt8 {
        guard try self.hasMore() else { throw Malformed() }
        let byte = self.rest.removeFirst()
        self.transcript?.append(byte)
        return byte
    }

    /// A byte for the sign, then the magnitude in little-endian order.
    package mutating func integer() throws -> Int {
        let isNegative = try self.byte() != 0
        var magnitude = 0
        for at in 0..<self.integerBytes { magnitude |= Int(try self.byte()) << (8 * at) }
        return isNegative ? 0 &- magnitude : magnitude
    }

    /// Nil for NULL.
    mutating func text() throws -> [UInt8]? {
        let count = try self.integer()
        guard count <= Self.maxTextBytes else { throw Malformed() }
        return count < 0 ? nil : try self.bytes(count)
    }

    /// As `text` reads it.
    func encoded(_ text: [UInt8]?) -> [UInt8] { self.encoded(text?.count ?? -1) + (text ?? []) }

    func encoded(_ integer: Int) -> [UInt8] {
        let magnitude = (0..<self.integerBytes).map { UInt8(truncatingIfNeeded: integer.magnitude >> (8 * $0)) }
        return [integer < 0 ? 1 : 0] + magnitude
    }

    package mutating func forEachChunk(_ take: (ArraySlice<UInt8>) -> Void) throws {
        while case let count = try self.integer(), count > 0 { try self.pass(count, to: take) }
    }
}
