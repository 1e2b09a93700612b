import CPgQuery
import SQLText

/// Functions that are told by SQL of SQLite's: `$1` stands for the first argument.
extension Translator {
    private static let bytes = PostgresType(.bytea)

    private static let templates: [String: (arguments: Int, sql: String, type: PostgresType?)] = [
        "md5": (1, "pg_encode(pg_digest($1, 'md5'), 'hex')", .text), "sha224": (1, "pg_digest($1, 'sha224')", bytes),
        "sha256": (1, "pg_digest($1, 'sha256')", bytes), "sha384": (1, "pg_digest($1, 'sha384')", bytes),
        "sha512": (1, "pg_digest($1, 'sha512')", bytes), "digest": (2, "pg_digest($1, $2)", bytes),
        "encode": (2, "pg_encode($1, $2)", .text), "decode": (2, "pg_decode($1, $2)", bytes),
        "octet_length": (1, "length(CAST($1 AS BLOB))", .int4),
        "get_byte": (2, "get_byte($1, $2)", .int4), "get_bit": (2, "get_bit($1, $2)", .int4),
        "set_byte": (3, "set_byte($1, $2, $3)", bytes), "set_bit": (3, "set_bit($1, $2, $3)", bytes),
        "convert_from": (2, "convert_from($1, $2)", .text), "convert_to": (2, "convert_to($1, $2)", bytes),
        "bit_length": (1, "(8 * length(CAST($1 AS BLOB)))", .int4),
        "starts_with": (2, "(instr($1, $2) = 1)", .bool),
        "quote_nullable": (1, "coalesce(quote_literal($1), 'NULL')", .text),
        "array_cat": (2, "pg_join($1, $2)", nil),
    ]

    /// A constant that is their first argument is one of bytes.
    private static let ofBytes: Set<String> = [
        "encode", "sha224", "sha256", "sha384", "sha512", "get_byte", "set_byte", "get_bit", "set_bit", "convert_from",
    ]

    private static func filled(_ template: String, _ arguments: [Expression]) -> String {
        // Only the template is searched: an argument may contain `$2` as text.
        let parts = template.splitExactly(at: "$")
        return parts[0] + parts.dropFirst().map { arguments[Int($0.prefix(1))! - 1].sql + $0.dropFirst() }.joined()
    }

    func templateCall(_ name: String, _ all: [Node], _ call: PgQuery__FuncCall) throws -> Expression? {
        let nodes = name.hasPrefix("num_n") ? try self.spread(all, call) : all
        if let template = Self.templates[name], template.arguments == nodes.count {
            let arguments = try nodes.enumerated().map { index, node -> Expression in
                let value = try self.expression(
                    node, expecting: index == 0 && Self.ofBytes.contains(name) ? Self.bytes : nil)
                if name == "quote_nullable" { return self.cast(value, to: .text) }
                return name == "octet_length" ? self.shown(value) : value
            }
            return Expression(Self.filled(template.sql, arguments), template.type ?? arguments.first?.type)
        }
        switch name {
        // The functions of these names round otherwise than PostgreSQL. They stay for stored definitions.
        case "radians" where nodes.count == 1 && !self.writesLegacyForms,
            "degrees" where nodes.count == 1 && !self.writesLegacyForms:
            let angle = self.cast(try self.expression(nodes[0], expecting: .float8), to: .float8)
            let radiansPerDegree = Expression("\(Double.pi / 180)", .float8)
            return self.real(name == "radians" ? "*" : "/", angle, radiansPerDegree, as: .float8)
        case _ where Self.reals.contains(name) && (1...2).contains(nodes.count):
            let arguments = try nodes.map { try self.expression($0, expecting: .float8) }
            let values = arguments.map { self.cast($0, to: .float8) }
            return self.real(name, values[0], values.dropFirst().first, as: .float8)
        case "round", "trunc", "ceil", "ceiling", "floor", "sign", "abs":
            guard nodes.count == 1 else { return nil }
            let value = try self.expression(nodes[0])
            guard value.type?.isReal ?? false || name != "abs" && value.type?.isInteger ?? false else { return nil }
            return self.real(
                name == "ceiling" ? "ceil" : name, self.cast(value, to: .float8), nil,
                as: name == "abs" ? value.type! : .float8)
        case "array_append" where nodes.count == 2, "array_prepend" where nodes.count == 2:
            let isLast = name == "array_append"
            let array = try self.expression(nodes[isLast ? 0 : 1])
            let element = try self.expression(nodes[isLast ? 1 : 0], expecting: array.type.map { Self.element(of: $0) })
            let parts = [array.sql, "pg_array(\(self.element(element)))"]
            return Expression("pg_join(\((isLast ? parts : parts.reversed()).joined(separator: ", ")))", array.type)
        case "overlay" where nodes.count > 2:
            let whole = try self.expression(nodes[0], expecting: .text)
            let parts = try [whole.sql] + nodes.dropFirst().map { try self.expression($0, expecting: whole.type).sql }
            if whole.type == Self.bytes {
                return Expression("pg_bytes_overlay(\(parts.joined(separator: ", ")))", whole.type)
            }
            let length = parts.count > 3 ? parts[3] : "length(\(parts[1]))"
            return Expression(
                "(pg_substr(\(parts[0]), 1, \(parts[2]) - 1) || \(parts[1]) || substr(\(parts[0]), max(1, \(parts[2]) + \(length))))",
                .text)
        case "regexp_match" where nodes.count > 1:
            let arguments = try nodes.map { try self.expression($0, expecting: .text).sql }
            return Expression("pg_match(\(arguments.joined(separator: ", ")))", PostgresType(.text, isArray: true))
        case "num_nulls", "num_nonnulls":
            let tests = try nodes.map {
                "(\(try self.expression($0).sql) \(name == "num_nulls" ? "ISNULL" : "NOTNULL"))"
            }
            return Expression("(\(tests.joined(separator: " + ")))", .int4)
        case "pg_typeof" where nodes.count == 1:
            let gatherings = self.gatherings
            let value = try self.expression(nodes[0])
            let type = literal(value.type?.description ?? "unknown")
            // An aggregate has to stay: it makes one row of many.
            let isKept = self.gatherings > gatherings || self.isVolatile(value.sql)
            return Expression(isKept ? "iif(\(value.sql) ISNULL, \(type), \(type))" : type, .text)
        default: return nil
        }
    }
}
