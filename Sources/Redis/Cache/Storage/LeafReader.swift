/// Takes a leaf's elements one after the other.
struct LeafReader {
    private let bytes: UnsafeRawBufferPointer
    private(set) var offset = 0

    init(_ leaf: TreeNode) { self.bytes = leaf.elements }

    mutating func next() -> TreeElement? {
        guard self.offset < self.bytes.count else { return nil }
        let keyLength = VariableLength.read(self.bytes, &self.offset)
        let valueLength = VariableLength.read(self.bytes, &self.offset)
        let start = self.bytes.baseAddress! + self.offset
        self.offset += keyLength + valueLength
        return TreeElement(
            key: UnsafeRawBufferPointer(start: start, count: keyLength),
            value: UnsafeRawBufferPointer(start: start + keyLength, count: valueLength))
    }
}

/// Lengths of 7 bits a byte, the low ones first; the last byte has no upper bit. Other numbers of 64 bits as well, as the
/// bits that they have as an `Int`.
enum VariableLength {
    static func size(_ value: Int) -> Int {
        let bits = UInt(bitPattern: value)
        return bits < 1 << 7 ? 1 : bits < 1 << 14 ? 2 : (UInt.bitWidth - bits.leadingZeroBitCount + 6) / 7
    }

    static func write(_ value: Int, to target: inout UnsafeMutableRawPointer) {
        var rest = UInt(bitPattern: value)
        while rest >= 0x80 {
            target.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
            target += 1
            rest >>= 7
        }
        target.storeBytes(of: UInt8(rest), as: UInt8.self)
        target += 1
    }

    static func write(_ value: Int, to bytes: inout [UInt8]) {
        var rest = UInt(bitPattern: value)
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    /// - Precondition: a length of ours begins at `offset`.
    static func read(_ bytes: UnsafeRawBufferPointer, _ offset: inout Int) -> Int {
        var value = Int(bytes[offset])
        offset += 1
        if value < 0x80 { return value }
        value &= 0x7f
        var shift = 7
        while true {
            let byte = Int(bytes[offset])
            offset += 1
            value |= (byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
    }

    /// Of bytes from elsewhere: nil where they end early, or are not what `write` gives.
    static func checked(_ bytes: UnsafeRawBufferPointer, _ offset: inout Int) -> Int? {
        var value = 0
        var shift = 0
        while offset < bytes.count, shift <= 28 {
            let byte = Int(bytes[offset])
            offset += 1
            value |= (byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        return nil
    }
}
