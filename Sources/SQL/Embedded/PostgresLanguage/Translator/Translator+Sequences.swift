import CPgQuery
import SQLText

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
    /// The greatest value of the type that `AS` names.
    var typeLimit = Int64.max

    init(_ name: String, of owner: (table: String, column: String)? = nil) {
        self.name = name
        self.owner = owner
    }

    /// 1, 2, 3 and so on, up to the end of an integer type: as SQLite numbers a key itself.
    var countsFromOne: Bool {
        (self.start ?? 1) == 1 && (self.least ?? 1) == 1 && self.increment == 1 && !self.cycles
            && [32_767, 2_147_483_647, .max].contains(self.greatest ?? .max)
    }

    /// As PostgreSQL calls that of a numbered column.
    package static func name(_ table: String, _ column: String) -> String { "\(table)_\(column)_seq" }

    static let mark = "/* SEQUENCE"

    /// Tells a `serial` key from an identity, where SQLite numbers it.
    static let serialClause = "CONSTRAINT \"numbered serial\" NOT NULL"
    /// The condition that a row `t` of `sqlite_schema` has such a key.
    package static let isSerial = "instr(t.sql, 'AUTOINCREMENT \(Self.serialClause)') > 0"
    /// The condition that a row of `sqlite_schema` is a sequence.
    package static let isMarked = Catalog.isMarked(Self.mark)

    package static func mark(of table: String, _ column: String) -> String {
        "\(self.mark) OF \(CommentText.escaped("\(quoted(table)).\(quoted(column))")) */"
    }

    /// From a sequence's text.
    package static func owner(in definition: String) -> (table: String, column: String)? {
        guard let marker = SQLPiece.markers(of: definition).first(where: { $0.startsExactly(with: self.mark) })
        else { return nil }
        let pieces = SQLPiece.all(in: CommentText.unescaped(String(marker.dropFirst(2))))
        let names = pieces.compactMap { content(ofQuoted: $0.text) }
        return names.count == 2 ? (names[0], names[1]) : nil
    }

    /// The sequence that a column's default draws from.
    static func drawn(by defaultValue: String) -> String? {
        let pieces = SQLPiece.all(in: defaultValue)
        let call = zip(pieces, pieces.dropFirst()).first { $0.0.kind == .code && $0.0.text.hasSuffix("nextval(") }
        return call.flatMap { content(ofLiteral: $0.1.text) }.map(self.relation)
    }

    /// A default that draws from a sequence, as PostgreSQL has it.
    package static func shown(_ defaultValue: String, path: [String]) -> String {
        guard let name = self.drawn(by: defaultValue) else { return defaultValue }
        let shown = QualifiedName.shown(ShortName.ofRelation(name), path: path)
        return "nextval(\(literal(shown))::regclass)"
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
        let least = self.least ?? (isDown ? -self.typeLimit - 1 : 1)
        let greatest = self.greatest ?? (isDown ? -1 : self.typeLimit)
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

    /// Creates it in place of the count of a key that SQLite has numbered so far.
    func sql(continuingKeyOf table: String, in schema: Schema) throws -> [String] {
        let count = schema.keyCount(of: table)
        return try self.sql() + [
            "UPDATE \(quoted(self.name)) SET last_value = seq, is_called = 1 \(count) AND seq > 0", "DELETE \(count)",
        ]
    }

    /// What CREATE SEQUENCE, or a column's GENERATED … AS IDENTITY, says in brackets.
    /// - Returns: whom the sequence is to belong to, where that is said: nil within for nobody.
    @discardableResult
    mutating func take(_ options: [Node], isAltered: Bool = false) throws -> (table: String, column: String)?? {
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
            case "as":
                let type = option.arg.map { strings($0.typeName.names, $0.typeName.n_names) }?.last ?? ""
                guard let limit = ["int2": 32_767, "int4": 2_147_483_647, "int8": Int64.max][type] else {
                    throw LanguageError("22023", "sequence type must be smallint, integer, or bigint")
                }
                self.typeLimit = limit
            case "sequence_name":
                let name = option.arg.flatMap { strings($0.list.items, $0.list.n_items).last }
                self.name = name.map { QualifiedName.beside(self.name, $0) } ?? self.name
            case "restart" where isAltered: continue
            // Numbers are drawn one at a time.
            case "cache": continue
            case let name: throw LanguageError.unsupported("\(name.uppercased()) of a sequence here")
            }
        }
        if let owner { self.owner = owner }
        return owner
    }
}

extension Translator {
    func createSequence(_ statement: PgQuery__CreateSeqStmt) throws -> Statement {
        guard text(statement.sequence.pointee.relpersistence) != "t" else {
            throw LanguageError.unsupported("a temporary sequence")
        }
        var sequence = NumberSequence(try self.newName(statement.sequence.pointee))
        if statement.if_not_exists != 0, self.schema.tables[sequence.name] != nil {
            return Statement(skipping: "CREATE SEQUENCE")
        }
        try sequence.take(list(statement.options, statement.n_options))
        return Statement(action: .run(writes: true), sql: try sequence.sql(), tag: "CREATE SEQUENCE", columns: [])
    }

    func alterSequence(_ statement: PgQuery__AlterSeqStmt) throws -> Statement {
        let name = self.name(statement.sequence.pointee)
        if statement.missing_ok != 0, self.kind(of: name) == nil { return Statement(skipping: "ALTER SEQUENCE") }
        let options = list(statement.options, statement.n_options)
        var result = Statement(action: .run(writes: true), tag: "ALTER SEQUENCE", columns: [])
        var changes: [String] = []
        var sequence = NumberSequence(name)
        if let owner = try sequence.take(options, isAltered: true), self.schema.tables[name] != nil {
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
            // A key that SQLite numbers is bounded by its column's type. Of several assignments SQLite takes the last.
            case "as" where self.schema.tables[name] != nil:
                let isAtLimit = "max_value IN (32767, 2147483647, 9223372036854775807)"
                changes.insert("max_value = iif(\(isAtLimit), \(sequence.typeLimit), max_value)", at: 0)
            case "cycle": changes.append("cycle = \(sequence.cycles ? 1 : 0)")
            default: continue
            }
        }
        // RESTART goes by the new start and limits.
        if !changes.isEmpty {
            result.sql.insert("UPDATE \(quoted(name)) SET \(changes.joined(separator: ", "))", at: 0)
        }
        return result
    }

    /// What begins a table's numbers anew.
    func restarts(of table: String) -> [String] {
        let own = self.schema.tables[table]?.keySequences(of: table) ?? []
        return (own + self.sequences(of: table)).map { "SELECT setval(\(literal(quoted($0))), NULL, 0)" }
    }

    /// Those that go with a table.
    func sequences(of table: String) -> [String] {
        self.schema.tables.filter {
            $0.value.isSequence && NumberSequence.owner(in: $0.value.definition)?.table == table
        }
        .map(\.key).sorted()
    }

    /// Those that a column owns and no other one draws from, once the table has no key that SQLite numbers.
    func sequences(of table: String, goingWith column: Schema.Column) -> [String] {
        let isKey = column.keyPlace == 1 && self.schema.tables[table]?.isAutoIncrement == true
        let owned = self.sequences(of: table).filter {
            NumberSequence.owner(in: self.schema.tables[$0]!.definition)?.column == column.name
        }
        let others = self.schema.tables.flatMap { name, other in
            other.columns.filter { name != table || $0.name != column.name }
        }
        let used = Set(others.compactMap { $0.defaultValue.flatMap(NumberSequence.drawn) })
        return (owned + (isKey ? [NumberSequence.name(table, column.name)] : [])).filter { !used.contains($0) }
    }

    /// What would be in the sequence of a key that SQLite numbers.
    func ownSequence(_ name: String) -> Query? {
        let table = self.schema.tables.first { $0.value.keySequences(of: $0.key).contains(name) }
        guard let table else { return nil }
        let count = self.schema.keyCount(of: table.key) + " AND seq > 0"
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

extension Schema.Table {
    /// The name of the sequence of a key that SQLite numbers, or none.
    func keySequences(of table: String) -> [String] {
        guard self.isAutoIncrement else { return [] }
        return self.columns.filter { $0.keyPlace == 1 }.map { NumberSequence.name(table, $0.name) }
    }
}

extension Schema {
    /// The clauses that find the last key that SQLite gave a row. Temporary tables have a list of their own, which hides the other.
    fileprivate func keyCount(of table: String) -> String {
        "FROM \(self.temporary[table] == nil ? "main" : "temp").sqlite_sequence WHERE name = \(literal(table))"
    }
}
