import Database
import PostgresLanguage
import SQLText

/// Texts.
extension Functions {
    func addText(_ connection: SQLiteConnection) throws {
        try self.strict(connection, "lower", 1) { .text(Self.text($0[0]).lowercased()) }
        try self.strict(connection, "upper", 1) { .text(Self.text($0[0]).uppercased()) }
        try connection.define("concat") { .text(try Self.joined($0.map(Self.text), by: "")) }
        try connection.define("concat_ws", atLeast: 1) { arguments in
            arguments[0] == .null
                ? .null
                : .text(
                    try Self.joined(
                        arguments.dropFirst().filter { $0 != .null }.map(Self.text), by: Self.text(arguments[0])))
        }
        try self.strict(connection, "left", 2) { arguments in
            let (text, count) = (Self.text(arguments[0]).unicodeScalars, Self.integer(arguments[1]))
            return .text(String(scalars: count >= 0 ? text.prefix(count) : text.dropLast(-count)))
        }
        try self.strict(connection, "right", 2) { arguments in
            let (text, count) = (Self.text(arguments[0]).unicodeScalars, Self.integer(arguments[1]))
            return .text(String(scalars: count >= 0 ? text.suffix(count) : text.dropFirst(-count)))
        }
        try self.strict(connection, "repeat", 2) { arguments in
            let (text, count) = (Self.text(arguments[0]), max(0, Self.integer(arguments[1])))
            try Self.checkLength(count)
            try Self.checkLength(text.utf8.count * count)
            return .text(String(repeating: text, count: count))
        }
        try self.strict(connection, "reverse", 1) { .text(String(scalars: Self.text($0[0]).unicodeScalars.reversed())) }
        try self.strict(connection, "initcap", 1) { arguments in
            var isFirst = true
            return .text(
                Self.text(arguments[0]).unicodeScalars.lazy.map { Character($0) }.reduce(into: "") { out, character in
                    out += isFirst ? character.uppercased() : character.lowercased()
                    isFirst = !character.isLetter && !character.isNumber
                })
        }
        for (name, isLeft) in [("lpad", true), ("rpad", false)] {
            try self.strict(connection, name, nil, atLeast: 2) { arguments in
                let (text, length) = (Self.text(arguments[0]), max(0, Self.integer(arguments[1])))
                guard length <= 64 << 20 else { throw FunctionError("54000", "requested length too large") }
                let fill = arguments.count > 2 ? Self.text(arguments[2]) : " "
                let (missing, width) = (length - text.unicodeScalars.count, fill.unicodeScalars.count)
                guard missing > 0, width > 0 else { return .text(String(scalars: text.unicodeScalars.prefix(length))) }
                try Self.checkLength(fill.utf8.count * (missing / width))
                let padding =
                    String(repeating: fill, count: missing / width)
                    + String(scalars: fill.unicodeScalars.prefix(missing % width))
                return .text(isLeft ? padding + text : text + padding)
            }
        }
        try self.strict(connection, "split_part", 3) { arguments in
            let (text, separator, index) = (
                Self.text(arguments[0]), Self.text(arguments[1]), Self.integer(arguments[2])
            )
            guard index != 0 else { throw FunctionError("22023", "field position must not be zero") }
            let parts = text.splitExactly(at: separator)
            let place = index > 0 ? index - 1 : parts.count + index
            return .text(parts.indices.contains(place) ? parts[place] : "")
        }
        try self.strict(connection, "chr", 1) { arguments in
            let code = Self.integer(arguments[0])
            guard code != 0 else { throw FunctionError("54000", "null character not permitted") }
            guard code > 0, let scalar = UInt32(exactly: code).flatMap(Unicode.Scalar.init) else {
                throw FunctionError("54000", "requested character not valid for encoding: \(code)")
            }
            return .text(String(Character(scalar)))
        }
        try self.strict(connection, "ascii", 1) { .integer(Int64(Self.text($0[0]).unicodeScalars.first?.value ?? 0)) }
        try self.strict(connection, "quote_ident", 1) { .text(identifier(Self.text($0[0]))) }
        try self.strict(connection, "quote_literal", 1) { .text(Self.constant(Self.text($0[0]))) }
        try self.strict(connection, "translate", 3) { arguments in
            let to = Array(Self.text(arguments[2]).unicodeScalars)
            // The first of equal ones counts.
            let places = Dictionary(
                Self.text(arguments[1]).unicodeScalars.enumerated().map { ($1, $0) },
                uniquingKeysWith: { first, _ in first })
            return .text(
                try Self.text(arguments[0]).unicodeScalars.reduce(into: "") { out, scalar in
                    try Self.checkLength(out.utf8.count)
                    guard let place = places[scalar] else { return out.unicodeScalars.append(scalar) }
                    if place < to.count { out.unicodeScalars.append(to[place]) }
                })
        }
        // Characters, or bytes, from a place on, which may lie before the first.
        try self.strict(connection, "pg_substr", nil, atLeast: 2) { arguments in
            let start = Self.integer(arguments[1])
            var end = Int.max
            if arguments.count > 2 {
                let length = Self.integer(arguments[2])
                guard length >= 0 else { throw FunctionError("22011", "negative substring length not allowed") }
                let sum = start.addingReportingOverflow(length)
                if !sum.overflow { end = sum.partialValue }
            }
            let first = max(1, start)
            let count = max(0, end - first)
            if case .blob(let bytes) = arguments[0] { return .blob(Array(bytes.dropFirst(first - 1).prefix(count))) }
            return .text(String(scalars: Self.text(arguments[0]).unicodeScalars.dropFirst(first - 1).prefix(count)))
        }
        try connection.define("pg_format", atLeast: 1) { arguments in
            guard arguments[0] != .null else { return .null }
            return .text(try Self.format(Self.text(arguments[0]), Array(arguments.dropFirst())))
        }
    }

    /// For a result that may be as long as the product of its arguments, before it is made: SQLite would refuse it afterwards.
    static func checkLength(_ bytes: Int) throws {
        guard bytes <= 64 << 20 else { throw FunctionError("54000", "the result is too long") }
    }

    static func joined(_ texts: [String], by separator: String) throws -> String {
        try self.checkLength(texts.reduce(0) { $0 + $1.utf8.count + separator.utf8.count } - separator.utf8.count)
        return texts.joined(separator: separator)
    }

    /// A constant as PostgreSQL reads it whatever it is told of backslashes.
    private static func constant(_ text: String) -> String {
        text.containsExactly("\\")
            ? "E" + literal(text.replacingExactly("\\", with: "\\\\")) : literal(text)
    }

    /// `format`: %s as it is, %I as a name, %L as a constant; `%2$s` the second argument, `%-10s` ten characters wide.
    private static func format(_ pattern: String, _ arguments: [SQLValue]) throws -> String {
        var (out, rest, next) = ("", pattern.unicodeScalars[...], 0)
        func argument() throws -> SQLValue {
            guard arguments.indices.contains(next) else {
                throw FunctionError("22023", "too few arguments for format()")
            }
            next += 1
            return arguments[next - 1]
        }
        /// `2$`, which stands before what it is for.
        func place() throws {
            let digits = String(scalars: rest.prefix { ("0"..."9").contains($0) })
            guard let place = Int(digits), rest.dropFirst(digits.count).first == "$" else { return }
            guard place > 0 else {
                throw FunctionError("22023", "format specifies argument 0, but arguments are numbered from 1")
            }
            next = place - 1
            rest = rest.dropFirst(digits.count + 1)
        }
        while let character = rest.popFirst() {
            guard character == "%" else {
                out.unicodeScalars.append(character)
                continue
            }
            if rest.first == "%" {
                out.append("%")
                rest.removeFirst()
                continue
            }
            try place()
            var isLeft = false
            while rest.first == "-" { (isLeft, rest) = (true, rest.dropFirst()) }
            var width = 0
            if rest.first == "*" {
                rest.removeFirst()
                try place()
                width = Int(self.text(try argument())) ?? 0
                isLeft = isLeft || width < 0
                width = Int(clamping: width.magnitude)
            } else {
                let digits = String(scalars: rest.prefix { ("0"..."9").contains($0) })
                width = Int(digits) ?? 0
                rest = rest.dropFirst(digits.count)
            }
            guard width <= 64 << 20 else { throw FunctionError("22003", "number is out of range") }
            guard let kind = rest.popFirst() else {
                throw FunctionError("22023", "unterminated format() type specifier")
            }
            guard "sIL".unicodeScalars.contains(kind) else {
                throw FunctionError("22023", "unrecognized format() type specifier \"\(kind)\"")
            }
            let value = try argument()
            let text: String
            switch kind {
            case "s": text = value == .null ? "" : self.text(value)
            case "I":
                guard value != .null else {
                    throw FunctionError("22004", "null values cannot be formatted as an SQL identifier")
                }
                text = identifier(self.text(value))
            default: text = value == .null ? "NULL" : self.constant(self.text(value))
            }
            let blanks = String(repeating: " ", count: max(0, width - text.unicodeScalars.count))
            out += isLeft ? text + blanks : blanks + text
            try self.checkLength(out.utf8.count)
        }
        return out
    }
}
