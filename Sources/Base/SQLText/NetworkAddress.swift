/// A value of PostgreSQL's `inet`, `cidr` or `macaddr`, which an embedded database stores as it was written.
package enum NetworkAddress {
    /// The length of the longest key of a valid address.
    package static let maxKeyBytes = 1 + 129 + 32

    /// A text that sorts as PostgreSQL sorts the address, and is equal for all spellings of it. Indexes store these
    /// keys, so they must never change. A text that is no address sorts last, and equals only itself.
    package static func key(of text: String, isHardware: Bool) -> String {
        (isHardware ? self.hardwareKey(text) : self.internetKey(text)) ?? "z" + text
    }

    private static func hardwareKey(_ text: String) -> String? {
        let groups = text.utf8.split { ":-.".utf8.contains($0) }
        // Only in the form with six groups may a byte have a single digit.
        let digits = groups.flatMap { groups.count == 6 && $0.count == 1 ? [UInt8(ascii: "0")] + $0 : Array($0) }
        let joined = String(decoding: digits, as: UTF8.self)
        guard digits.count == 12, UInt64(joined, radix: 16) != nil else { return nil }
        return joined.lowercased()
    }

    /// The family, the bits of the network, a digit that is less than any bit, and the whole address.
    private static func internetKey(_ text: String) -> String? {
        let parts = text.splitExactly(at: "/")
        let isVersion6 = text.containsExactly(":")
        guard parts.count <= 2, let given = isVersion6 ? self.version6(parts[0]) : self.version4(parts[0]) else {
            return nil
        }
        let bytes = given + [UInt8](repeating: 0, count: max(0, 4 - given.count))
        let length = parts.count == 2 ? Int(parts[1]) : 8 * given.count
        guard let length, (0...8 * bytes.count).contains(length) else { return nil }
        var key = isVersion6 ? "6" : "4"
        for position in 0..<length {
            let mask = UInt8(0x80) >> (position % 8)
            key += bytes[position / 8] & mask == 0 ? "1" : "2"
        }
        key += "0"
        for byte in bytes { key += String(byte >> 4, radix: 16) + String(byte & 15, radix: 16) }
        return key
    }

    /// One to four bytes: a network may leave out the zeros at its end.
    private static func version4(_ text: String) -> [UInt8]? {
        let groups = text.splitExactly(at: ".")
        let bytes = groups.compactMap { UInt8($0) }
        return bytes.count == groups.count && bytes.count <= 4 ? bytes : nil
    }

    private static func version6(_ text: String) -> [UInt8]? {
        let halves = text.splitExactly(at: "::")
        guard halves.count <= 2, let head = self.bytes(ofGroups: halves[0]),
            let tail = self.bytes(ofGroups: halves.count == 2 ? halves[1] : "")
        else { return nil }
        let missing = 16 - head.count - tail.count
        guard halves.count == 2 ? missing > 0 : missing == 0 else { return nil }
        return head + [UInt8](repeating: 0, count: missing) + tail
    }

    private static func bytes(ofGroups text: String) -> [UInt8]? {
        guard !text.isEmpty else { return [] }
        var bytes: [UInt8] = []
        for group in text.splitExactly(at: ":") {
            if let number = UInt16(group, radix: 16) {
                bytes += [UInt8(number >> 8), UInt8(number & 0xff)]
            } else if let embedded = self.version4(group), embedded.count == 4 {
                bytes += embedded
            } else {
                return nil
            }
        }
        return bytes
    }
}
