/// Decimals as text, with as many digits as there are.
package enum DecimalText {
    /// Digits that PostgreSQL's `numeric` has at most before the point, and after it.
    private static let maxWhole = 131_072
    private static let maxFraction = 16_383

    /// `1.5e3` as `1500`, `-.50` as `-0.50`. Nil for what is no number, or has too many digits.
    package static func plain(_ text: String) -> String? {
        var rest = text.utf8[...]
        var isNegative = false
        if let sign = rest.first, sign == 45 || sign == 43 {
            isNegative = sign == 45
            rest = rest.dropFirst()
        }
        var whole = Array(rest.prefix { (48...57).contains($0) })
        rest = rest.dropFirst(whole.count)
        var fraction: [UInt8] = []
        if rest.first == 46 {
            rest = rest.dropFirst()
            fraction = Array(rest.prefix { (48...57).contains($0) })
            rest = rest.dropFirst(fraction.count)
        }
        guard !whole.isEmpty || !fraction.isEmpty else { return nil }
        if let letter = rest.first {
            guard letter == 101 || letter == 69, let exponent = Int(String(rest.dropFirst()) ?? ""),
                exponent.magnitude <= Self.maxWhole
            else { return nil }
            if exponent > 0 {
                let count = min(exponent, fraction.count)
                whole += fraction.prefix(count) + Array(repeating: 48, count: exponent - count)
                fraction.removeFirst(count)
            } else if exponent < 0 {
                let count = min(-exponent, whole.count)
                fraction = Array(repeating: 48, count: -exponent - count) + whole.suffix(count) + fraction
                whole.removeLast(count)
            }
        }
        whole = Array(whole.drop { $0 == 48 })
        guard whole.count <= Self.maxWhole, fraction.count <= Self.maxFraction else { return nil }
        let isZero = whole.isEmpty && fraction.allSatisfy { $0 == 48 }
        return (isNegative && !isZero ? "-" : "") + (whole.isEmpty ? "0" : String(decoding: whole, as: UTF8.self))
            + (fraction.isEmpty ? "" : "." + String(decoding: fraction, as: UTF8.self))
    }
}

/// A decimal as bytes that sort as the numbers do.
package enum DecimalKey {
    /// - Parameter text: digits with a sign and a point, without an exponent.
    package static func bytes(of text: String) -> [UInt8] {
        let isNegative = text.hasPrefix("-")
        let digits = text.utf8.filter { (48...57).contains($0) }
        guard let first = digits.firstIndex(where: { $0 != 48 }), let last = digits.lastIndex(where: { $0 != 48 })
        else { return [128] }
        let whole = text.utf8.prefix { $0 != 46 }.filter { (48...57).contains($0) }.count
        let exponent = UInt32(bitPattern: Int32(truncatingIfNeeded: whole - first)) ^ 1 << 31
        let key = (0..<4).map { UInt8(truncatingIfNeeded: exponent >> (24 - 8 * $0)) } + digits[first...last] + [0]
        return isNegative ? [127] + key.map { ~$0 } : [129] + key
    }

    /// Of a number; what is none, or not finite, sorts behind.
    package static func bytes(of value: Constant) -> [UInt8] {
        switch value {
        case .integer(let number): return self.bytes(of: "\(number)")
        case .real(let number):
            guard number.isFinite, let text = DecimalText.plain("\(number)") else { return number < 0 ? [0] : [254] }
            return self.bytes(of: text)
        case .text("Infinity"): return [254]
        case .text("-Infinity"): return [0]
        case .text(let text): return DecimalText.plain(text).map(self.bytes) ?? [255]
        default: return [255]
        }
    }
}
