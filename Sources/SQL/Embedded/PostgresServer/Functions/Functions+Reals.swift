import Database
import Glibc
import PostgresLanguage

/// Arithmetic and functions of floating-point numbers. SQLite's own take NaN for nothing, and tell nobody of what is too large.
extension Functions {
    private static func outOfRange(_ what: String = "input is out of range") -> FunctionError {
        FunctionError("22003", what)
    }

    /// An infinite result of finite numbers, or nought of what is none, is an error.
    private static func checked(_ result: Double, _ one: Double, _ other: Double = 1) throws -> Double {
        if result.isInfinite, one.isFinite, other.isFinite { throw self.outOfRange("value out of range: overflow") }
        if result == 0, one != 0, other != 0, one.isFinite, other.isFinite {
            throw self.outOfRange("value out of range: underflow")
        }
        return result
    }

    /// A calculation from left to right: its operators, then its operands.
    private func addSteps(_ operators: [Character: (Double, Double) throws -> Double], _ connection: SQLiteConnection)
        throws
    {
        func real(_ value: Constant) throws -> Double {
            if case .real(let number) = try value.cast(to: .float8) { number } else { .nan }
        }
        for type in [PostgresType(.float4), .float8] {
            try self.strict(connection, "pg_\(type.kind.rawValue)_steps", nil, atLeast: 2) { arguments in
                var result = arguments[1].constant
                for (name, operand) in zip(Self.text(arguments[0]), arguments.dropFirst(2)) {
                    guard let step = operators[name] else { throw FunctionError("42883", "operator does not exist") }
                    let number = try step(real(result), real(operand.constant))
                    result = number.isNaN ? .text("NaN") : try Constant.real(number).cast(to: type)
                }
                return SQLValue(result)
            }
        }
    }

    func addReals(_ connection: SQLiteConnection) throws {
        var functions: [String: (Double, Double) throws -> Double] = [:]
        func define(_ name: String, _ body: @escaping (Double, Double) throws -> Double) throws {
            try connection.defineReal("pg_real_\(name)2", arguments: 2, body)
            functions[name] = body
        }
        try define("plus") { one, other in
            let sum = one + other
            guard !sum.isInfinite || one.isInfinite || other.isInfinite else {
                throw Self.outOfRange("value out of range: overflow")
            }
            return sum
        }
        try define("minus") { one, other in
            let difference = one - other
            guard !difference.isInfinite || one.isInfinite || other.isInfinite else {
                throw Self.outOfRange("value out of range: overflow")
            }
            return difference
        }
        try define("times") { try Self.checked($0 * $1, $0, $1) }
        try define("over") { one, other in
            guard other != 0 || one.isNaN else { throw FunctionError("22012", "division by zero") }
            return other.isInfinite ? one / other : try Self.checked(one / other, one)
        }
        try define("mod") { one, other in
            guard other != 0 else { throw FunctionError("22012", "division by zero") }
            return one.truncatingRemainder(dividingBy: other)
        }
        let names: [Character: String] = ["+": "plus", "-": "minus", "*": "times", "/": "over", "%": "mod"]
        try self.addSteps(names.compactMapValues { functions[$0] }, connection)
        try define("atan2") { atan2($0, $1) }
        try define("log") { base, number in
            try Self.positive(base)
            try Self.positive(number)
            guard base != 1 else { throw FunctionError("22012", "division by zero") }
            return Glibc.log(number) / Glibc.log(base)
        }
        try define("power") { base, exponent in
            guard base != 0 || !(exponent < 0) else {
                throw FunctionError("2201F", "zero raised to a negative power is undefined")
            }
            guard !(base < 0) || exponent.isInfinite || exponent.isNaN || exponent == exponent.rounded() else {
                throw FunctionError(
                    "2201F", "a negative number raised to a non-integer power yields a complex result")
            }
            return base.isFinite && exponent.isFinite
                ? try Self.checked(pow(base, exponent), base, exponent) : pow(base, exponent)
        }
        try self.addRealFunctions(connection)
    }

    private static func positive(_ value: Double) throws {
        guard value <= 0 else { return }
        throw FunctionError("2201E", "cannot take logarithm of \(value == 0 ? "zero" : "a negative number")")
    }

    /// Of one number.
    private func addRealFunctions(_ connection: SQLiteConnection) throws {
        func define(
            _ name: String, where isIn: @escaping (Double) -> Bool = { _ in true },
            _ body: @escaping (Double) throws -> Double
        )
            throws
        {
            try connection.defineReal("pg_real_\(name)", arguments: 1) { value, _ in
                guard value.isNaN || isIn(value) else { throw Self.outOfRange() }
                return try body(value)
            }
        }
        try define("abs") { abs($0) }
        try define("round") { $0.rounded(.toNearestOrEven) }
        try define("trunc") { $0.rounded(.towardZero) }
        try define("ceil") { $0.rounded(.up) }
        try define("floor") { $0.rounded(.down) }
        try define("sign") { $0.isNaN ? $0 : $0 > 0 ? 1 : $0 < 0 ? -1 : 0 }
        try define("sqrt") { value in
            guard !(value < 0) else { throw FunctionError("2201F", "cannot take square root of a negative number") }
            return value.squareRoot()
        }
        try define("cbrt") { cbrt($0) }
        try define("exp") { value in
            let result = exp(value)
            guard value.isInfinite || !result.isInfinite else { throw Self.outOfRange("value out of range: overflow") }
            guard value.isInfinite || result != 0 else { throw Self.outOfRange("value out of range: underflow") }
            return result
        }
        for (name, function) in [("ln", Glibc.log as (Double) -> Double), ("log", Glibc.log10)] {
            try define(name) { value in
                try Self.positive(value)
                return function(value)
            }
        }
        let circle: [(String, (Double) -> Double)] = [
            ("sin", Glibc.sin), ("cos", Glibc.cos), ("tan", Glibc.tan), ("cot", { 1 / Glibc.tan($0) }),
        ]
        for (name, function) in circle { try define(name, where: \.isFinite, function) }
        for (name, function) in [("asin", Glibc.asin as (Double) -> Double), ("acos", Glibc.acos)] {
            try define(name, where: { abs($0) <= 1 }, function)
        }
        try define("atan") { Glibc.atan($0) }
        for (name, function) in [("sinh", Glibc.sinh as (Double) -> Double), ("cosh", Glibc.cosh)] {
            try define(name, function)
        }
        try define("tanh") { Glibc.tanh($0) }
        try define("asinh") { Glibc.asinh($0) }
        try define("acosh", where: { $0 >= 1 }) { Glibc.acosh($0) }
        try define("atanh", where: { abs($0) <= 1 }) { Glibc.atanh($0) }
        try define("degrees") { try Self.checked($0 * 180 / .pi, $0) }
        try define("radians") { $0 * .pi / 180 }
    }
}
