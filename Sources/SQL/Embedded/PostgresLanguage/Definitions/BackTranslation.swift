import SQLText

/// Guesses the source of a translation that was stored without it. `StoredExpression` accepts a guess only if it
/// translates to the same text again, so a rule here cannot do harm.
struct BackTranslation {
    /// The translator's calls. `$0` is the first argument, and `#0` the content of a quoted one. A key may add the last
    /// argument or, after a space, the first one.
    private static let calls: [String: String] = [
        "pg_decimal": "($1 #0 $2)", "pg_decimal 'div'": "div($1, $2)", "pg_decimal_of ''": "$1",
        "pg_decimal_of '-'": "(- $1)", "pg_decimal_of 'digits'": "$1::numeric", "pg_bound": "$0", "pg_divisor": "$0",
        "pg_kept": "$0", "pg_span": "$0", "pg_json_key": "$0", "pg_array_key": "$0", "pg_label_place": "$0",
        "pg_address_key": "$0", "pg_int2": "($0)", "pg_int4": "($0)", "pg_int8": "($0)", "pg_text": "$0::text",
        "pg_matches/0": "($0 ~ $1)", "pg_matches/1": "($0 ~* $1)", "pg_now": "now()", "pg_clock": "clock_timestamp()",
        "pg_random": "random()", "pg_local": "$0::timestamp", "pg_moment": "$0::timestamptz",
        "pg_add_days": "($0 + $1)", "pg_days_between": "($0 - $1)", "pg_difference": "($0 - $1)",
        "pg_date_trunc": "date_trunc($0, $1)", "pg_extract": "extract(#0 FROM $1)", "pg_to_char": "to_char($2, $0)",
        "pg_zone": "($1 AT TIME ZONE $0)", "pg_json_get": "($0 -> $1)", "pg_json_get_text": "($0 ->> $1)",
        "pg_json_path": "($0 #> $1)", "pg_json_path_text": "($0 #>> $1)", "pg_json_has": "($0 ? $1)",
        "pg_json_typeof": "jsonb_typeof($0)", "pg_json_array_length": "jsonb_array_length($0)",
        JSONContainment.legacy: "($0 @> $1)", JSONContainment.current: "($0 @> $1)", "pg_array_contains": "($0 @> $1)",
        "pg_overlaps": "($0 && $1)", "pg_element": "($0)[$1]", "pg_real_plus2": "($0 + $1)",
        "pg_real_minus2": "($0 - $1)", "pg_real_times2": "($0 * $1)", "pg_real_over2": "($0 / $1)",
        "pg_real_abs": "abs($0)", "pg_encode": "encode($0, $1)", "pg_digest/'md5'": "decode(md5($0), 'hex')",
    ]
    private static let renamed = [
        "trim": "btrim", "instr": "strpos", "pg_substr": "substr", "pg_substring": "substring",
        "pg_greatest": "greatest", "pg_least": "least", "pg_greatest_number": "greatest", "pg_least_number": "least",
        "pg_format": "format",
    ]
    private static let maxDepth = 100

    /// As they are quoted.
    let truthColumns: Set<String>
    /// The translator writes `CAST` for an explicit cast, and also to compare numbers.
    let keepsCasts: Bool

    func source(of sql: String, depth: Int = 0) -> String {
        guard depth < Self.maxDepth else { return sql }
        return self.source(of: TableDefinition.tokens(sql).filter { !$0.startsExactly(with: "/*") }, depth: depth)
    }

    private func source(of tokens: [String], depth: Int) -> String {
        var rest = tokens[...]
        var words: [String] = []
        while let token = rest.popFirst() {
            if token == "COLLATE" {
                _ = rest.popFirst()
            } else if token.startsExactly(with: "(") {
                words.append("(\(self.source(of: TableDefinition.inner(token), depth: depth + 1)))")
            } else if Self.isFunction(token), let list = rest.first, list.startsExactly(with: "(") {
                rest.removeFirst()
                words.append(self.call(token, TableDefinition.tokens(TableDefinition.inner(list)), depth: depth + 1))
            } else if token == "IS", !["TRUE", "FALSE", "NULL"].contains(rest.first { $0 != "NOT" }?.uppercased()) {
                words.append(rest.first == "NOT" ? "IS DISTINCT FROM" : "IS NOT DISTINCT FROM")
                if rest.first == "NOT" { rest.removeFirst() }
            } else {
                words.append(self.word(token, after: words))
            }
        }
        return words.joined(separator: " ").replacingExactly(" , ", with: ", ")
    }

    private static func isFunction(_ token: String) -> Bool {
        token == "CAST" || token.utf8.first.map { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) } ?? false
    }

    private func word(_ token: String, after words: [String]) -> String {
        let isTruth = ["=", "<>"].contains(words.last) && self.truthColumns.contains(words.dropLast().last ?? "")
        if isTruth, token == "0" || token == "1" { return token == "1" ? "true" : "false" }
        return ["ISNULL": "IS NULL", "NOTNULL": "IS NOT NULL"][token] ?? token
    }

    private func call(_ name: String, _ tokens: [String], depth: Int) -> String {
        guard depth < Self.maxDepth else { return name }
        if name == "CAST", let type = tokens.last {
            let value = self.source(of: Array(tokens.dropLast(2)), depth: depth)
            return self.keepsCasts ? "\(value)::\(type == "REAL" ? "float8" : type.lowercased())" : value
        }
        let arguments = tokens.split(separator: ",").map { self.source(of: Array($0), depth: depth) }
        let name = name.hasSuffix("_local") && name != "pg_local" ? String(name.dropLast("_local".count)) : name
        if let special = Self.special(name, arguments) { return special }
        let keys = ["\(name) \(arguments.first ?? "")", "\(name)/\(arguments.last ?? "")", name]
        guard let template = keys.lazy.compactMap({ Self.calls[$0] }).first else {
            return "\(Self.renamed[name] ?? name)(\(arguments.joined(separator: ", ")))"
        }
        return Self.filled(template, arguments)
    }

    private static func special(_ name: String, _ arguments: [String]) -> String? {
        let first = arguments.first.flatMap { content(ofLiteral: $0) }
        switch (name, arguments.count) {
        case ("pg_cast", 2...):
            let type = PostgresType(declaration: content(ofLiteral: arguments[1]) ?? "")
            let size = arguments.dropFirst(2).prefix(type.kind == .numeric ? 2 : 1).joined(separator: ", ")
            return "\(arguments[0])::\(type.description)" + (size.isEmpty ? "" : "(\(size))")
        case ("pg_add_interval", 3):
            return "(\(arguments[2]) \(arguments[1] == "1" ? "+" : "-") \(arguments[0])::interval)"
        case ("pg_decimal_of", 3...) where !["", "-", "digits"].contains(first):
            return "\(first ?? "")(\(([arguments[1]] + arguments.dropFirst(3)).joined(separator: ", ")))"
        case ("pg_array", 1...): return "ARRAY[\(arguments.joined(separator: ", "))]"
        case ("pg_encode", 2) where arguments[0].hasPrefix("decode(md5("):
            return String(arguments[0].dropFirst("decode(".count).dropLast(", 'hex')".count))
        case ("nextval", 1):
            return first.map { "nextval(\(literal(QualifiedName.shown(NumberSequence.relation($0), path: []))))" }
        default: return nil
        }
    }

    private static func filled(_ template: String, _ arguments: [String]) -> String {
        var result = ""
        var rest = template[...]
        while let character = rest.popFirst() {
            guard character == "$" || character == "#", let position = rest.first?.wholeNumberValue else {
                result.append(character)
                continue
            }
            rest.removeFirst()
            let argument = arguments.dropFirst(position).first ?? ""
            result += character == "$" ? argument : content(ofLiteral: argument) ?? ""
        }
        return result
    }
}
