import Database
import PostgresLanguage
import SQLText

/// What SQLite's JSON functions lack.
extension Functions {
    func addJSON(_ connection: SQLiteConnection) throws {
        try self.addJSONAccess(connection)
        try self.addJSONChanges(connection)
        // Of values in their JSON form: an object of names and values, an array. `style`: `row` without blanks, `build` as
        // json_build_object writes them, `jsonb`.
        try connection.define("pg_json", atLeast: 2) { arguments in
            // Of a value whose type is not known SQLite's is taken.
            if arguments[1] == .text("unknown"), case .text = arguments[0] {
            } else if arguments[1] == .text("unknown") {
                return .text(arguments[0] == .null ? "null" : Self.text(arguments[0]))
            }
            var type = PostgresType(declaration: Self.text(arguments[1]))
            if arguments.count > 3 {
                type.length = Self.integer(arguments[2])
                type.scale = Self.integer(arguments[3])
            }
            return .text(try Self.json(arguments[0], as: type))
        }
        try connection.define("pg_json_object", atLeast: 1) { arguments in
            guard arguments.count % 2 == 1 else {
                throw FunctionError("22023", "argument list must have even number of elements")
            }
            let members = try stride(from: 1, to: arguments.count, by: 2).map { index in
                guard arguments[index] != .null else {
                    throw FunctionError("22023", "argument \(index): key must not be null")
                }
                return (Self.text(arguments[index]), Self.text(arguments[index + 1]))
            }
            return .text(try Self.object(members, style: Self.text(arguments[0])))
        }
        try connection.define("pg_json_array", atLeast: 1) { arguments in
            let text = "[" + arguments.dropFirst().map(Self.text).joined(separator: ", ") + "]"
            return .text(Self.text(arguments[0]) == "jsonb" ? try Self.document(text).description : text)
        }
        try connection.defineAggregate("pg_json_object_agg") { rows in
            guard let first = rows.first else { return .null }
            let members = try rows.map { row in
                guard row.count == 3 else { throw FunctionError("42883", "the function has too few arguments") }
                guard row[1] != .null else { throw FunctionError("22023", "field name must not be null") }
                return (Self.text(row[1]), Self.text(row[2]))
            }
            return .text(try Self.object(members, style: Self.text(first[0])))
        }
    }

    private static func object(_ members: [(String, String)], style: String) throws -> String {
        let (colon, comma) = style == "row" ? (":", ",") : (" : ", ", ")
        let inner = members.map { JSONDocument.quoted($0.0) + colon + $0.1 }.joined(separator: comma)
        switch style {
        case "jsonb": return try self.document("{\(inner)}").description
        case "agg": return "{ \(inner) }"
        default: return "{\(inner)}"
        }
    }

    private static func document(_ text: String) throws -> JSONDocument {
        do { return try JSONDocument(text) } catch { throw FunctionError(error.code, error.message) }
    }

    private static func document(_ value: SQLValue) throws -> JSONDocument { try self.document(self.text(value)) }

    /// The JSON text of a value of a type.
    static func json(_ value: SQLValue, as type: PostgresType) throws -> String {
        guard let text = WireValue.text(value, as: type) else { return "null" }
        if type.isArray {
            let element = PostgresType(type.kind)
            let items = try ArrayText.decode(text).map { item in
                try item.map { try self.json(SQLValue(try Constant($0, as: element)), as: element) } ?? "null"
            }
            return "[" + items.joined(separator: ",") + "]"
        }
        switch type.kind {
        case .bool: return text == "t" ? "true" : "false"
        case .json, .jsonb: return text
        case .int2, .int4, .int8, .float4, .float8, .numeric:
            return text.first?.isLetter ?? true || text.hasPrefix("-I") ? JSONDocument.quoted(text) : text
        case .timestamp where text.hasSuffix("infinity"), .timestamptz where text.hasSuffix("infinity"):
            return JSONDocument.quoted(text)
        case .timestamp: return JSONDocument.quoted(text.replacing(" ", with: "T", maxReplacements: 1))
        case .timestamptz:
            return JSONDocument.quoted(text.replacing(" ", with: "T", maxReplacements: 1) + ":00")
        default: return JSONDocument.quoted(text)
        }
    }

    // MARK: Parts

    private func addJSONAccess(_ connection: SQLiteConnection) throws {
        func slice(_ value: SQLValue) -> JSONSlice { JSONSlice(Self.text(value)) }
        /// What a key or a place, or a path finds.
        func found(_ arguments: [SQLValue]) -> JSONSlice? {
            let whole = slice(arguments[0])
            if case .integer(let place) = arguments[1] { return whole.element(Int(place)) }
            return whole.member(Self.text(arguments[1]))
        }
        func found(byPath arguments: [SQLValue]) throws -> JSONSlice? {
            slice(arguments[0]).found(at: try ArrayText.decode(Self.text(arguments[1])))
        }
        try self.strict(connection, "pg_json_get", 2) { found($0).map { .text($0.json) } ?? .null }
        try self.strict(connection, "pg_json_get_text", 2) { found($0)?.text.map { .text($0) } ?? .null }
        try self.strict(connection, "pg_json_path", 2) { try found(byPath: $0).map { .text($0.json) } ?? .null }
        try self.strict(connection, "pg_json_path_text", 2) { try found(byPath: $0)?.text.map { .text($0) } ?? .null }
        try self.strict(connection, "pg_json_typeof", 1) { .text(slice($0[0]).kind) }
        try self.strict(connection, "pg_json_array_length", 1) { arguments in
            let whole = slice(arguments[0])
            guard whole.isArray else {
                throw FunctionError("22023", "cannot get array length of a \(whole.isObject ? "non-array" : "scalar")")
            }
            return .integer(Int64(whole.elements.count))
        }
        try self.strict(connection, "pg_json_has", 2) { arguments in
            let (whole, key) = (slice(arguments[0]), Self.text(arguments[1]))
            func isKey(_ part: JSONSlice) -> Bool { part.kind == "string" && part.text?.isExactly(key) ?? false }
            let isThere =
                whole.isArray
                ? whole.elements.contains(where: isKey) : whole.member(key) != nil || isKey(whole)
            return .integer(isThere ? 1 : 0)
        }
        // As SQLite's `json_each` takes it: `[[name, JSON text, text], …]`.
        try self.strict(connection, "pg_json_parts", 2) { arguments in
            let (whole, name) = (slice(arguments[0]), Self.text(arguments[1]))
            let isOfArray = name.contains("elements")
            guard isOfArray ? whole.isArray : whole.isObject else {
                throw FunctionError(
                    "22023",
                    isOfArray
                        ? "cannot extract elements from \(whole.isObject ? "an object" : "a scalar")"
                        : "cannot call \(name) on \(whole.isArray ? "an array" : "a scalar")")
            }
            let parts = isOfArray ? whole.elements.map { ("", $0) } : whole.members.map { ($0.key, $0.value) }
            let items = parts.map { key, value in
                let text = value.text.map(Self.jsonString) ?? "null"
                return "[\(Self.jsonString(key)),\(Self.jsonString(value.json)),\(text)]"
            }
            return .text("[" + items.joined(separator: ",") + "]")
        }
        for name in [JSONContainment.current, JSONContainment.legacy] {
            try self.strict(connection, name, 2) { arguments in
                let (whole, part) = (try Self.document(arguments[0]), try Self.document(arguments[1]))
                return .integer(whole.contains(part, searchesNestedArrays: name == JSONContainment.legacy) ? 1 : 0)
            }
        }
        // By this they are compared.
        try self.strict(connection, "pg_json_key", 1) { .blob(try Self.document($0[0]).sortingKey) }
    }

    // MARK: Changes

    private func addJSONChanges(_ connection: SQLiteConnection) throws {
        func result(_ document: JSONDocument) -> SQLValue { .text(document.description) }
        try self.strict(connection, "pg_json_join", 2) { arguments in
            result(try Self.document(arguments[0]).joined(with: try Self.document(arguments[1])))
        }
        // A name, a place, or names.
        try self.strict(connection, "pg_json_without", nil, atLeast: 2) { arguments in
            let whole = try Self.document(arguments[0])
            if case .integer(let place) = arguments[1] { return result(try whole.without(place: Int(place))) }
            let names =
                arguments.count > 2
                ? try ArrayText.decode(Self.text(arguments[1])).compactMap { $0 } : [Self.text(arguments[1])]
            return result(try whole.without(names: names))
        }
        try self.strict(connection, "pg_json_without_path", 2) { arguments in
            let path = try ArrayText.decode(Self.text(arguments[1]))
            return result(try Self.document(arguments[0]).changed(at: path[...], to: nil, .remove))
        }
        for (name, change, flag) in [
            ("pg_json_set", JSONDocument.Change.set, JSONDocument.Change.replace), ("pg_json_insert", .before, .after),
        ] {
            try self.strict(connection, name, 4) { arguments in
                let path = try ArrayText.decode(Self.text(arguments[1]))
                // The flag: whether what is missing is made; whether it goes behind the place.
                let isFlagged = Self.integer(arguments[3]) != 0
                return result(
                    try Self.document(arguments[0]).changed(
                        at: path[...], to: try Self.document(arguments[2]),
                        name == "pg_json_set" ? (isFlagged ? change : flag) : (isFlagged ? flag : change)))
            }
        }
        try self.strict(connection, "pg_json_strip", 1) { result(try Self.document($0[0]).withoutNulls) }
        try self.strict(connection, "jsonb_pretty", 1) { .text(try Self.document($0[0]).pretty()) }
    }
}
