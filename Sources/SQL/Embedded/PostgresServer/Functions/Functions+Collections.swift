import Database
import PostgresLanguage

/// Aggregates that gather values.
extension Functions {
    /// `pg_collect(form, flags, value, separator, key…)`: the values of many rows in one, in the order of their keys. `form`:
    /// the type of an array's elements, `int4[]`; or what they become one of, `text`, `bytea`, `json`, `jsonb`; `rows` is JSON
    /// with each on a line. One more key than `flags` describes is what DISTINCT compares in place of the value.
    func addCollections(_ connection: SQLiteConnection) throws {
        try connection.defineAggregate("pg_collect") { rows in
            guard let first = rows.first else { return .null }
            let flags = first.count > 3 ? Array(Self.text(first[1])) : []
            guard !flags.isEmpty, flags.count <= first.count - 3 else {
                throw FunctionError("42883", "the function has too few arguments")
            }
            let form = Self.text(first[0])
            var rows = rows
            let hasIdentity = first.count > flags.count + 3
            func key(_ row: [SQLValue]) -> SQLValue {
                if hasIdentity { return row[row.count - 1] }
                // Numbers that are texts have another order than these.
                return form.hasPrefix("numeric") && row[2] != .null
                    ? .blob(DecimalKey.bytes(of: row[2].constant)) : row[2]
            }
            if form == "text" || form == "bytea" { rows.removeAll { $0[2] == .null } }
            if flags[0] == "D" {
                // PostgreSQL sorts them to find those that are alike.
                var seen: Set<SQLValue> = []
                rows = rows.filter { seen.insert(key($0)).inserted }
                if flags.count == 1 { rows.sort { Self.isBefore(key($0), key($1), "a") ?? false } }
            }
            if flags.count > 1 {
                rows = rows.enumerated().sorted { one, other in
                    for (key, flag) in flags.dropFirst().enumerated() {
                        let (left, right) = (one.element[4 + key], other.element[4 + key])
                        if let isBefore = Self.isBefore(left, right, flag) { return isBefore }
                    }
                    return one.offset < other.offset
                }.map(\.element)
            }
            switch form {
            case "json", "jsonb", "rows":
                let text = "[" + rows.map { Self.text($0[2]) }.joined(separator: form == "rows" ? ", \n " : ", ") + "]"
                return form == "jsonb" ? SQLValue(try Constant(text, as: PostgresType(.jsonb))) : .text(text)
            case "text", "bytea":
                guard !rows.isEmpty else { return .null }
                let bytes = rows.enumerated().reduce(into: [UInt8]()) { out, row in
                    out += (row.offset > 0 ? Self.bytes(row.element[3]) : []) + Self.bytes(row.element[2])
                }
                return form == "text" ? .text(String(decoding: bytes, as: UTF8.self)) : .blob(bytes)
            default:
                var type = PostgresType(declaration: form)
                type.isArray = false
                // Moments are kept in UTC within arrays.
                if type.kind == .timestamptz { type = PostgresType(.timestamp) }
                return .text(ArrayText.encode(rows.map { WireValue.text($0[2], as: type) }))
            }
        }
    }

    /// Nil where they are alike. `flag`: `a`, `b` ascending, `d`, `e` descending; `b`, `d` with NULL first.
    private static func isBefore(_ one: SQLValue, _ other: SQLValue, _ flag: Character) -> Bool? {
        if one == other { return nil }
        if one == .null { return flag == "b" || flag == "d" }
        if other == .null { return flag == "a" || flag == "e" }
        if self.precedes(one, other) { return flag == "a" || flag == "b" }
        return self.precedes(other, one) ? flag == "d" || flag == "e" : nil
    }
}
