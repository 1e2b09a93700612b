/// A `numeric` that SQLite keeps as a number of its own, a whole one or a double: of up to 15 digits, which survive the way through
/// a double. Longer ones are `LongDecimal`s.
package struct DecimalNumber: Equatable, Sendable {
    /// The value times 10 to the power of `scale`.
    package private(set) var digits: Int128
    package private(set) var scale: Int

    package static let maxDigits = 15
    private static let limit: Int128 = 1_000_000_000_000_000
    /// Beyond it a product of two would not fit.
    static let maxScale = 18
    private static let powers: [Int128] = (0...37).map { (0..<$0).reduce(1) { power, _ in power * 10 } }

    private init(digits: Int128, scale: Int) {
        self.digits = digits
        self.scale = scale
    }

    static let tooLong = LanguageError(
        "22003", "numeric with more than \(maxDigits) digits is not supported",
        hint: "ALTER TABLE ... ALTER COLUMN ... TYPE numeric gives the column as many as PostgreSQL has.")

    /// - Parameter text: digits with a sign and a point. Nil: there are too many.
    init?(_ text: String) {
        let scale = text.firstIndex(of: ".").map { text[$0...].count - 1 } ?? 0
        guard scale <= 37, let digits = Int128(text.filter { $0 != "." }), digits.magnitude < Self.powers[37].magnitude
        else { return nil }
        self.init(digits: digits, scale: scale)
    }

    /// Whether it is the same after it was stored.
    var isKept: Bool { self.fitting != nil }

    package init(_ value: Int64) { self.init(digits: Int128(value), scale: 0) }

    /// The decimal of up to 15 digits that the double was made from; the nearest one where there is none. Nil for what is
    /// not finite, or has more than 18 places before or after the point.
    package init?(_ value: Double) {
        guard value.isFinite, abs(value) < 1e18 else { return nil }
        // A quotient of two exact numbers is the double next to it: equal, it is the decimal.
        var unit = 1.0
        for scale in 0...8 {
            let digits = (value * unit).rounded()
            guard abs(digits) < 1e15 else { break }
            if digits / unit == value {
                self.init(digits: Int128(digits), scale: scale)
                return
            }
            unit *= 10
        }
        guard value != 0 else { return nil }
        // So many places that 15 digits are left.
        var scale = 0
        var size = abs(value)
        while size >= 1e15 { (size, scale) = (size / 10, scale - 1) }
        while size < 1e14, scale < Self.maxScale { (size, scale) = (size * 10, scale + 1) }
        let digits = Int128((value * Self.double(10, scale)).rounded())
        self.init(digits: scale < 0 ? digits * Self.powers[-scale] : digits, scale: max(0, scale))
    }

    private static func double(_ base: Double, _ exponent: Int) -> Double {
        let power = (0..<abs(exponent)).reduce(1.0) { power, _ in power * base }
        return exponent < 0 ? 1 / power : power
    }

    /// To so many places after the point, halves away from zero; a negative number of places is before it.
    package func rounded(to places: Int, truncates: Bool = false) -> Self {
        guard places < self.scale else { return self }
        let cut = self.scale - max(places, -20)
        guard cut < 38 else { return Self(digits: 0, scale: 0) }
        let unit = Self.powers[cut]
        let half = truncates ? 0 : self.digits < 0 ? -unit / 2 : unit / 2
        let digits = (self.digits + half) / unit
        return places >= 0
            ? Self(digits: digits, scale: places) : Self(digits: digits * Self.powers[-max(places, -20)], scale: 0)
    }

    /// Whether no more stand before the point, zeros in front not counted.
    func hasWholeDigits(atMost count: Int) -> Bool {
        let whole = self.digits.magnitude / Self.powers[self.scale].magnitude
        return whole < Self.powers[min(max(0, count), 37)].magnitude
    }

    /// Without zeros at its end.
    private var short: Self {
        var result = self
        while result.scale > 0, result.digits % 10 == 0 {
            result.digits /= 10
            result.scale -= 1
        }
        return result
    }

    /// What can be kept as it is: whole numbers of 64 bits, and 15 digits.
    private var fitting: Self? {
        let result = self.short
        return result.scale == 0
            ? Int64(exactly: result.digits).map { Self($0) } : result.digits.magnitude < Self.limit ? result : nil
    }

    // MARK: Forms

    /// The double next to it.
    package var value: Double { Double(self.digits) / Double(Self.powers[self.scale]) }

    package var constant: Constant {
        let result = self.short
        if result.scale == 0, let whole = Int64(exactly: result.digits) { return .integer(whole) }
        return .real(result.value)
    }

    /// With so many places after the point.
    package func text(places: Int) -> String {
        let places = min(max(0, places), 18)
        let rounded = self.rounded(to: places)
        let digits = rounded.digits.magnitude * Self.powers[places - rounded.scale].magnitude
        let unit = Self.powers[places].magnitude
        guard places > 0 else { return "\(rounded.digits)" }
        let fraction = "\(digits % unit)"
        return (rounded.digits < 0 ? "-" : "") + "\(digits / unit)."
            + String(repeating: "0", count: places - fraction.count) + fraction
    }
}

extension Constant {
    /// Nil for what is no number, or none that `numeric` has.
    package var decimal: DecimalNumber? {
        switch self {
        case .integer(let value): DecimalNumber(value)
        case .real(let value): DecimalNumber(value)
        case .null, .text, .blob: nil
        }
    }
}
