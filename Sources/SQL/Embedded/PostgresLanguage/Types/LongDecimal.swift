/// A decimal with as many digits as it takes, as PostgreSQL's `numeric` computes with them: also how many it shows after the
/// point is part of it, and 1.50 is not written as 1.5.
package struct LongDecimal: Sendable {
    /// Without the point and the sign.
    private var digits: Digits
    package private(set) var isNegative: Bool
    /// So many of the digits stand after the point.
    package private(set) var scale: Int

    private init(_ digits: Digits, scale: Int, isNegative: Bool) {
        self.digits = digits
        self.scale = scale
        self.isNegative = isNegative && !digits.isZero
    }

    package init(_ value: Int64) {
        self.init(Digits(UInt128(value.magnitude)), scale: 0, isNegative: value < 0)
    }

    /// The shortest decimal that gives the double back; nil for what is not finite.
    package init?(_ value: Double) {
        if abs(value) < 1e15, let whole = Int64(exactly: value) {
            self.init(whole)
            return
        }
        guard value.isFinite else { return nil }
        self.init("\(value)")
    }

    /// Reads digits with a sign, a point and an exponent. Nil for what is no number.
    package init?(_ text: String) {
        var (value, count, fraction) = (UInt128(0), 0, -1)
        var isNegative = false
        // Most have few digits.
        for (index, byte) in text.utf8.enumerated() {
            switch byte {
            case 48...57 where count < 36:
                value = value * 10 + UInt128(byte - 48)
                count += 1
                if fraction >= 0 { fraction += 1 }
            case UInt8(ascii: ".") where fraction < 0: fraction = 0
            case UInt8(ascii: "-") where index == 0: isNegative = true
            default:
                guard let plain = DecimalText.plain(text) else { return nil }
                let parts = plain.drop { $0 == "-" }.split(separator: ".")
                self.init(
                    Digits(text: Array(parts.joined().utf8)), scale: parts.count > 1 ? parts[1].utf8.count : 0,
                    isNegative: plain.hasPrefix("-"))
                return
            }
        }
        guard count > 0 else { return nil }
        self.init(Digits(value), scale: max(0, fraction), isNegative: isNegative)
    }

    package static let zero = LongDecimal(Int64(0))
    package static let one = LongDecimal(Int64(1))
    package var isZero: Bool { self.digits.isZero }

    // MARK: Forms

    package var text: String {
        var digits = self.digits.text
        guard self.scale > 0 else { return (self.isNegative ? "-" : "") + digits }
        if digits.utf8.count <= self.scale {
            digits = String(repeating: "0", count: self.scale + 1 - digits.utf8.count) + digits
        }
        return (self.isNegative ? "-" : "") + digits.dropLast(self.scale) + "." + digits.suffix(self.scale)
    }

    /// Whether no more stand before the point.
    package func hasWholeDigits(atMost count: Int) -> Bool {
        let whole = self.text.utf8.drop { $0 == 45 }.prefix { $0 != 46 }.drop { $0 == 48 }
        return whole.count <= max(0, count)
    }

    /// Of a number of SQLite's, which has up to 15 digits, this tells which one is greater, as the whole decimal would: where
    /// there are more digits it lies beside the nearest of such numbers, and is none of them.
    package var bound: Constant {
        guard let kept = try? self.kept(isRounded: false) else {
            let near = self.rounded(toDigits: DecimalNumber.maxDigits)
            let value = Double(near.text) ?? 0
            return .real(near < self ? value.nextUp : self < near ? value.nextDown : value)
        }
        return kept
    }

    /// As a number of SQLite's: a whole one of 64 bits, or up to 15 digits as a double.
    /// - Parameter isRounded: whether more digits may go, as those of a quotient, which has no end.
    package func kept(isRounded: Bool) throws(LanguageError) -> Constant {
        var text = self.text
        if self.scale > 0 {
            while text.hasSuffix("0") { text.removeLast() }
            if text.hasSuffix(".") { text.removeLast() }
        }
        if let whole = Int64(text) { return .integer(whole) }
        let significant = text.utf8.filter { (48...57).contains($0) }.drop { $0 == 48 }.count
        if significant > DecimalNumber.maxDigits {
            let places = self.scale - (self.digits.text.utf8.count - DecimalNumber.maxDigits)
            guard isRounded, places >= 0 else { throw DecimalNumber.tooLong }
            return try self.rounded(to: places).kept(isRounded: false)
        }
        return .real(Double(text)!)
    }

    // MARK: Arithmetic

    /// With more places after the point.
    private func digits(scale: Int) -> Digits { self.digits.multiplied(byPowerOfTen: scale - self.scale) }

    package static func + (one: Self, other: Self) -> Self {
        let scale = max(one.scale, other.scale)
        let (left, right) = (one.digits(scale: scale), other.digits(scale: scale))
        guard one.isNegative != other.isNegative else {
            return Self(left + right, scale: scale, isNegative: one.isNegative)
        }
        return left < right
            ? Self(right - left, scale: scale, isNegative: other.isNegative)
            : Self(left - right, scale: scale, isNegative: one.isNegative)
    }

    package static prefix func - (value: Self) -> Self {
        Self(value.digits, scale: value.scale, isNegative: !value.isNegative)
    }

    package static func - (one: Self, other: Self) -> Self { one + -other }

    package static func * (one: Self, other: Self) -> Self {
        Self(
            one.digits * other.digits, scale: one.scale + other.scale, isNegative: one.isNegative != other.isNegative)
    }

    package var magnitude: Self { Self(self.digits, scale: self.scale, isNegative: false) }

    /// PostgreSQL counts by groups of four digits: where the first one stands, 0 before the point, and what it is.
    private var group: (weight: Int, first: Int) {
        guard !self.isZero else { return (0, 0) }
        let text = Array(self.digits.text.utf8)
        // Of the first digit, counted from the point.
        let place = text.count - self.scale - 1
        let weight = place >= 0 ? place / 4 : -((3 - place) / 4)
        let count = place - weight * 4 + 1
        let first = (0..<count).reduce(0) { $0 * 10 + ($1 < text.count ? Int(text[$1] - 48) : 0) }
        return (weight, first)
    }

    /// With at least 16 digits that count. The divisor is not zero.
    package static func / (one: Self, other: Self) -> Self {
        let (left, right) = (one.group, other.group)
        let weight = left.weight - right.weight - (left.first <= right.first ? 1 : 0)
        let scale = min(1000, max(16 - weight * 4, one.scale, other.scale, 0))
        return one.divided(by: other, scale: scale)
    }

    package func divided(by other: Self, scale: Int, truncates: Bool = false) -> Self {
        let shift = scale + other.scale - self.scale
        let top = self.digits.multiplied(byPowerOfTen: max(0, shift))
        let bottom = other.digits.multiplied(byPowerOfTen: max(0, -shift))
        var (quotient, rest) = top.divided(by: bottom)
        if !truncates, !(rest + rest < bottom) { quotient = quotient + Digits(1) }
        return Self(quotient, scale: scale, isNegative: self.isNegative != other.isNegative)
    }

    /// With the sign of the dividend. The divisor is not zero.
    package static func % (one: Self, other: Self) -> Self {
        let scale = max(one.scale, other.scale)
        let rest = one.digits(scale: scale).divided(by: other.digits(scale: scale)).rest
        return Self(rest, scale: scale, isNegative: one.isNegative)
    }

    /// Times a power of ten that leaves no digit's place unwritten: the scale has to stay 0 or more.
    func shifted(by places: Int) -> Self {
        Self(self.digits, scale: self.scale - places, isNegative: self.isNegative)
    }

    /// To so many places after the point, halves away from zero; a negative number of places is before it.
    package func rounded(to places: Int, truncates: Bool = false) -> Self {
        guard places < self.scale else {
            return Self(self.digits(scale: places), scale: places, isNegative: self.isNegative)
        }
        let unit = Digits(1).multiplied(byPowerOfTen: self.scale - max(places, -200_000))
        var (whole, rest) = self.digits.divided(by: unit)
        if !truncates, !(rest + rest < unit) { whole = whole + Digits(1) }
        return Self(
            places < 0 ? whole.multiplied(byPowerOfTen: -places) : whole, scale: max(0, places),
            isNegative: self.isNegative)
    }

    /// The next whole number below it, or above.
    package func whole(isAbove: Bool) -> Self {
        let whole = self.rounded(to: 0, truncates: true)
        guard !(self - whole).isZero, self.isNegative != isAbove else { return whole }
        return isAbove ? whole + LongDecimal.one : whole - LongDecimal.one
    }

    package static func < (one: Self, other: Self) -> Bool { (one - other).isNegative }

    /// To so many digits that count, without noughts at the end.
    package func rounded(toDigits count: Int) -> Self {
        let places = self.scale - (self.digits.text.utf8.count - count)
        guard places < self.scale else { return self }
        var text = self.rounded(to: places).text
        while text.contains("."), text.hasSuffix("0") || text.hasSuffix(".") { text.removeLast() }
        return LongDecimal(text) ?? self
    }

    /// Of what is not negative.
    package var squareRoot: Self {
        let weight = (self.group.weight + 1) * 4 / 2 - 1
        return self.squareRoot(scale: min(1000, max(16 - weight, self.scale, 0)))
    }

    private func squareRoot(scale: Int) -> Self {
        // One digit more, which tells whether to round up.
        let root = self.digits.multiplied(byPowerOfTen: 2 * scale + 2 - self.scale).squareRoot
        return Self(root, scale: scale + 1, isNegative: false).rounded(to: scale)
    }

    /// How far numbers are from their average: the variance, or its root.
    /// - Parameters:
    ///   - sums: of the numbers and of their squares.
    ///   - isSample: they are a part of all that there are.
    package static func deviation(
        _ sums: (Self, Self), count: Int64, isSample: Bool, isRoot: Bool
    ) -> Self {
        let total = LongDecimal(count)
        let squares = total * sums.1 - sums.0 * sums.0
        guard !squares.isNegative, !squares.isZero else { return .zero }
        let variance = squares / (total * (isSample ? total - .one : total))
        return isRoot ? variance.squareRoot(scale: variance.scale) : variance
    }

    /// Nil: there would be more digits than PostgreSQL has, or it would take long.
    package func power(_ exponent: Int) -> Self? {
        let scale = min(1000, max(16, self.scale))
        guard exponent != 0 else { return LongDecimal.one.rounded(to: scale) }
        guard exponent.magnitude <= 20_000, self.digits.text.utf8.count * abs(exponent) <= 20_000 else { return nil }
        var (result, factor, rest) = (LongDecimal.one, self, abs(exponent))
        while rest > 0 {
            if rest & 1 == 1 { result = result * factor }
            rest >>= 1
            if rest > 0 { factor = factor * factor }
        }
        return exponent > 0 ? result.rounded(to: scale) : LongDecimal.one.divided(by: result, scale: scale)
    }
}
