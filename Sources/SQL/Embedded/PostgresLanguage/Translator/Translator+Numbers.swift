import CPgQuery
import SQLText

/// `numeric` has two forms. Columns of up to 15 digits, and constants, are numbers of SQLite's, which it compares and finds by an
/// index itself. Longer ones, and all that is computed, are texts with all their digits, in the order of `DecimalOrder`.
extension Translator {
    /// A computed number: SQL that gives its text.
    func number(_ sql: String) -> Expression { Expression(sql, .numeric) }

    /// A constant.
    static func constant(_ digits: String) -> Expression {
        let plain = DecimalText.plain(digits) ?? digits
        let scale = plain.firstIndex(of: ".").map { plain[$0...].utf8.count - 1 } ?? 0
        let type = PostgresType.shortNumeric(scale: scale)
        let isShort = scale <= DecimalNumber.maxScale && (try? Constant(plain, as: type)) != nil
        return isShort ? Expression(plain, type) : Expression(literal(plain), .numeric)
    }

    /// SQL of a number with all its digits, and how many places it shows at least.
    static func digits(_ value: Expression) -> (sql: String, scale: Int) {
        (value.sql, value.type?.isShort ?? false ? value.type?.scale ?? 0 : 0)
    }

    /// The text of a number, with the digits that it shows.
    static func exact(_ value: Expression) -> String {
        guard let type = value.type, type.isNumber, !type.isLong, value.sql != "NULL" else { return value.sql }
        if type.isInteger { return Int64(value.sql) == nil ? "CAST(\(value.sql) AS TEXT)" : "'\(value.sql)'" }
        if type.isShort, (type.scale ?? 0) >= 0, let constant = DecimalText.plain(value.sql),
            let places = LongDecimal(constant)
        {
            return "'\((type.scale.map { places.rounded(to: $0) } ?? places).text)'"
        }
        return "pg_decimal_of('', \(value.sql), \(type.scale ?? 0))"
    }

    /// A number as a text, in the order of numbers.
    static func ordered(_ value: Expression) -> String { "\(self.exact(value)) COLLATE \(DecimalOrder.name)" }

    /// Numbers of one type in one form: where one is a text, or shows other digits, all are texts.
    static func aligned(_ values: [Expression]) -> (sql: [String], type: PostgresType?) {
        let present = values.filter { $0.sql != "NULL" }
        let scales = Set(present.map { $0.type?.isInteger ?? true ? 0 : $0.type?.scale })
        guard present.contains(where: { $0.type?.isLong ?? false }) || scales.count > 1 else {
            let types = Set(present.map(\.type))
            let isOne = types.count == 1 && present[0].type?.isInteger != true
            return (values.map(\.sql), isOne ? types.first! : .shortNumeric(scale: scales.first ?? nil))
        }
        return (values.map(self.exact), .numeric)
    }

    /// Numbers that are compared with each other; nil where none of them is a text.
    func comparableNumbers(_ values: [Expression], isSorting: Bool) -> [String]? {
        guard values.contains(where: { $0.type?.isLong ?? false }) else { return nil }
        if values.contains(where: { $0.type?.isReal ?? false }) { return values.map { self.cast($0, to: .float8).sql } }
        func isColumn(_ value: Expression) -> Bool { value.isColumn }
        func isLong(_ value: Expression) -> Bool { value.type?.isLong ?? false }
        // Beside a column of SQLite's numbers what is computed becomes one, so that the column's index serves.
        if values.contains(where: { isColumn($0) && !isLong($0) }),
            !values.contains(where: { isColumn($0) && isLong($0) })
        {
            return values.map { isLong($0) ? "pg_bound(\($0.sql))" : $0.sql }
        }
        return values.enumerated().map { index, value in
            index == 0 || isSorting ? Self.ordered(value) : Self.exact(value)
        }
    }

    func decimal(_ name: String, _ left: Expression, _ right: Expression) -> Expression {
        let (one, other) = (Self.digits(left), Self.digits(right))
        return self.number("pg_decimal('\(name)', \(one.sql), \(other.sql), \(one.scale), \(other.scale))")
    }

    private func decimal(of name: String, _ value: Expression, _ argument: String? = nil) -> Expression {
        let digits = Self.digits(value)
        return self.number(
            "pg_decimal_of('\(name)', \(digits.sql), \(digits.scale)\(argument.map { ", \($0)" } ?? ""))")
    }

    func negated(_ value: Expression) -> Expression {
        if value.type?.isLong ?? false { return self.decimal(of: "-", value) }
        // NaN is a text, of which SQLite would make 0.
        if value.type?.isReal ?? false, Double(value.sql) == nil {
            return Expression("pg_real_times2(\(value.sql), -1)", value.type)
        }
        return self.checked([value], as: value.type) { "(- \($0[0]))" }
    }

    /// What an aggregate takes: with DISTINCT 1.0 and 1.00 are one.
    private static func gathered(_ value: Expression, _ call: PgQuery__FuncCall) -> String {
        (call.agg_distinct != 0 ? "DISTINCT " : "") + (call.agg_distinct != 0 ? self.sorting(value) : value.sql)
    }

    /// Functions of `numeric`. Nil: another one, or of other types.
    func decimalCall(_ name: String, _ nodes: [Node], _ call: PgQuery__FuncCall) throws -> Expression? {
        let names: Set<String> = [
            "round", "trunc", "ceil", "ceiling", "floor", "abs", "sign", "sqrt", "exp", "ln", "log", "log10", "mod",
            "div", "power", "pow", "sum",
            "avg",
        ]
        guard names.contains(name), (1...2).contains(nodes.count), call.over == nil || name == "sum" || name == "avg"
        else { return nil }
        let arguments = try nodes.map { try self.expression($0) }
        let value = arguments[0]
        let isDecimal =
            arguments.allSatisfy { $0.type?.isNumber ?? true } && arguments.contains { $0.type?.kind == .numeric }
            && !arguments.contains { $0.type?.kind == .float8 || $0.type?.kind == .float4 }
        switch name {
        case "avg" where isDecimal || value.type?.isInteger ?? false:
            return self.number("pg_avg_decimal(\(Self.gathered(value, call)))" + (try self.suffix(call)))
        case "sum" where isDecimal:
            let sum = "pg_sum_decimal(\(Self.gathered(value, call)))" + (try self.suffix(call))
            let scale = Self.digits(value).scale
            return self.number(scale > 0 ? "pg_decimal_of('', \(sum), \(scale))" : sum)
        case "round" where nodes.count == 2, "trunc" where nodes.count == 2:
            guard value.type?.kind != .float8, value.type?.kind != .float4 else {
                throw LanguageError.noFunction("\(name)(\(value.type!.description), integer)")
            }
            return self.decimal(of: name, value, arguments[1].sql)
        case "div" where isDecimal || value.type?.isInteger ?? false, "mod" where isDecimal:
            guard nodes.count == 2 else { return nil }
            return self.decimal(name == "mod" ? "%" : name, value, arguments[1])
        case "power" where isDecimal && nodes.count == 2, "pow" where isDecimal && nodes.count == 2:
            return self.decimal("^", value, arguments[1])
        case "log" where isDecimal && nodes.count == 2: return self.decimal("log", value, arguments[1])
        case "sum", "avg", "div", "mod", "power", "pow": return nil
        default:
            guard isDecimal, nodes.count == 1 else { return nil }
            return self.decimal(of: ["ceiling": "ceil", "log10": "log"][name] ?? name, value)
        }
    }

    /// Functions of numbers that take none apart from their digits. Nil: another one.
    func digitsCall(_ name: String, _ nodes: [Node]) throws -> Expression? {
        switch (name, nodes.count) {
        case ("gcd", 2), ("lcm", 2):
            let (one, other) = (try self.expression(nodes[0]), try self.expression(nodes[1]))
            guard one.type?.isInteger ?? false, other.type?.isInteger ?? false else { return nil }
            let isLong = one.type?.kind == .int8 || other.type?.kind == .int8
            return self.cast(Expression("pg_\(name)(\(one.sql), \(other.sql))", .int8), to: isLong ? .int8 : .int4)
        case ("to_hex", 1):
            let value = try self.expression(nodes[0])
            let bits = value.type?.kind == .int8 ? value.sql : "(\(value.sql) & 4294967295)"
            return Expression("nullif(printf('%x', \(bits)), iif(\(Volatile.probe(bits)) ISNULL, '0', ''))", .text)
        case ("factorial", 1):
            return self.number("pg_factorial(\(try self.expression(nodes[0]).sql))")
        case ("scale", 1), ("min_scale", 1):
            return Expression("pg_\(name)(\(Self.exact(try self.expression(nodes[0]))))", .int4)
        case ("trim_scale", 1):
            return self.number("pg_trim_scale(\(Self.exact(try self.expression(nodes[0]))))")
        case ("width_bucket", 4):
            let numbers = try nodes.prefix(3).map { Self.exact(try self.expression($0)) }
            let arguments = numbers + [try self.expression(nodes[3], expecting: .int4).sql]
            return Expression("pg_width_bucket(\(arguments.joined(separator: ", ")))", .int4)
        case ("to_number", 2):
            let arguments = try nodes.map { try self.expression($0, expecting: .text).sql }
            return self.number("pg_to_number(\(arguments.joined(separator: ", ")))")
        default: return nil
        }
    }

    /// `generate_series` of decimals, as a relation.
    func decimalSeries(_ arguments: [Expression]) -> Expression {
        let values = arguments.map(Self.exact) + (arguments.count < 3 ? ["'1'"] : [])
        let isWithin =
            "CASE WHEN sign > 0 THEN v COLLATE \(DecimalOrder.name) <= last WHEN sign < 0 THEN v COLLATE \(DecimalOrder.name) >= last END"
        return Expression(
            """
            (WITH RECURSIVE s(last, step, sign) AS (SELECT \(values[1]), \(values[2]), pg_step_sign(\(values[2]))), g(v) AS \
            (SELECT \(values[0]) UNION ALL SELECT pg_decimal('+', v, step, 0, 0) FROM g, s WHERE \(isWithin)) \
            SELECT v AS generate_series FROM g, s WHERE \(isWithin))
            """, .numeric)
    }

    // MARK: Floating-point numbers

    /// Functions of them, which know NaN, and tell of what is too large.
    static let reals: Set<String> = [
        "acos", "asin", "atan", "atan2", "cos", "sin", "tan", "cot", "cosh", "sinh", "tanh", "acosh", "asinh", "atanh",
        "degrees", "radians", "exp", "ln", "log", "log10", "sqrt", "cbrt", "power", "pow",
    ]

    func real(_ name: String, _ one: Expression, _ other: Expression?, as type: PostgresType) -> Expression {
        let names = ["+": "plus", "-": "minus", "*": "times", "/": "over", "%": "mod", "pow": "power", "log10": "log"]
        let call = "pg_real_\(names[name] ?? name)\(other == nil ? "" : "2")"
        let sql = "\(call)(\([one.sql, other?.sql].compactMap { $0 }.joined(separator: ", ")))"
        return Expression(type.kind == .float4 ? "pg_cast(\(sql), 'float4')" : sql, type)
    }
}
