import CPgQuery

/// A sequence is a table with one row, as in PostgreSQL. SQLite keeps the comment in its text, by which it is known, and whose
/// column it numbers. The key that SQLite numbers itself has none: the functions know its count by the name that it would have.
package struct NumberSequence {
    var name: String
    /// Dropped with this column's table.
    var owner: (table: String, column: String)?
    var start: Int64?
    var increment: Int64 = 1
    var least: Int64?
    var greatest: Int64?
    var cycles = false

    init(_ name: String, of owner: (table: String, column: String)? = nil) {
        self.name = name
        self.owner = owner
    }

    /// As PostgreSQL calls that of a numbered column.
    package static func name(_ table: String, _ column: String) -> String { "\(table)_\(column)_seq" }

    package static let mark = "/* SEQUENCE"

    package static func mark(of table: String, _ column: String) -> String {
        "\(self.mark) OF \(quoted(table)).\(quoted(column)) */"
    }

    /// From a sequence's text.
    package static func owner(in definition: String) -> (table: String, column: String)? {
        let parts = definition.split(separator: "\(self.mark) OF \"", maxSplits: 1)
        let names =
            parts.count == 2 ? parts[1].split(separator: "\" */", maxSplits: 1)[0].split(separator: "\".\"") : []
        return names.count == 2 ? (String(names[0]), String(names[1])) : nil
    }

    /// The sequence that a column's default draws from.
    static func drawn(by defaultValue: String) -> String? {
        guard let start = defaultValue.firstRange(of: "nextval('") else { return nil }
        return self.relation(String(defaultValue[start.upperBound...].prefix { $0 != "'" }))
    }

    /// A default that draws from a sequence, as PostgreSQL has it.
    package static func shown(_ defaultValue: String) -> String {
        guard let name = self.drawn(by: defaultValue) else { return defaultValue }
        let (schema, plain) = QualifiedName.parts(name)
        return "nextval('\(identifier(schema)).\(identifier(plain))'::regclass)"
    }

    /// The relation that a text names.
    package static func relation(_ text: String) -> String {
        let (schema, name) = QualifiedName.read(text)
        return QualifiedName.full(schema, name)
    }

    static func definition(_ name: String, of owner: (table: String, column: String)?) -> String {
        """
        CREATE TABLE \(quoted(name)) \(owner.map { self.mark(of: $0.table, $0.column) } ?? "\(self.mark) */") (last_value BIGINT NOT NULL, log_cnt BIGINT NOT NULL, \
        is_called BOOLEAN NOT NULL, start_value BIGINT NOT NULL, increment_by BIGINT NOT NULL, min_value BIGINT NOT NULL, \
        max_value BIGINT NOT NULL, cycle BOOLEAN NOT NULL)
        """
    }

    func sql() throws -> [String] {
        guard self.increment != 0 else { throw LanguageError("22023", "INCREMENT must not be zero") }
        let isDown = self.increment < 0
        let least = self.least ?? (isDown ? .min : 1)
        let greatest = self.greatest ?? (isDown ? -1 : .max)
        let start = self.start ?? (isDown ? greatest : least)
        guard least < greatest else {
            throw LanguageError("22023", "MINVALUE (\(least)) must be less than MAXVALUE (\(greatest))")
        }
        guard (least...greatest).contains(start) else {
            throw LanguageError("22023", "START value (\(start)) is not between MINVALUE and MAXVALUE")
        }
        return [
            Self.definition(self.name, of: self.owner),
            """
            INSERT INTO \(quoted(self.name)) VALUES (\(start), 0, 0, \(start), \(self.increment), \(least), \(greatest), \
            \(self.cycles ? 1 : 0))
            """,
        ]
    }

    /// What CREATE SEQUENCE, or a column's GENERATED … AS IDENTITY, says in brackets.
    /// - Returns: whom the sequence is to belong to, where that is said: nil within for nobody.
    @discardableResult
    mutating func take(_ options: [Node]) throws -> (table: String, column: String)?? {
        var owner: (table: String, column: String)??
        for node in options where node.kind == PG_QUERY__NODE__NODE_DEF_ELEM {
            let option = node.option
            func number() throws -> Int64 {
                guard let value = option.arg?.wholeNumber else {
                    throw LanguageError("22023", "\(text(option.defname)) takes a whole number")
                }
                return value
            }
            switch text(option.defname) {
            case "start": self.start = try number()
            case "increment": self.increment = try number()
            case "minvalue": self.least = option.arg == nil ? nil : try number()
            case "maxvalue": self.greatest = option.arg == nil ? nil : try number()
            case "cycle": self.cycles = option.arg.map { $0.pointee.boolean?.pointee.boolval != 0 } ?? true
            case "owned_by":
                guard let names = option.arg?.pointee.list?.pointee else { continue }
                let path = strings(names.items, names.n_items)
                // Both are in one schema.
                owner =
                    path.count < 2 ? .some(nil) : (QualifiedName.beside(self.name, path[path.count - 2]), path.last!)
            default: continue
            }
        }
        if let owner { self.owner = owner }
        return owner
    }
}

extension Translator {
    func createSequence(_ statement: PgQuery__CreateSeqStmt) throws -> Statement {
        var sequence = NumberSequence(try self.newName(statement.sequence.pointee))
        if statement.if_not_exists != 0, self.schema.tables[sequence.name] != nil {
            return Statement(skipping: "CREATE SEQUENCE")
        }
        try sequence.take(list(statement.options, statement.n_options))
        return Statement(action: .run(writes: true), sql: try sequence.sql(), tag: "CREATE SEQUENCE", columns: [])
    }

    func alterSequence(_ statement: PgQuery__AlterSeqStmt) throws -> Statement {
        let name = self.name(statement.sequence.pointee)
        let options = list(statement.options, statement.n_options)
        var result = Statement(action: .run(writes: true), tag: "ALTER SEQUENCE", columns: [])
        var changes: [String] = []
        var sequence = NumberSequence(name)
        if let owner = try sequence.take(options), self.schema.tables[name] != nil {
            result.redefinitions = [
                .init(table: name, definition: NumberSequence.definition(name, of: owner), place: 0)
            ]
        }
        for node in options where node.kind == PG_QUERY__NODE__NODE_DEF_ELEM {
            let option = node.option
            switch text(option.defname) {
            case "restart":
                let start = option.arg?.wholeNumber.map { "\($0)" }
                result.sql.append("SELECT setval(\(literal(quoted(name))), \(start ?? "NULL"), 0)")
            case "start": changes.append("start_value = \(sequence.start ?? 1)")
            case "increment": changes.append("increment_by = \(sequence.increment)")
            case "minvalue": changes.append("min_value = \(sequence.least ?? 1)")
            case "maxvalue": changes.append("max_value = \(sequence.greatest ?? .max)")
            case "cycle": changes.append("cycle = \(sequence.cycles ? 1 : 0)")
            default: continue
            }
        }
        if !changes.isEmpty { result.sql.append("UPDATE \(quoted(name)) SET \(changes.joined(separator: ", "))") }
        return result
    }

    /// What begins a table's numbers anew.
    func restarts(of table: String) -> [String] {
        let columns = self.schema.tables[table]?.columns ?? []
        let isNumbered = self.schema.tables[table]?.definition.contains("AUTOINCREMENT") ?? false
        let own = isNumbered ? columns.filter { $0.keyPlace == 1 }.map { NumberSequence.name(table, $0.name) } : []
        return (own + self.sequences(of: table)).map { "SELECT setval(\(literal(quoted($0))), NULL, 0)" }
    }

    /// Those that go with a table.
    func sequences(of table: String) -> [String] {
        let mark = "\(NumberSequence.mark) OF \(quoted(table))."
        return self.schema.tables.filter { $0.value.definition.contains(mark) }.map(\.key).sorted()
    }

    /// What would be in the sequence of a key that SQLite numbers.
    func ownSequence(_ name: String) -> Query? {
        let table = self.schema.tables.first { table in
            table.value.definition.contains("AUTOINCREMENT")
                && table.value.columns.contains { $0.keyPlace == 1 && NumberSequence.name(table.key, $0.name) == name }
        }
        guard let table else { return nil }
        let count = "FROM sqlite_sequence WHERE name = \(literal(table.key))"
        return Query(
            sql: """
                (SELECT coalesce((SELECT seq \(count)), 1) AS last_value, 0 AS log_cnt, EXISTS (SELECT 1 \(count)) AS is_called)
                """,
            columns: [
                OutputColumn(name: "last_value", type: .int8), OutputColumn(name: "log_cnt", type: .int8),
                OutputColumn(name: "is_called", type: .bool),
            ])
    }

    /// `nextval` and its kin: a sequence is named by a text, or by a text that is cast to `regclass`.
    func sequenceCall(_ name: String, _ nodes: [Node]) throws -> Expression {
        guard let first = nodes.first else {
            throw LanguageError("42883", "function \(name) has too few arguments")
        }
        // Drawing a number writes it down.
        if name != "currval" { self.locksRows = true }
        let isCast = first.kind == PG_QUERY__NODE__NODE_TYPE_CAST
        let node = isCast ? first.cast.arg! : first
        let named = try node.constantText.map(self.named) ?? self.expression(node, expecting: .text).sql
        let rest = try nodes.dropFirst().map { try self.expression($0).sql }
        return Expression("\(name)(\(([named] + rest).joined(separator: ", ")))", .int8)
    }
}
