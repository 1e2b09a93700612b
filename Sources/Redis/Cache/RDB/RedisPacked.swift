/// Elements as Redis packs them side by side.
extension RedisDump {
    /// Strings and integers side by side, each with its length behind it. Nil where the bytes are something else.
    static func elements(ofListpack bytes: [UInt8]) -> [[UInt8]]? {
        var elements: [[UInt8]] = []
        var at = 6
        func number(_ count: Int) -> Int64? {
            guard at + count < bytes.count else { return nil }
            let value = (0..<count).reduce(Int64(0)) { $0 | Int64(bytes[at + 1 + $1]) << Int64(8 * $1) }
            let shift = Int64(64 - 8 * count)
            return (value << shift) >> shift
        }
        while at < bytes.count {
            let first = Int(bytes[at])
            /// Bytes before the string, and of it; or an integer and its bytes.
            var (head, length) = (0, 0)
            var integer: Int64?
            switch first {
            case 0xff: return at == bytes.count - 1 ? elements : nil
            case ..<0x80: (integer, head) = (Int64(first), 1)
            case ..<0xc0: (head, length) = (1, first & 0x3f)
            case ..<0xe0:
                guard at + 1 < bytes.count else { return nil }
                let value = Int64((first & 0x1f) << 8 | Int(bytes[at + 1]))
                integer = value >= 1 << 12 ? value - 1 << 13 : value
                head = 2
            case ..<0xf0:
                guard at + 1 < bytes.count else { return nil }
                head = 2
                length = (first & 0x0f) << 8 | Int(bytes[at + 1])
            case 0xf0:
                guard let count = number(4) else { return nil }
                head = 5
                length = Int(UInt32(truncatingIfNeeded: count))
            case 0xf1...0xf4:
                let count = first == 0xf4 ? 8 : first - 0xef
                guard let value = number(count) else { return nil }
                integer = value
                head = 1 + count
            default: return nil
            }
            let size = head + length
            guard at + size < bytes.count else { return nil }
            elements.append(integer.map { Array("\($0)".utf8) } ?? Array(bytes[at + head..<at + size]))
            at += size + (size <= 127 ? 1 : size < 16383 ? 2 : size < 2_097_151 ? 3 : size < 268_435_455 ? 4 : 5)
        }
        return nil
    }

    /// u32 bytes of each, u32 how many, then the integers.
    static func elements(ofIntset bytes: [UInt8]) -> [[UInt8]]? {
        guard bytes.count >= 8 else { return nil }
        let width = Int(bytes[0])
        guard [2, 4, 8].contains(width), (bytes.count - 8) % width == 0 else { return nil }
        let shift = Int64(64 - 8 * width)
        return stride(from: 8, to: bytes.count, by: width).map { start in
            let value = (0..<width).reduce(Int64(0)) { $0 | Int64(bytes[start + $1]) << Int64(8 * $1) }
            return Array("\((value << shift) >> shift)".utf8)
        }
    }

    /// As Redis up to 6.2 has them: before each the length of the one before it. Nil where the bytes are something else.
    static func elements(ofZiplist bytes: [UInt8]) -> [[UInt8]]? {
        var elements: [[UInt8]] = []
        var at = 10
        while at < bytes.count {
            if bytes[at] == 0xff { return at == bytes.count - 1 ? elements : nil }
            at += bytes[at] == 0xfe ? 5 : 1
            guard at < bytes.count else { return nil }
            let first = Int(bytes[at])
            /// Of what tells the length of a string; or none, and the bytes of an integer.
            var (head, length, isInteger) = (1, 0, false)
            switch first {
            case ..<0x40: length = first
            case ..<0x80: (head, length) = (2, first & 0x3f)
            case 0x80: head = 5
            case 0xc0: (length, isInteger) = (2, true)
            case 0xd0: (length, isInteger) = (4, true)
            case 0xe0: (length, isInteger) = (8, true)
            case 0xf0: (length, isInteger) = (3, true)
            case 0xfe: (length, isInteger) = (1, true)
            case 0xf1...0xfd:
                elements.append(Array("\(first & 0x0f - 1)".utf8))
                at += 1
                continue
            default: return nil
            }
            guard at + head < bytes.count else { return nil }
            for byte in bytes[at + 1..<at + head] { length = length << 8 | Int(byte) }
            at += head
            guard at + length < bytes.count else { return nil }
            let content = bytes[at..<at + length]
            elements.append(isInteger ? Self.digits(content) : Array(content))
            at += length
        }
        return nil
    }

    /// Of an integer whose lowest byte comes first.
    private static func digits(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        let shift = Int64(64 - 8 * bytes.count)
        let value = bytes.reversed().reduce(Int64(0)) { $0 << 8 | Int64($1) }
        return Array("\((value << shift) >> shift)".utf8)
    }
}

/// Redis's listpack under construction: u32 bytes, u16 elements, then each with its length behind it.
struct Listpack {
    private var bytes = [UInt8](repeating: 0, count: 6)
    private var count = 0

    mutating func put(_ value: Int64) {
        let start = self.bytes.count
        if (0..<128).contains(value) {
            self.bytes.append(UInt8(value))
        } else if let short = Int16(exactly: value) {
            self.bytes.append(0xf1)
            withUnsafeBytes(of: short.littleEndian) { self.bytes += $0 }
        } else if let word = Int32(exactly: value) {
            self.bytes.append(0xf3)
            withUnsafeBytes(of: word.littleEndian) { self.bytes += $0 }
        } else {
            self.bytes.append(0xf4)
            withUnsafeBytes(of: value.littleEndian) { self.bytes += $0 }
        }
        self.end(from: start)
    }

    mutating func put(_ string: UnsafeRawBufferPointer) {
        let start = self.bytes.count
        if string.count < 64 {
            self.bytes.append(0x80 | UInt8(string.count))
        } else if string.count < 4096 {
            self.bytes += [0xe0 | UInt8(string.count >> 8), UInt8(string.count & 0xff)]
        } else {
            self.bytes.append(0xf0)
            withUnsafeBytes(of: UInt32(string.count).littleEndian) { self.bytes += $0 }
        }
        self.bytes += string
        self.end(from: start)
    }

    /// Its length, seven bits a byte, to be read backwards.
    private mutating func end(from start: Int) {
        let length = self.bytes.count - start
        let size = length <= 127 ? 1 : length < 16383 ? 2 : length < 2_097_151 ? 3 : length < 268_435_455 ? 4 : 5
        for place in (0..<size).reversed() {
            self.bytes.append(UInt8(length >> (7 * place) & 0x7f) | (place < size - 1 ? 0x80 : 0))
        }
        self.count += 1
    }

    func sealed() -> [UInt8] {
        var out = self.bytes + [0xff]
        withUnsafeBytes(of: UInt32(out.count).littleEndian) { out.replaceSubrange(0..<4, with: $0) }
        // What does not fit is counted by who asks.
        withUnsafeBytes(of: UInt16(min(self.count, 0xffff)).littleEndian) { out.replaceSubrange(4..<6, with: $0) }
        return out
    }
}
