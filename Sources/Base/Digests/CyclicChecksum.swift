/// A reflected cyclic redundancy check of up to 64 bits, over bytes that come in pieces; eight bytes a step.
package struct CyclicChecksum: Sendable {
    package enum Polynomial: Sendable, CaseIterable {
        /// Of zip, gzip and Ethernet.
        case crc32
        /// Castagnoli's.
        case crc32c
        /// Of NVM Express.
        case crc64nvme

        fileprivate var reflected: UInt64 {
            switch self {
            case .crc32: 0xedb8_8320
            case .crc32c: 0x82f6_3b78
            case .crc64nvme: 0x9a6c_9329_ac4b_c9b5
            }
        }
        package var byteCount: Int { self == .crc64nvme ? 8 : 4 }
        fileprivate var mask: UInt64 { self == .crc64nvme ? .max : 0xffff_ffff }
        fileprivate var table: [UInt64] {
            switch self {
            case .crc32: Self.crc32Table
            case .crc32c: Self.crc32cTable
            case .crc64nvme: Self.crc64nvmeTable
            }
        }

        private static let crc32Table = Self.makeTable(.crc32)
        private static let crc32cTable = Self.makeTable(.crc32c)
        private static let crc64nvmeTable = Self.makeTable(.crc64nvme)

        /// Row k: what a byte does to the check k bytes later.
        private static func makeTable(_ polynomial: Polynomial) -> [UInt64] {
            var table = [UInt64](repeating: 0, count: 8 * 256)
            for byte in 0..<256 {
                var value = UInt64(byte)
                for _ in 0..<8 { value = value & 1 == 1 ? value >> 1 ^ polynomial.reflected : value >> 1 }
                table[byte] = value
            }
            for at in 256..<table.count {
                let before = table[at - 256]
                table[at] = before >> 8 ^ table[Int(before & 0xff)]
            }
            return table
        }
    }

    private let polynomial: Polynomial
    private let table: [UInt64]
    private var state: UInt64

    package init(_ polynomial: Polynomial) {
        self.polynomial = polynomial
        self.table = polynomial.table
        self.state = polynomial.mask
    }

    package mutating func update(_ bytes: UnsafeRawBufferPointer) {
        var state = self.state
        self.table.withUnsafeBufferPointer { table in
            var offset = 0
            while offset &+ 8 <= bytes.count {
                state ^= UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                var next: UInt64 = 0
                for at in 0..<8 { next ^= table[(7 &- at) &* 256 &+ Int(state >> UInt64(at &* 8) & 0xff)] }
                state = next
                offset &+= 8
            }
            while offset < bytes.count {
                state = state >> 8 ^ table[Int((state ^ UInt64(bytes[offset])) & 0xff)]
                offset &+= 1
            }
        }
        self.state = state
    }

    /// The check of bytes of which the first part has `first`, and the rest, `length` bytes, has `second`; all as `bytes` gives
    /// them. O(log length).
    package static func combine(
        _ first: [UInt8], _ second: [UInt8], length: UInt64, _ polynomial: Polynomial
    ) -> [UInt8] {
        let one = UInt64(1) << UInt64(polynomial.byteCount * 8 - 1)
        // Polynomials, x to the 0 in the highest bit.
        func product(_ left: UInt64, _ right: UInt64) -> UInt64 {
            var (bit, right, result) = (one, right, UInt64(0))
            while bit != 0 {
                if left & bit != 0 { result ^= right }
                right = right & 1 == 1 ? right >> 1 ^ polynomial.reflected : right >> 1
                bit >>= 1
            }
            return result
        }
        func value(_ bytes: [UInt8]) -> UInt64 { bytes.reduce(0) { $0 << 8 | UInt64($1) } }
        // The first part's check, moved on by as many bits as the second part has.
        var (power, factor, left) = (one, one >> 8, length)
        while left > 0 {
            if left & 1 == 1 { power = product(factor, power) }
            factor = product(factor, factor)
            left >>= 1
        }
        let result = product(power, value(first)) ^ value(second)
        return withUnsafeBytes(of: result.bigEndian) { Array($0.suffix(polynomial.byteCount)) }
    }

    /// Big-endian, as protocols send it.
    package var bytes: [UInt8] {
        let value = self.state ^ self.polynomial.mask
        return withUnsafeBytes(of: value.bigEndian) { Array($0.suffix(self.polynomial.byteCount)) }
    }
}
