import SQLText

/// What the translator has to know of the tables.
package struct Schema: Sendable {
    package struct Column: Sendable {
        package var name: String
        package var type: PostgresType
        /// SQL for what stands where no value is given; nil: NULL, or a number that SQLite makes.
        package var defaultValue: String?
        package var isNotNull: Bool
        /// Its number in the primary key, from 1; 0: not part of it.
        package var keyPlace: Int
        /// It is computed from others.
        package var isGenerated = false
        /// See `PostgresType.isLoose`.
        package var isLoose = false

        package init(
            name: String, type: PostgresType, defaultValue: String? = nil, isNotNull: Bool = false, keyPlace: Int = 0
        ) {
            self.name = name
            self.type = type
            self.defaultValue = defaultValue
            self.isNotNull = isNotNull
            self.keyPlace = keyPlace
        }
    }

    package struct Index: Sendable {
        /// Empty names stand for expressions.
        package var columns: [String] = []
        /// Each row has other values of its columns: it is not partial.
        package var isUnique: Bool
        package var constraint: Constraint?
        /// Of a constraint that is DEFERRABLE, and so has no unique index: INITIALLY DEFERRED.
        package var isDeferred = false
        /// As SQLite keeps it; empty where it made the index itself.
        package var definition = ""

        /// What an index is there for, if it is more than an index.
        package enum Constraint: Sendable { case primaryKey, unique }

        package init(isUnique: Bool, constraint: Constraint?) {
            self.isUnique = isUnique
            self.constraint = constraint
        }
    }

    package struct Table: Sendable {
        package var columns: [Column]
        /// As SQLite keeps it.
        package private(set) var definition = ""
        /// The comments that the translator left in the definition.
        private(set) var markers: [String] = []
        /// Of a primary key that was made with the table.
        package private(set) var keyName = ""
        package private(set) var disabledTriggers: [DisabledTriggers] = []
        /// Their definitions.
        package var triggers: [String] = []
        /// SQLite numbers its key, and never gives a number twice.
        private(set) var isAutoIncrement = false
        package private(set) var foreignKeys: [TableDefinition.Listed] = []
        /// By name; those that SQLite made itself begin with `sqlite_`.
        package var indexes: [String: Index] = [:]
        /// The names of its `EqualityIndex`es, which are not among `indexes`.
        var hiddenIndexes: Set<String> = []
        /// SQLite defined it, and nothing limits its `integer` or `smallint` columns to their range.
        var hasWideIntegers = false
        /// Of a view: what it reads itself, the columns of each table or view.
        package var reads: [String: Set<String>] = [:]

        package init(columns: [Column]) { self.columns = columns }

        package mutating func define(_ name: String, as definition: String) {
            self.definition = definition
            self.markers = SQLPiece.markers(of: definition)
            self.keyName = KeyName.of(name, markers: self.markers)
            self.disabledTriggers = self.markers.compactMap(DisabledTriggers.init)
            self.isAutoIncrement = SQLPiece.code(of: definition.uppercased(), contains: "AUTOINCREMENT")
            guard definition.containsExactly("REFERENCES") else { return }
            self.foreignKeys =
                TableDefinition(definition)?.listed(of: name).filter { $0.kind == .foreignKey } ?? []
        }

        /// Only what `define` has found out.
        package var bare: Table {
            var table = self
            table.columns = []
            table.indexes = [:]
            table.reads = [:]
            table.triggers = []
            return table
        }

        fileprivate mutating func forget(_ name: String) {
            self.foreignKeys.removeAll { $0.target == name }
            self.reads[name] = nil
        }

        package var isView: Bool { self.definition.hasPrefix("CREATE VIEW") }
        var isVirtual: Bool { self.definition.hasPrefix("CREATE VIRTUAL TABLE") }
        var hasRowID: Bool { !SQLPiece.code(of: self.definition.uppercased(), contains: "WITHOUT ROWID") }
        var isMaterialized: Bool { self.markers.contains(MaterializedView.mark) }
        var isSequence: Bool { self.markers.contains { $0.startsExactly(with: NumberSequence.mark) } }
        func column(_ name: String) -> Column? { self.columns.first { $0.name == name } }

        /// Its key, where SQLite would number the rows and PostgreSQL has to be given a value. Tables that came from SQLite
        /// may rely on numbers.
        var givenKey: Column? { self.isAutoIncrement ? nil : self.integerKey }

        /// A key that was declared in PostgreSQL's language, and is SQLite's rowid. SQLite makes a number where it is given NULL.
        var integerKey: Column? {
            guard
                ["int2", "int4", "int8"].contains(where: {
                    self.definition.contains("INTEGER CONSTRAINT \"\($0)\" PRIMARY KEY")
                })
            else { return nil }
            return self.columns.first { $0.keyPlace == 1 }
        }

        /// `GENERATED ALWAYS AS IDENTITY`, as SQLite keeps it.
        static let alwaysNumbered = "CONSTRAINT \"numbered always\" NOT NULL"

        /// Columns that take no number but those of their sequence.
        var alwaysNumbered: Set<String> {
            guard self.definition.contains(Self.alwaysNumbered) else { return [] }
            let columns = TableDefinition(self.definition)?.columns ?? []
            return Set(
                columns.filter { $0.constraints.contains { $0.sql == Self.alwaysNumbered } }.map(\.name))
        }

        /// Its primary key is part of its definition, and not an index that was added.
        var hasInlineKey: Bool { self.columns.contains { $0.keyPlace > 0 } }

        /// The columns of its primary key, in their order.
        var key: [String] {
            let own = self.columns.filter { $0.keyPlace > 0 }.sorted { $0.keyPlace < $1.keyPlace }.map(\.name)
            return own.isEmpty ? self.indexes.values.first { $0.constraint == .primaryKey }?.columns ?? [] : own
        }
    }

    /// `ON COMMIT` of a temporary table, as its definition says it.
    package enum TemporaryEnd: String, Sendable {
        case keep = ""
        case empty = "/* ON COMMIT DELETE ROWS */ "
        case drop = "/* ON COMMIT DROP */ "

        package init(of name: String, _ definition: String) {
            self =
                [.empty, .drop].first { definition.hasPrefix("CREATE TABLE \(quoted(name)) \($0.rawValue)") } ?? .keep
        }
    }

    /// The session's own tables and views.
    package var temporary: [String: TemporaryEnd] = [:]
    /// Their names, and those of their indexes.
    package var temporaryRelations: Set<String> {
        let tables = self.temporary.keys.compactMap { self.tables[$0] }
        return Set(self.temporary.keys).union(tables.flatMap { [$0.keyName] + $0.indexes.keys })
    }
    /// Relations of "public" whose names the session's own have, too.
    package var hidden: Set<String> = []

    /// A table of the session's own has this name now: what others refer to, or read, is another one.
    package mutating func hide(_ name: String) {
        for other in self.tables.keys { self.tables[other]!.forget(name) }
    }

    /// Whether a column takes no number but those of its sequence.
    package static func isAlwaysNumbered(_ column: String, in definition: String) -> Bool {
        guard definition.contains(Table.alwaysNumbered) else { return false }
        var table = Table(columns: [])
        table.define("", as: definition)
        return table.alwaysNumbered.contains(column)
    }

    static let typesMark = "/* TYPES "

    /// The query of a view as PostgreSQL has it, from its definition, which may be SQLite's own: in small letters, on several
    /// lines.
    package static func query(ofView definition: String) -> String {
        let (definition, source) = ViewSource.taken(from: definition)
        let tokens = TableDefinition.tokens(definition)
        var rest = definition
        for token in tokens {
            rest = rest.splitExactly(at: token, maxSplits: 1).last ?? ""
            guard token.uppercased() == "AS" else { continue }
            let query = source ?? String(scalars: rest.unicodeScalars.drop { $0.value <= 32 })
            // CREATE VIEW name (columns) AS …
            guard tokens.count > 3, tokens[3].startsExactly(with: "(") else { return query }
            let name = TableDefinition.plain(tokens[2])
            let alias = QualifiedName.plain(MaterializedView.table(of: name) ?? name)
            return "SELECT * FROM (\(query)) AS \(quoted(alias))\(tokens[3])"
        }
        return definition
    }

    /// The type of a view's column, from the view's text.
    package static func type(of column: Int, in view: String) -> String? {
        guard let marker = SQLPiece.markers(of: view).first(where: { $0.startsExactly(with: self.typesMark) })
        else { return nil }
        let list = String(decoding: marker.utf8.dropFirst(self.typesMark.utf8.count).dropLast(3), as: UTF8.self)
        var types = [""]
        for piece in SQLPiece.all(in: CommentText.unescaped(list)) {
            // The type of an array or an enum is quoted, as in a table.
            let parts = content(ofQuoted: piece.text).map { [$0] } ?? piece.text.splitExactly(at: "|")
            types[types.count - 1] += parts[0]
            types += parts.dropFirst()
        }
        return types.indices.contains(column) && !types[column].isEmpty ? types[column] : nil
    }

    /// All nodes have `Feature.sourcedDefinitions`. Until then, definitions are written as release 0.9.0 wrote them.
    private(set) var isCurrent = true
    /// Where names without a schema are looked for.
    package var path = ["public"]
    /// Beside "public".
    package private(set) var schemas: Set<String> = []
    /// Those of the path that are there.
    var knownPath: [String] { self.path.filter { $0 == "public" || self.schemas.contains($0) } }
    package var tables: [String: Table] = [:]
    /// What `current_database()` and the like answer.
    package var database: String
    package var user: String

    package struct Deferrable: Sendable {
        package var table: String
        package var name: String
        package var columns: [String]
        /// To the transaction's end, not the statement's.
        package var isDeferred: Bool
    }

    /// Unique constraints that do not hold for each row.
    package private(set) var deferrable: [Deferrable] = []

    /// What is known when all tables are read: schemas, and what the types of columns are whose names alone their tables have.
    package mutating func complete() {
        for (name, table) in self.tables {
            let hidden = table.indexes.keys.filter { $0.containsExactly(EqualityIndex.mark) }
            for index in hidden { self.tables[name]!.indexes[index] = nil }
            self.tables[name]!.hiddenIndexes = Set(hidden)
            let marks = ["\"type integer\"", "\"type smallint\"", "CONSTRAINT \"int4\"", "CONSTRAINT \"int2\""]
            self.tables[name]!.hasWideIntegers =
                !table.isView && table.columns.contains { $0.type == .int4 || $0.type == PostgresType(.int2) }
                && !marks.contains { table.definition.containsExactly($0) }
        }
        let marks = self.tables.filter { $0.key.hasSuffix(".") && $0.key != Catalog.comments && !$0.value.isView }
        self.schemas = Set(marks.keys.map { String($0.dropLast()) })
        self.deferrable = self.tables.sorted { $0.key < $1.key }.flatMap { table, content in
            content.indexes.filter { $0.value.constraint != nil && !$0.value.isUnique }.map { name, index in
                Deferrable(table: table, name: name, columns: index.columns, isDeferred: index.isDeferred)
            }
        }
        for (name, table) in self.tables {
            for (place, column) in table.columns.enumerated() {
                guard let type = column.type.enumeration else { continue }
                self.tables[name]!.columns[place].type = self.enumeration(type.name) ?? .text
            }
        }
    }

    /// Makes it the schema that release 0.9.0 sees, to which an address is a plain text.
    package mutating func downgrade() {
        self.isCurrent = false
        for (name, table) in self.tables {
            for place in table.columns.indices where table.columns[place].type.storedAsText != nil {
                self.tables[name]!.columns[place].type.storedAsText = nil
            }
        }
    }

    package init(database: String, user: String) {
        self.database = database
        self.user = user
    }
}
