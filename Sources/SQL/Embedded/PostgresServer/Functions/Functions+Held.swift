import Database

/// Rows that one part of a statement leaves for its other parts: those of a query or a write in WITH, by its number, and those
/// that a table had before it was written, by the table's name.
struct HeldRows {
    /// The rows that pass between the parts of a writing `WITH` take at most this much, counting 24 bytes for each
    /// value plus its text. More is refused with `54000`.
    private static let maxBytes = 256 << 20

    /// Row after row.
    private(set) var values: [SQLValue: [SQLValue]] = [:]
    private var bytes = 0

    mutating func add(_ values: some Sequence<SQLValue>, to key: SQLValue) throws {
        for value in values {
            self.bytes += value.size
            guard self.bytes <= Self.maxBytes else {
                throw FunctionError(
                    "54000", "the parts of a statement hold \(Self.maxBytes >> 20) MiB of rows for each other at most")
            }
            self.values[key, default: []].append(value)
        }
    }
}

extension Functions {
    func addHeldRows(_ connection: SQLiteConnection) throws {
        let facts = self.facts
        try connection.define("pg_hold", atLeast: 1, isConstant: false) { arguments in
            try facts.held.add(arguments.dropFirst(), to: arguments[0])
            return .null
        }
        // A JSON array with an element for each row of so many columns, for `json_each` to count.
        try connection.define("pg_held_rows", arguments: 2, isConstant: false) { arguments in
            let count = (facts.held.values[arguments[0]]?.count ?? 0) / max(1, Self.integer(arguments[1]))
            return .text(count == 0 ? "[]" : "[" + String(repeating: "0,", count: count - 1) + "0]")
        }
        try connection.define("pg_held", arguments: 2, isConstant: false) { arguments in
            let (values, place) = (facts.held.values[arguments[0]] ?? [], Self.integer(arguments[1]))
            return values.indices.contains(place) ? values[place] : .null
        }
        try connection.define("pg_touch", arguments: 2, isConstant: false) { [unowned connection] arguments in
            guard case .text(let table) = arguments[0], case .integer(let row) = arguments[1] else { return .null }
            return .integer(connection.touch(row, of: table) ? 1 : 0)
        }
        try connection.define("pg_touched", arguments: 2, isConstant: false) { [unowned connection] arguments in
            guard case .text(let table) = arguments[0], case .integer(let row) = arguments[1] else { return .null }
            return .integer(connection.touched[table]?.contains(row) ?? false ? 1 : 0)
        }
    }
}
