/// Values as PostgreSQL writes them.
extension Constant {
    /// The text form; nil for NULL.
    /// - Parameter zone: whose clocks show a moment.
    package func text(as type: PostgresType, in zone: Zone = .utc) -> String? {
        switch self {
        case .null: return nil
        case .integer(let number):
            guard !type.isArray else { return "\(number)" }
            switch type.kind {
            case .bool: return number == 0 ? "f" : "t"
            case .numeric: return self.scaled("\(number)", type)
            case .float4, .float8: return Self.text(of: Double(number), isShort: type.kind == .float4)
            default: return "\(number)"
            }
        case .real(let number):
            guard type.kind == .numeric, number.isFinite else {
                return Self.text(of: number, isShort: type.kind == .float4)
            }
            let text = Self.text(of: number)
            return self.scaled(DecimalText.plain(text) ?? text, type)
        case .text(let text):
            switch type.kind {
            case .bpchar:
                guard let length = type.length else { return text }
                guard type.isArray else { return Self.padded(text, length) }
                guard let items = try? ArrayText.decode(text) else { return text }
                return ArrayText.encode(items.map { $0.map { Self.padded($0, length) } })
            case .timestamptz:
                guard type.isArray else {
                    guard text.utf8.last != 121 else { return text }  // infinity
                    guard !zone.isUTC, let moment = Moment(text) else { return text + "+00" }
                    return zone.text(of: moment)
                }
                guard let items = try? ArrayText.decode(text) else { return text }
                return ArrayText.encode(items.map { $0.map { Moment($0, in: .utc).map(zone.text) ?? $0 } })
            default: return text
            }
        case .blob(let bytes): return "\\x" + Self.hexadecimal(bytes)
        }
    }

    /// `char(n)` is kept without the blanks at its end, as they do not count when it is compared.
    private static func padded(_ text: String, _ length: Int) -> String {
        text + String(repeating: " ", count: max(0, length - text.unicodeScalars.count))
    }

    /// `numeric(10,2)` shows two digits after the point, always.
    private func scaled(_ text: String, _ type: PostgresType) -> String {
        guard let scale = type.scale, scale > 0 else { return text }
        return self.decimal?.text(places: scale) ?? text
    }

    /// As PostgreSQL writes a floating-point number: the shortest text that gives it back.
    /// - Parameter isShort: of single precision.
    package static func text(of value: Double, isShort: Bool = false) -> String {
        if value.isInfinite { return value < 0 ? "-Infinity" : "Infinity" }
        if value.isNaN { return "NaN" }
        let text = isShort ? "\(Float(value))" : "\(value)"
        let most = isShort ? 1e6 : 1e15
        let size = abs(value)
        if size < most, size >= 1e-4 || size == 0 { return text.hasSuffix(".0") ? String(text.dropLast(2)) : text }
        // One digit, the others behind the point, the exponent with two digits at least.
        let parts = text.split(separator: "e")
        let mantissa = parts[0].drop { $0 == "-" }
        let whole = mantissa.prefix { $0 != "." }
        var digits = mantissa.filter { $0 != "." }
        var exponent = (parts.count > 1 ? Int(parts[1]) ?? 0 : 0) + whole.count - 1
        while digits.hasPrefix("0"), digits.count > 1 {
            digits = String(digits.dropFirst())
            exponent = exponent - 1
        }
        while digits.hasSuffix("0"), digits.count > 1 { digits.removeLast() }
        let power = "\(abs(exponent))"
        return (value < 0 ? "-" : "") + digits.prefix(1) + (digits.count > 1 ? "." + digits.dropFirst() : "")
            + (exponent < 0 ? "e-" : "e+") + (power.count < 2 ? "0" : "") + power
    }
}
