/// Redis Cluster's division of the keys.
package enum HashSlot {
    package static let count = 16384

    /// CRC16/XMODEM of the key, or of its first `{tag}` if that is not empty.
    package static func of(_ key: UnsafeRawBufferPointer) -> Int {
        let rest = key.drop { $0 != UInt8(ascii: "{") }.dropFirst()
        let tag = rest[..<(rest.firstIndex(of: UInt8(ascii: "}")) ?? rest.startIndex)]
        var crc: UInt16 = 0
        for byte in tag.isEmpty ? key[...] : tag {
            var mixed = crc >> 8 ^ UInt16(byte)
            mixed ^= mixed >> 4
            crc = crc << 8 ^ mixed << 12 ^ mixed << 5 ^ mixed
        }
        return Int(crc) % self.count
    }

    package static func of(_ key: some Sequence<UInt8>) -> Int { Array(key).withUnsafeBytes { self.of($0) } }
}
