import Database
import Pages
import PostgresLanguage
import SQLText

/// Numbers that a client has drawn in this session.
struct DrawnNumbers {
    private(set) var last: Int64?
    private var numbers: [String: Int64] = [:]

    subscript(sequence: String) -> Int64? { self.numbers[sequence] }

    mutating func draw(_ number: Int64, of sequence: String) {
        self.last = number
        self.numbers[sequence] = number
    }
}

/// `nextval` and its kin. They write within the transaction, and its session keeps the numbers through a rollback.
extension Functions {
    func addSequences(_ connection: SQLiteConnection) throws {
        let facts = self.facts
        try self.strict(connection, "nextval", 1, isConstant: false) { [unowned connection] arguments in
            let name = NumberSequence.relation(Self.text(arguments[0]))
            let (number, step, counter) = try Self.next(name, connection)
            facts.sql?.noteDraw(number, step: step, of: counter)
            facts.drawn.draw(number, of: name)
            return .integer(number)
        }
        try connection.define("setval", atLeast: 2, isConstant: false) { [unowned connection] arguments in
            guard arguments[0] != .null else { return .null }
            let name = NumberSequence.relation(Self.text(arguments[0]))
            facts.sql?.hasSetSequence = true
            let isCalled = arguments.count < 3 || arguments[2] != .integer(0)
            guard case .integer(let number) = arguments[1] else {
                // ALTER SEQUENCE … RESTART.
                guard !isCalled else { return .null }
                return try Self.set(name, to: nil, isCalled: false, connection)
            }
            let result = try Self.set(name, to: number, isCalled: isCalled, connection)
            guard isCalled else { return result }
            facts.drawn.draw(number, of: name)
            let (counter, step) = try Self.counter(name, connection)
            facts.sql?.noteDraw(number, step: step, of: counter)
            return result
        }
        try self.strict(connection, "currval", 1, isConstant: false) { arguments in
            let name = NumberSequence.relation(Self.text(arguments[0]))
            guard let number = facts.drawn[name] else {
                throw FunctionError("55000", "currval of sequence \"\(name)\" is not yet defined in this session")
            }
            return .integer(number)
        }
        try connection.define("lastval", arguments: 0, isConstant: false) { _ in
            guard let number = facts.drawn.last else {
                throw FunctionError("55000", "lastval is not yet defined in this session")
            }
            return .integer(number)
        }
        try self.strict(connection, "pg_get_serial_sequence", 2, isConstant: false) { [unowned connection] arguments in
            let (table, column) = (NumberSequence.relation(Self.text(arguments[0])), Self.text(arguments[1]))
            let found = try Self.rows(
                """
                SELECT name FROM main.sqlite_schema WHERE type = 'table' AND instr(sql, ?1) UNION ALL SELECT ?4 \
                FROM main.sqlite_schema WHERE type = 'table' AND name = ?2 AND sql LIKE '%AUTOINCREMENT%' \
                AND (SELECT name FROM pragma_table_info(?2) WHERE pk = 1) = ?3
                """,
                [
                    .text(NumberSequence.mark(of: table, column)), .text(table), .text(column),
                    .text(NumberSequence.name(table, column)),
                ], connection)
            guard case .text(let name) = found.first?.first else { return .null }
            let (schema, plain) = QualifiedName.parts(name)
            return .text("\(identifier(schema)).\(identifier(plain))")
        }
        try self.strict(connection, "pg_relation", 1) { .text(NumberSequence.relation(Self.text($0[0]))) }
        // For the catalog: its limits, whose number it is, and how closely.
        try self.strict(connection, "pg_sequence_row", 1, isConstant: false) { [unowned connection] arguments in
            let name = Self.text(arguments[0])
            guard try Self.isSequence(name, connection) else {
                let table = try Self.numberedTable(name, connection)
                return try Self.rows(
                    """
                    SELECT json_array(1, 1, 9223372036854775807, 1, 0, (SELECT seq FROM main.sqlite_sequence WHERE name = ?1), ?1, \
                    (SELECT name FROM pragma_table_info(?1) WHERE pk = 1), iif(\(NumberSequence.isSerial), 'a', 'i')) \
                    FROM main.sqlite_schema t WHERE name = ?1
                    """, [table], connection)[0][0]
            }
            let definition = try Self.rows(
                "SELECT sql FROM main.sqlite_schema WHERE name = ?1", [arguments[0]], connection)[0][0]
            let owner = NumberSequence.owner(in: Self.text(definition))
            let query = """
                SELECT json_array(start_value, min_value, max_value, increment_by, cycle, CASE WHEN is_called THEN last_value \
                END, ?1, ?2, 'a') FROM \(SQLText.quoted(name))
                """
            let names = [owner?.table, owner?.column].map { $0.map { SQLValue.text($0) } ?? .null }
            return try Self.rows(query, names, connection).first?.first ?? .null
        }
    }

    private static func rows(
        _ sql: String, _ values: [SQLValue], _ connection: SQLiteConnection
    ) throws -> [[SQLValue]] {
        guard let statement = try connection.prepare(sql) else { return [] }
        for (index, value) in values.enumerated() { try statement.bind(value, at: index + 1) }
        var rows: [[SQLValue]] = []
        while try statement.step() { rows.append((0..<statement.columnCount).map { statement[column: $0] }) }
        return rows
    }

    private static func isSequence(_ name: String, _ connection: SQLiteConnection) throws -> Bool {
        let found = try self.rows(
            "SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND name = ?1 AND \(NumberSequence.isMarked)",
            [.text(name)], connection)
        return !found.isEmpty
    }

    /// The table whose key has a sequence of this name, if SQLite numbers it.
    private static func numberedTable(_ name: String, _ connection: SQLiteConnection) throws -> SQLValue {
        let found = try self.rows(
            """
            SELECT t.name FROM main.sqlite_schema t, pragma_table_info(t.name) c WHERE t.type = 'table' AND c.pk = 1 \
            AND instr(?1, t.name || '_') = 1 AND t.sql LIKE '%AUTOINCREMENT%' AND t.name || '_' || c.name || '_seq' = ?1
            """, [.text(name)], connection)
        guard let table = found.first?.first else {
            throw FunctionError("42P01", "relation \"\(name)\" does not exist")
        }
        return table
    }

    private static func counter(_ name: String, _ connection: SQLiteConnection) throws -> (SequenceCounter, step: Int64)
    {
        guard try self.isSequence(name, connection) else {
            return (SequenceCounter(table: self.text(try self.numberedTable(name, connection)), isKey: true), 1)
        }
        let row = try self.rows("SELECT increment_by FROM \(SQLText.quoted(name))", [], connection).first
        return (SequenceCounter(table: name, isKey: false), Int64(self.integer(row?.first ?? .null)))
    }

    private static func next(_ name: String, _ connection: SQLiteConnection) throws -> (
        Int64, step: Int64, SequenceCounter
    ) {
        guard try self.isSequence(name, connection) else {
            let table = try self.numberedTable(name, connection)
            let counter = SequenceCounter(table: self.text(table), isKey: true)
            let next = "UPDATE main.sqlite_sequence SET seq = seq + 1 WHERE name = ?1 RETURNING seq"
            if case .integer(let number) = try self.rows(next, [table], connection).first?.first {
                return (number, 1, counter)
            }
            _ = try self.rows("INSERT INTO main.sqlite_sequence (name, seq) VALUES (?1, 1)", [table], connection)
            return (1, 1, counter)
        }
        let row = try self.rows(
            "SELECT last_value, is_called, increment_by, min_value, max_value, cycle FROM \(SQLText.quoted(name))", [],
            connection)
        let numbers = (row.first ?? []).map { value in if case .integer(let value) = value { value } else { Int64(0) } }
        guard numbers.count == 6 else { throw FunctionError("55000", "sequence \"\(name)\" has no row") }
        let (last, increment, least, greatest) = (numbers[0], numbers[2], numbers[3], numbers[4])
        var number = last
        if numbers[1] != 0 {
            let (next, isOver) = last.addingReportingOverflow(increment)
            number = next
            if isOver || next > greatest || next < least {
                guard numbers[5] != 0 else {
                    let (word, bound) = increment > 0 ? ("maximum", greatest) : ("minimum", least)
                    throw FunctionError("2200H", "nextval: reached \(word) value of sequence \"\(name)\" (\(bound))")
                }
                number = increment > 0 ? least : greatest
            }
        }
        _ = try self.rows(
            "UPDATE \(SQLText.quoted(name)) SET last_value = ?1, is_called = 1", [.integer(number)], connection)
        return (number, increment, SequenceCounter(table: name, isKey: false))
    }

    /// - Parameter number: nil: where it began.
    private static func set(
        _ name: String, to number: Int64?, isCalled: Bool, _ connection: SQLiteConnection
    ) throws -> SQLValue {
        guard try self.isSequence(name, connection) else {
            let table = try self.numberedTable(name, connection)
            let last = (number ?? 1) &- (isCalled ? 0 : 1)
            let change = "UPDATE main.sqlite_sequence SET seq = ?2 WHERE name = ?1 RETURNING seq"
            if try self.rows(change, [table, .integer(last)], connection).isEmpty {
                _ = try self.rows(
                    "INSERT INTO main.sqlite_sequence (name, seq) VALUES (?1, ?2)", [table, .integer(last)], connection)
            }
            return .integer(number ?? 1)
        }
        let bound: SQLValue = number.map { .integer($0) } ?? .null
        let changed = try self.rows(
            """
            UPDATE \(SQLText.quoted(name)) SET last_value = coalesce(?1, start_value), is_called = ?2 \
            WHERE coalesce(?1, start_value) BETWEEN min_value AND max_value RETURNING last_value
            """, [bound, .integer(isCalled ? 1 : 0)], connection)
        guard let value = changed.first?.first else {
            throw FunctionError("22003", "setval: value \(number ?? 0) is out of bounds for sequence \"\(name)\"")
        }
        return value
    }
}
