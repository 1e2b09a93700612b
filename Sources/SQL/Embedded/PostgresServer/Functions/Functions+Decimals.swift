import Database
import Glibc
import PostgresLanguage

/// Arithmetic of `numeric`, to the last digit: results are texts, which the next function reads, or the client. `pg_kept` makes
/// of one what columns keep that are numbers to SQLite.
extension Functions {
    fileprivate enum Number {
        case finite(LongDecimal)
        /// NaN, or infinite.
        case special(Double)

        /// For calculations with NaN and infinities. A finite number stays finite, and only zero becomes zero.
        var double: Double {
            switch self {
            case .finite(let value):
                guard !value.isZero else { return 0 }
                let size = min(max(abs(Double(value.text) ?? 0), .leastNormalMagnitude), .greatestFiniteMagnitude)
                return value.isNegative ? -size : size
            case .special(let value): return value
            }
        }
    }

    /// - Parameter scale: at least so many places after the point are shown, as the column's type has it.
    private static func number(_ value: SQLValue, scale: Int = 0) throws -> Number {
        let scale = min(scale, 1000)
        let number: LongDecimal?
        switch value {
        case .integer(let value): number = LongDecimal(value)
        case .real(let value):
            guard value.isFinite else { return .special(value) }
            number = LongDecimal(value)
        default:
            let text = self.text(value)
            if let first = text.utf8.last, !(48...57).contains(first), let special = Double(text), !special.isFinite {
                return .special(special)
            }
            number = LongDecimal(text.contains(" ") ? text.filter { $0 != " " } : text)
        }
        guard let number else {
            throw FunctionError("22P02", "invalid input syntax for type numeric: \"\(self.text(value))\"")
        }
        return .finite(number.scale < scale ? number.rounded(to: scale) : number)
    }

    private static func result(_ number: Number) -> SQLValue {
        switch number {
        case .finite(let value): .text(value.text)
        case .special(let value): .text(Constant.text(of: value))
        }
    }

    func addDecimals(_ connection: SQLiteConnection) throws {
        // With the places that each side shows.
        try self.strict(connection, "pg_decimal", 5) { arguments in
            Self.result(
                try Self.compute(
                    Self.text(arguments[0]), try Self.number(arguments[1], scale: Self.integer(arguments[3])),
                    try Self.number(arguments[2], scale: Self.integer(arguments[4]))))
        }
        // The operators, then each operand with its places.
        try self.strict(connection, "pg_numeric_steps", nil, atLeast: 3) { arguments in
            let operands = try stride(from: 2, to: arguments.count, by: 2).map {
                try Self.number(arguments[$0 - 1], scale: Self.integer(arguments[$0]))
            }
            let steps = zip(Self.text(arguments[0]), operands.dropFirst())
            return Self.result(try steps.reduce(operands[0]) { try Self.compute(String($1.0), $0, $1.1) })
        }
        // Of one number and the places that it shows; and one more argument.
        try self.strict(connection, "pg_decimal_of", nil, atLeast: 3) { arguments in
            let number = try Self.number(arguments[1], scale: Self.integer(arguments[2]))
            return Self.result(
                try Self.apply(Self.text(arguments[0]), number, arguments.count > 3 ? Self.integer(arguments[3]) : 0))
        }
        try self.strict(connection, "pg_kept", 2) { arguments in
            switch try Self.number(arguments[0]) {
            case .finite(let value): SQLValue(try value.kept(isRounded: Self.integer(arguments[1]) != 0))
            case .special(let value): value.isNaN ? .text("NaN") : .real(value)
            }
        }
        try self.strict(connection, "pg_step_sign", 1) { arguments in
            guard case .finite(let step) = try Self.number(arguments[0]), !step.isZero else {
                throw FunctionError("22023", "step size cannot equal zero")
            }
            return .integer(step.isNegative ? -1 : 1)
        }
        // Beside a number of SQLite's.
        try self.strict(connection, "pg_bound", 1) { arguments in
            switch try Self.number(arguments[0]) {
            case .finite(let value): SQLValue(value.bound)
            case .special(let value): value.isNaN ? .text("NaN") : .real(value)
            }
        }
        for (name, isGreatest) in [("pg_greatest_number", true), ("pg_least_number", false)] {
            try connection.define(name) { arguments in
                let values = arguments.filter { $0 != .null }.map { ($0, DecimalKey.bytes(of: $0.constant)) }
                let sorted = values.min { one, other in
                    isGreatest
                        ? other.1.lexicographicallyPrecedes(one.1) : one.1.lexicographicallyPrecedes(other.1)
                }
                return sorted?.0 ?? .null
            }
        }
        try connection.defineOrder(DecimalOrder.name, DecimalOrder.compare)
        // By this those are sorted that an aggregate gathers.
        try self.strict(connection, "pg_decimal_key", 1) { arguments in
            switch try Self.number(arguments[0]) {
            case .finite(let value): .blob(DecimalKey.bytes(of: value.text))
            case .special(let value): .blob(value.isNaN ? [255] : [value < 0 ? 0 : 254])
            }
        }
        // `pg_deviation(name, value)`.
        try connection.defineAggregate("pg_deviation") { rows in
            guard let name = rows.first?.first.map(Self.text) else { return .null }
            var (sum, squares, count, isSpecial) = (LongDecimal.zero, LongDecimal.zero, Int64(0), false)
            for row in rows where row.count > 1 && row[1] != .null {
                count += 1
                guard case .finite(let number) = try Self.number(row[1]) else {
                    isSpecial = true
                    continue
                }
                sum = sum + number
                squares = squares + number * number
            }
            let isSample = !name.hasSuffix("_pop")
            guard count > (isSample ? 1 : 0) else { return .null }
            guard !isSpecial else { return .text("NaN") }
            return .text(
                LongDecimal.deviation((sum, squares), count: count, isSample: isSample, isRoot: name.hasPrefix("std"))
                    .text)
        }
        try connection.defineAggregate("pg_sum_decimal", DecimalSum.self)
        try connection.defineAggregate("pg_avg_decimal", DecimalAverage.self)
    }

    func addDigits(_ connection: SQLiteConnection) throws {
        func divisor(_ one: UInt64, _ other: UInt64) -> UInt64 { other == 0 ? one : divisor(other, one % other) }
        func magnitude(_ value: SQLValue) -> UInt64 {
            value == .integer(.min) ? 1 << 63 : UInt64(Self.integer(value).magnitude)
        }
        for name in ["gcd", "lcm"] {
            try self.strict(connection, "pg_\(name)", 2) { arguments in
                let (one, other) = (magnitude(arguments[0]), magnitude(arguments[1]))
                let shared = divisor(one, other)
                guard name == "lcm", shared > 0 else { return try Self.whole(shared) }
                let (product, isTooLarge) = (one / shared).multipliedReportingOverflow(by: other)
                return try Self.whole(isTooLarge ? .max : product)
            }
        }
        try self.strict(connection, "pg_factorial", 1) { arguments in
            let number = Self.integer(arguments[0])
            guard number >= 0 else { throw FunctionError("22003", "factorial of a negative number is undefined") }
            guard number <= 32_177 else { throw FunctionError("22003", "value overflows numeric format") }
            return .text((0..<number).reduce(LongDecimal.one) { $0 * LongDecimal(Int64($1 + 1)) }.text)
        }
        for name in ["scale", "min_scale", "trim_scale"] {
            try self.strict(connection, "pg_\(name)", 1) { arguments in
                guard case .finite(let number) = try Self.number(arguments[0]) else {
                    return name == "trim_scale" ? arguments[0] : .null
                }
                var text = Substring(number.text)
                if name != "scale", text.contains(".") {
                    while text.last == "0" { text.removeLast() }
                    if text.last == "." { text.removeLast() }
                }
                return name == "trim_scale"
                    ? .text(String(text))
                    : .integer(Int64(text.firstIndex(of: ".").map { text[$0...].utf8.count - 1 } ?? 0))
            }
        }
        try self.strict(connection, "pg_width_bucket", 4) { arguments in
            let count = Self.integer(arguments[3])
            func refused(_ reason: String) -> FunctionError { FunctionError("2201G", reason) }
            guard count > 0, count < Int32.max else { throw refused("count must be greater than zero") }
            guard case .finite(let value) = try Self.number(arguments[0]),
                case .finite(let low) = try Self.number(arguments[1]),
                case .finite(let high) = try Self.number(arguments[2])
            else { throw refused("operand, lower bound, and upper bound must be finite") }
            guard !(high - low).isZero else { throw refused("lower bound cannot equal upper bound") }
            // Bounds may fall, and then buckets are counted from above.
            let isFalling = high < low
            let (way, length) = isFalling ? (low - value, low - high) : (value - low, high - low)
            if way.isNegative { return .integer(0) }
            if !(way < length) { return .integer(Int64(count + 1)) }
            let bucket = (way * LongDecimal(Int64(count))).divided(by: length, scale: 0, truncates: true)
            return .integer((Int64(bucket.text) ?? 0) + 1)
        }
        try self.strict(connection, "pg_to_number", 2) { arguments in
            guard let number = try NumberPattern(Self.text(arguments[1])).number(in: Self.text(arguments[0])) else {
                throw FunctionError("22P02", "invalid input syntax for type numeric: \"\(Self.text(arguments[0]))\"")
            }
            return .text(number.text)
        }
    }

    private static func whole(_ value: UInt64) throws -> SQLValue {
        guard let result = Int64(exactly: value) else { throw FunctionError("22003", "bigint out of range") }
        return .integer(result)
    }

    private static func compute(_ operation: String, _ left: Number, _ right: Number) throws -> Number {
        let isDivision = !["+", "-", "*", "^", "log"].contains(operation)
        guard case .finite(let one) = left, case .finite(let other) = right else {
            if isDivision, case .finite = left, right.double.isInfinite {
                return operation == "%" ? left : .finite(.zero)
            }
            let (one, other) = (left.double, right.double)
            if isDivision, other == 0, !one.isNaN { throw FunctionError("22012", "division by zero") }
            let result =
                switch operation {
                case "+": one + other
                case "-": one - other
                case "*": one * other
                case "%": one.truncatingRemainder(dividingBy: other)
                case "^": pow(one, other)
                case "log": Glibc.log(other) / Glibc.log(one)
                default: one / other
                }
            return LongDecimal(result).map { .finite($0) } ?? .special(result)
        }
        guard !isDivision || !other.isZero else { throw FunctionError("22012", "division by zero") }
        switch operation {
        case "+": return .finite(one + other)
        case "-": return .finite(one - other)
        case "*": return .finite(one * other)
        case "%": return .finite(one % other)
        case "div": return .finite(one.divided(by: other, scale: 0, truncates: true))
        case "^": return try self.power(one, other)
        case "log":
            try self.checkLogarithm(one)
            try self.checkLogarithm(other)
            guard !(one - .one).isZero else { throw FunctionError("22012", "division by zero") }
            return .finite(other.logarithm(base: one))
        default: return .finite(one / other)
        }
    }

    private static func power(_ base: LongDecimal, _ exponent: LongDecimal) throws -> Number {
        guard !base.isZero || !exponent.isNegative else {
            throw FunctionError("2201F", "zero raised to a negative power is undefined")
        }
        let whole = exponent.rounded(to: 0, truncates: true)
        let isWhole = (exponent - whole).isZero
        if isWhole, let count = Int(whole.text), let result = base.power(count) { return .finite(result) }
        if !base.isNegative, !base.isZero, let result = base.power(exponent) { return .finite(result) }
        guard isWhole || !base.isNegative else {
            throw FunctionError("2201F", "a negative number raised to a non-integer power yields a complex result")
        }
        throw FunctionError(
            "0A000", "numeric to this power is not supported: cast one side to double precision")
    }

    private static func checkLogarithm(_ value: LongDecimal) throws {
        guard value.isZero || value.isNegative else { return }
        throw FunctionError("2201E", "cannot take logarithm of \(value.isZero ? "zero" : "a negative number")")
    }

    private static func apply(_ name: String, _ number: Number, _ argument: Int) throws -> Number {
        guard case .finite(let value) = number else {
            guard case .special(let value) = number else { return number }
            switch name {
            case "abs": return .special(abs(value))
            case "sign": return value.isNaN ? number : .finite(value < 0 ? -.one : .one)
            case "-": return .special(-value)
            case "exp" where value < 0: return .finite(.zero)
            case "ln" where value < 0, "log" where value < 0:
                throw FunctionError("2201E", "cannot take logarithm of a negative number")
            case "sqrt" where value < 0:
                throw FunctionError("2201F", "cannot take square root of a negative number")
            default: return number
            }
        }
        switch name {
        case "abs": return .finite(value.magnitude)
        case "-": return .finite(-value)
        case "sign": return .finite(value.isZero ? .zero : value.isNegative ? -.one : .one)
        case "round", "trunc":
            let places = max(-131_072, min(16_383, argument))
            return .finite(value.rounded(to: places, truncates: name == "trunc"))
        case "digits": return .finite(value.rounded(toDigits: max(1, argument)))
        case "ceil", "floor": return .finite(value.whole(isAbove: name == "ceil"))
        case "sqrt":
            guard !value.isNegative else {
                throw FunctionError("2201F", "cannot take square root of a negative number")
            }
            return .finite(value.squareRoot)
        case "exp":
            guard let result = value.exponential else { throw FunctionError("22003", "value overflows numeric format") }
            return .finite(result)
        case "ln", "log":
            try self.checkLogarithm(value)
            return .finite(name == "ln" ? value.naturalLogarithm : value.logarithm(base: LongDecimal(Int64(10))))
        // As it is, with the places that it shows.
        default: return number
        }
    }

    /// The sum of decimals, to the last digit.
    private class DecimalSum: Accumulator {
        fileprivate var sum = LongDecimal.zero
        fileprivate var special = 0.0
        fileprivate var specials = 0
        fileprivate var count: Int64 = 0

        required init() {}

        func add(_ arguments: [SQLValue]) throws { try self.take(arguments[0], isBack: false) }
        func remove(_ arguments: [SQLValue]) throws { try self.take(arguments[0], isBack: true) }

        private func take(_ value: SQLValue, isBack: Bool) throws {
            guard value != .null else { return }
            self.count += isBack ? -1 : 1
            switch try Functions.number(value) {
            case .finite(let number): self.sum = isBack ? self.sum - number : self.sum + number
            case .special(let number):
                guard !isBack else { throw FunctionError("0A000", "NaN in a window that moves is not supported") }
                self.special += number
                self.specials += 1
            }
        }

        fileprivate func shown(_ number: LongDecimal) -> SQLValue {
            Functions.result(self.specials > 0 ? .special(self.special) : .finite(number))
        }

        var result: SQLValue { get throws { self.count == 0 ? .null : self.shown(self.sum) } }
    }

    private final class DecimalAverage: DecimalSum {
        override var result: SQLValue {
            get throws { self.count == 0 ? .null : self.shown(self.sum / LongDecimal(self.count)) }
        }
    }
}
