import SQLText

/// A value as SQLite keeps it, and how PostgreSQL's values come into that form. One rule for constants in a text, for
/// parameters and for casts while a statement runs.
package enum Constant: Equatable, Sendable {
    case null
    case integer(Int64)
    case real(Double)
    case text(String)
    case blob([UInt8])

    /// Reads a value's text form.
    /// - Parameter zone: whose clocks show a moment that names no time zone.
    package init(_ text: String, as type: PostgresType, in zone: Zone = .utc) throws(LanguageError) {
        guard !type.isArray else {
            let element = PostgresType(type.kind, length: type.length, scale: type.scale)
            self = .text(try ArrayText.normalized(text, of: element, in: zone))
            return
        }
        func wrong(_ code: String = "22P02") -> LanguageError {
            LanguageError(code, "invalid input syntax for type \(type.description): \"\(text)\"")
        }
        switch type.kind {
        case .bool:
            guard let value = Self.bool(Self.trimmed(text)) else { throw wrong() }
            self = .integer(value ? 1 : 0)
        case .int2, .int4, .int8, .oid, .xid:
            let digits = Self.trimmed(text)
            guard let value = Int64(digits) else {
                guard !digits.isEmpty, digits.drop(while: { $0 == "-" }).allSatisfy(\.isNumber) else { throw wrong() }
                throw LanguageError("22003", "value \"\(text)\" is out of range for type \(type.description)")
            }
            self = .integer(try Self.fitting(value, type))
        case .float4, .float8:
            let digits = Self.trimmed(text)
            guard let value = Double(digits) else { throw wrong() }
            self = value.isNaN ? .text("NaN") : .real(try Self.binary(value, type, from: digits))
        case .numeric:
            guard let value = try Self.numeric(Self.trimmed(text), type) else { throw wrong() }
            self = value
        case .date, .timestamp, .timestamptz:
            guard let moment = Moment(text, in: type.kind == .timestamptz ? zone : nil) else {
                guard let endless = Moment.endless(text) else {
                    if let form = LooseMoment.unsupportedForm(of: text) { throw LanguageError.unsupported(form) }
                    // Three numbers that are no date.
                    let numbers = text.split { "-/ ".contains($0) }.prefix(3).filter { Int($0) != nil }
                    guard numbers.count == 3 else { throw wrong("22007") }
                    throw LanguageError("22008", "date/time field value out of range: \"\(text)\"")
                }
                self = .text(endless)
                return
            }
            self = .text(
                type.kind == .date ? moment.date : (type.length.map { moment.rounded(to: $0) } ?? moment).timestamp)
        case .timetz:
            guard let (time, offset) = Moment.zonedTime(text) else { throw wrong("22007") }
            let east: Int64
            switch (offset, zone) {
            case (let offset?, _): east = offset / 1_000_000
            case (nil, .fixed(let offset)): east = offset
            // It depends on today's date.
            default: throw LanguageError.unsupported("a time with time zone that does not tell its offset")
            }
            let moment = Moment(microseconds: time)
            self = .text(
                Moment.time((type.length.map { moment.rounded(to: $0) } ?? moment).microseconds)
                    + Zone.text(ofOffset: east))
        case .time:
            // With PM, or behind a date.
            let loose = { Moment("2000-01-01 " + text) ?? Moment(text) }
            guard
                let time = Moment.time(text)
                    ?? loose().map({ $0.microseconds - Moment.floor($0.microseconds, Moment.day) * Moment.day })
            else { throw wrong("22007") }
            let moment = Moment(microseconds: time)
            self = .text(Moment.time((type.length.map { moment.rounded(to: $0) } ?? moment).microseconds))
        case .interval:
            guard var interval = Interval(text) else { throw wrong("22007") }
            if let digits = type.length {
                interval.microseconds = Moment(microseconds: interval.microseconds).rounded(to: digits).microseconds
            }
            self = .text(interval.description)
        case .uuid:
            guard let digits = Self.digits(ofUUID: Array(text.utf8)) else { throw wrong() }
            self = .text(Self.uuid(digits))
        case .bytea:
            let bytes =
                text.startsExactly(with: "\\x")
                ? Self.bytes(hexadecimalParts: text.utf8.dropFirst(2))
                : Self.bytes(escaped: text)
            guard let bytes else { throw wrong() }
            self = .blob(bytes)
        case .bpchar: self = .text(Self.unpadded(text))
        case .varchar:
            // Blanks beyond the length go; anything else there is refused where it is stored.
            guard let length = type.length, text.utf8.count > length,
                text.unicodeScalars.dropFirst(length).allSatisfy({ $0 == " " })
            else {
                self = .text(text)
                return
            }
            self = .text(String(scalars: text.unicodeScalars.prefix(length)))
        case .json:
            _ = try JSONDocument(text, isBinary: false)
            self = .text(text)
        case .jsonb: self = .text(try JSONDocument(text).description)
        case .name:
            var text = String(scalars: text.unicodeScalars.prefix(63))
            while text.utf8.count > 63 { text.unicodeScalars.removeLast() }
            self = .text(text)
        case .char:
            // One byte, which may be told in octal digits.
            let byte = text.hasPrefix("\\") ? Self.bytes(escaped: text)?.first : nil
            self = .text(
                byte.map { $0 == 0 ? "" : String(Character(Unicode.Scalar($0))) }
                    ?? String(scalars: text.unicodeScalars.prefix(1)))
        case .text, .record, .void, .int2vector, .oidvector, .regclass, .regtype, .regproc, .regnamespace:
            self = .text(text)
        }
    }

    /// `value::type` while a statement runs.
    package func cast(to type: PostgresType, in zone: Zone = .utc) throws(LanguageError) -> Constant {
        switch self {
        case .null: return .null
        case .text(let text):
            guard type.kind == .varchar || type.kind == .bpchar, let length = type.length else {
                return try Constant(text, as: type, in: zone)
            }
            if type.isArray { return .text(try ArrayText.fitted(text, to: type, cuts: true)) }
            let part = String(scalars: text.unicodeScalars.prefix(length))
            return .text(type.kind == .bpchar ? Self.unpadded(part) : part)
        case .blob: return self
        case .integer(let value):
            if type.isText { return try Constant.text("\(value)").cast(to: type) }
            switch type.kind {
            case .int2, .int4, .int8, .oid: return .integer(try Self.fitting(value, type))
            case .bool: return .integer(value == 0 ? 0 : 1)
            case .float8: return .real(Double(value))
            case .float4: return .real(Double(Float(value)))
            default: return try Self.rounded(self, type)
            }
        case .real(let value):
            if type.isText { return try Constant.text(Self.text(of: value)).cast(to: type) }
            switch type.kind {
            case .float8: return self
            case .float4: return .real(try Self.binary(value, type, from: "\(value)"))
            case .int2, .int4, .int8, .oid:
                guard let whole = Int64(exactly: value.rounded(.toNearestOrEven)) else {
                    throw LanguageError("22003", "\(type.description) out of range")
                }
                return .integer(try Self.fitting(whole, type))
            default: return try Self.rounded(self, type)
            }
        }
    }

    static func fitting(_ value: Int64, _ type: PostgresType) throws(LanguageError) -> Int64 {
        let fits =
            switch type.kind {
            case .int2: Int16(exactly: value) != nil
            case .int4: Int32(exactly: value) != nil
            default: true
            }
        guard fits else { throw LanguageError("22003", "\(type.description) out of range") }
        return value
    }

    /// A floating-point number of the type's size. `digits`: what it was read from.
    private static func binary(
        _ value: Double, _ type: PostgresType, from digits: String
    ) throws(LanguageError) -> Double {
        let result = type.kind == .float4 ? Double(Float(value)) : value
        let isZero = !digits.prefix { $0 != "e" && $0 != "E" }.contains { ("1"..."9").contains($0) }
        // Neither "Infinity" nor a nought, but too large or too small for the type.
        guard result.isFinite || !digits.contains(where: \.isNumber), result != 0 || isZero else {
            throw LanguageError("22003", "\"\(digits)\" is out of range for type \(type.description)")
        }
        return result
    }

    /// Nil for what is no number. One with more digits than are kept is refused, not rounded in silence.
    private static func numeric(_ digits: String, _ type: PostgresType) throws(LanguageError) -> Constant? {
        guard type.isShort else { return try self.long(digits, type) }
        if let whole = Int64(digits) { return try self.rounded(.integer(whole), type) }
        switch digits.lowercased() {
        case "nan": return .text("NaN")
        case "inf", "infinity", "+inf", "+infinity": return try self.rounded(.real(.infinity), type)
        case "-inf", "-infinity": return try self.rounded(.real(-.infinity), type)
        default: break
        }
        guard let plain = DecimalText.plain(digits) else {
            guard Double(digits) != nil else { return nil }
            throw LanguageError("22003", "value overflows numeric format")
        }
        guard let number = DecimalNumber(plain) else { throw DecimalNumber.tooLong }
        let result = type.length == nil ? number : number.rounded(to: type.scale ?? 0)
        guard type.length.map({ result.hasWholeDigits(atMost: $0 - (type.scale ?? 0)) }) ?? true else {
            throw LanguageError("22003", "numeric field overflow")
        }
        guard result.isKept else { throw DecimalNumber.tooLong }
        return result.constant
    }

    /// With all its digits, as a text.
    private static func long(_ digits: String, _ type: PostgresType) throws(LanguageError) -> Constant? {
        guard let value = LongDecimal(digits) else {
            let name: String
            switch digits.lowercased() {
            case "nan": return .text("NaN")
            case "inf", "infinity", "+inf", "+infinity": name = "Infinity"
            case "-inf", "-infinity": name = "-Infinity"
            default:
                guard Double(digits) != nil else { return nil }
                throw LanguageError("22003", "value overflows numeric format")
            }
            guard type.length == nil else { throw LanguageError("22003", "numeric field overflow") }
            return .text(name)
        }
        guard let precision = type.length else { return .text(value.text) }
        let scale = type.scale ?? 0
        let result = value.rounded(to: scale)
        guard result.hasWholeDigits(atMost: precision - scale) else {
            throw LanguageError("22003", "numeric field overflow")
        }
        return .text(result.text)
    }

    /// To the scale of `numeric(p, s)`.
    private static func rounded(_ value: Constant, _ type: PostgresType) throws(LanguageError) -> Constant {
        if type.isLong {
            switch value {
            case .integer(let number): return try self.long("\(number)", type) ?? value
            case .real(let number): return try self.long(self.text(of: number), type) ?? value
            default: return value
            }
        }
        guard type.kind == .numeric, let precision = type.length else { return value }
        guard let number = value.decimal else {
            guard case .real(let number) = value, !number.isNaN else { return value }
            throw LanguageError("22003", "numeric field overflow")
        }
        let result = number.rounded(to: type.scale ?? 0)
        guard result.hasWholeDigits(atMost: precision - (type.scale ?? 0)) else {
            throw LanguageError("22003", "numeric field overflow")
        }
        return result.constant
    }

    /// The words may be cut short, as far as they tell themselves apart.
    package static func bool(_ text: String) -> Bool? {
        let word = text.lowercased()
        switch word {
        case "1", "on": return true
        case "0", "of", "off": return false
        case "", "o": return nil
        default:
            if "true".hasPrefix(word) || "yes".hasPrefix(word) { return true }
            return "false".hasPrefix(word) || "no".hasPrefix(word) ? false : nil
        }
    }

    /// Without the blanks at its end, which do not count in `char(n)`.
    private static func unpadded(_ text: String) -> String {
        guard text.utf8.last == 32 else { return text }
        return String(
            decoding: text.utf8.prefix(
                text.utf8.lastIndex { $0 != 32 }.map {
                    text.utf8.distance(from: text.utf8.startIndex, to: $0) + 1
                } ?? 0), as: UTF8.self)
    }

    private static func trimmed(_ text: String) -> String {
        func isBlank(_ byte: UInt8) -> Bool { byte == 32 || (9...13).contains(byte) }
        guard text.utf8.first.map(isBlank) ?? false || text.utf8.last.map(isBlank) ?? false else { return text }
        var part = text.utf8.drop(while: isBlank)
        while part.last.map(isBlank) ?? false { part = part.dropLast() }
        return String(decoding: part, as: UTF8.self)
    }

    /// In braces or not, with a dash behind any four digits.
    private static func digits(ofUUID text: [UInt8]) -> String? {
        let hasBraces = text.first == UInt8(ascii: "{")
        guard !hasBraces || text.last == UInt8(ascii: "}") && text.count > 1 else { return nil }
        var digits: [UInt8] = []
        var isAfterDash = false
        for byte in hasBraces ? text.dropFirst().dropLast() : text[...] {
            if byte == UInt8(ascii: "-") {
                guard !isAfterDash, digits.count % 4 == 0, (1..<32).contains(digits.count) else { return nil }
                isAfterDash = true
                continue
            }
            guard Character(Unicode.Scalar(byte)).isHexDigit else { return nil }
            digits.append(byte)
            isAfterDash = false
        }
        return digits.count == 32 ? String(decoding: digits, as: UTF8.self).lowercased() : nil
    }

    static func uuid(_ digits: String) -> String {
        var out = ""
        for (index, digit) in digits.enumerated() {
            if [8, 12, 16, 20].contains(index) { out.append("-") }
            out.append(digit)
        }
        return out
    }

    /// `a\\001`: a backslash begins three octal digits, or another one.
    package static func bytes(escaped text: String) -> [UInt8]? {
        var bytes: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == 92 else {
                bytes.append(byte)
                continue
            }
            if rest.first == 92 {
                bytes.append(92)
                rest.removeFirst()
                continue
            }
            guard rest.count >= 3, let value = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8),
                rest.prefix(3).allSatisfy({ (48...55).contains($0) })
            else { return nil }
            bytes.append(value)
            rest = rest.dropFirst(3)
        }
        return bytes
    }

    /// Blanks may stand between any two bytes.
    private static func bytes(hexadecimalParts text: some Collection<UInt8>) -> [UInt8]? {
        var bytes: [UInt8] = []
        for part in text.split(whereSeparator: { $0 == 32 || (9...13).contains($0) }) {
            guard let found = self.bytes(hexadecimal: part) else { return nil }
            bytes += found
        }
        return bytes
    }

    package static func bytes(hexadecimal digits: some Collection<UInt8>) -> [UInt8]? {
        guard digits.count % 2 == 0 else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(digits.count / 2)
        var high: UInt8?
        for digit in digits {
            let value: UInt8
            switch digit {
            case 48...57: value = digit - 48
            case 65...70: value = digit - 55
            case 97...102: value = digit - 87
            default: return nil
            }
            if let first = high {
                bytes.append(first << 4 | value)
                high = nil
            } else {
                high = value
            }
        }
        return bytes
    }

    package static func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
        let digits = Array("0123456789abcdef".utf8)
        var out: [UInt8] = []
        for byte in bytes {
            out.append(digits[Int(byte >> 4)])
            out.append(digits[Int(byte & 15)])
        }
        return String(decoding: out, as: UTF8.self)
    }

    /// In SQLite's SQL.
    var sql: String {
        switch self {
        case .null: "NULL"
        case .integer(let value): "\(value)"
        case .real(let value): value.isInfinite ? (value < 0 ? "-9e999" : "9e999") : "\(value)"
        case .text(let text): literal(text)
        case .blob(let bytes): "X'\(Self.hexadecimal(bytes))'"
        }
    }
}
