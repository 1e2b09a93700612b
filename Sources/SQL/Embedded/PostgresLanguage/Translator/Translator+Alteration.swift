import CPgQuery
import SQLText

extension Translator {
    /// What the commands of one `ALTER TABLE` add up to.
    struct Alteration {
        let table: String
        var definition: TableDefinition
        var hasKey: Bool
        var isRedefined = false
        /// Others, which lose their foreign keys to this one.
        var others: [String: TableDefinition] = [:]
        var before: [String] = []
        /// An index finds its entries by values in the order of the column's type: it is made anew with that.
        var isReindexed = false
        /// New values of columns, all computed from the old ones.
        var values: [(column: String, sql: String)] = []
        var hasUsing = false
        /// Of the columns whose type the statement changes.
        var types: [String: PostgresType] = [:]
        var dropped: Set<String> = []
        var after: [String] = []

        /// Drops what depends on a part of the table, or ends the statement for it.
        mutating func drop(
            _ what: String, _ schema: Schema, cascades: Bool, _ dependents: (inout Removal) -> Void
        ) throws {
            var removal = Removal(schema, self.others.merging([self.table: self.definition]) { $1 })
            dependents(&removal)
            try removal.allow(cascades, dropping: "\(what) \(self.table)")
            self.others = removal.definitions
            let definition = self.others.removeValue(forKey: self.table)!
            if definition.sql != self.definition.sql { (self.definition, self.isRedefined) = (definition, true) }
            self.before += removal.views.flatMap(MaterializedView.drop)
        }

        /// Those that are still needed are made again after the statement.
        mutating func dropEqualityIndexes(on column: String, of table: Schema.Table) {
            for index in table.equalityIndexes(of: self.table) where index.mentions(column) {
                self.before.append("DROP INDEX IF EXISTS \(quoted(index.name))")
            }
        }

        mutating func turn(_ triggers: [DisabledTriggers], on isOn: Bool) {
            for marker in triggers.map(\.rawValue) { self.definition.setMarker(marker, to: isOn ? nil : marker) }
            self.isRedefined = true
        }

        mutating func addKey() throws {
            guard !self.hasKey else {
                throw LanguageError("42P16", "multiple primary keys for table \"\(self.table)\" are not allowed")
            }
            self.hasKey = true
        }

        /// Ends the statement where a row is found.
        mutating func refuse(_ code: String, _ message: String, where condition: String) {
            self.after.append(
                "SELECT pg_refuse(\(literal(code)), \(literal(message))) FROM \(quoted(self.table)) WHERE \(condition) LIMIT 1"
            )
        }

        /// For a deferrable constraint, whose index takes any rows.
        mutating func refuseDuplicates(of keys: [Expression]) {
            let list = keys.map { Translator.sorting($0) }.joined(separator: ", ")
            self.refuse(
                "23505", "could not create unique index: some key is duplicated",
                where: "(\(list)) IN (SELECT \(list) FROM \(quoted(self.table)) GROUP BY \(list) HAVING count(*) > 1)")
        }

        /// The expressions that decide which rows the table takes: those of checks, and of unique indexes.
        func conditions(of table: Schema.Table) -> [String] {
            let clauses = self.definition.columns.flatMap(\.constraints) + self.definition.constraints
            var result = clauses.filter { $0.kind == .check && !$0.isTypeCheck }.map(\.sql)
            for index in table.indexes.values where index.definition.hasPrefix("CREATE UNIQUE ") {
                let tokens = TableDefinition.tokens(index.definition).drop { !$0.startsExactly(with: "(") }
                let keys = TableDefinition.tokens(TableDefinition.inner(tokens.first ?? ""))
                result += keys.filter { $0.startsExactly(with: "(") }
                result.append(tokens.dropFirst().joined(separator: " "))
            }
            return result
        }

        /// Ends the statement where a row refers to none.
        mutating func checkKeys(named name: String, of child: String? = nil, to parent: String? = nil) {
            let child = child ?? self.table
            let message = "insert or update on table \"\(child)\" violates foreign key constraint \"\(name)\""
            self.refuseOrphans("23503", message, in: child, of: parent)
        }

        /// - Parameter parent: nil: any.
        mutating func refuseOrphans(_ code: String, _ message: String, in child: String, of parent: String?) {
            let rows =
                "pragma_foreign_key_check(\(literal(child)))" + (parent.map { " WHERE parent = \(literal($0))" } ?? "")
            self.after.append("SELECT pg_refuse(\(literal(code)), \(literal(message))) FROM \(rows) LIMIT 1")
        }

        /// Checks the foreign keys from and to a column that gets new values.
        mutating func checkKeys(on column: String, in schema: Schema) {
            for (child, table) in schema.tables.sorted(by: { $0.key < $1.key }) {
                for key in table.foreignKeys {
                    let refers = child == self.table && key.columns.contains(column)
                    let isReferred =
                        key.target == self.table && (key.targetColumns.isEmpty || key.targetColumns.contains(column))
                    if refers || isReferred { self.checkKeys(named: key.name, of: child, to: key.target) }
                }
            }
        }

        /// Ends the statement where a row breaks a new check of a column.
        mutating func validate(_ check: TableDefinition.Constraint, of column: String) {
            let name = check.name ?? "\(QualifiedName.plain(self.table))_\(column)_check"
            self.refuse(
                check.isTypeCheck ? "22003" : "23514",
                "check constraint \"\(name)\" of relation \"\(self.table)\" is violated by some row",
                where: "NOT \(check.tokens[1])")
        }

        /// Stores `values`. SQLite reads a column by its declared type, so those of USING are computed before that changes.
        /// - Parameter relation: the table as it stands in FROM.
        mutating func rewrite(from relation: String) {
            guard !self.values.isEmpty else { return }
            let (table, kept) = (quoted(self.table), "temp.\"$values\"")
            var sources = self.values.map { $0.sql }
            if self.hasUsing {
                let names = sources.indices.map { "v\($0)" }
                self.before += [
                    "CREATE TABLE \(kept) (r INTEGER PRIMARY KEY, \(names.joined(separator: ", ")))",
                    "INSERT INTO \(kept) SELECT _rowid_, \(sources.joined(separator: ", ")) FROM \(relation)",
                ]
                sources = names.map { "(SELECT \($0) FROM \(kept) WHERE r = \(table)._rowid_)" }
                self.after.insert("DROP TABLE \(kept)", at: 0)
            }
            let changes = zip(self.values, sources).map { "\(quoted($0.column)) = \($1)" }
            self.after.insert("UPDATE \(table) SET \(changes.joined(separator: ", "))", at: 0)
            if self.isReindexed { self.after.insert("REINDEX \(table)", at: 0) }
        }

        /// Ends the statement where a row breaks a check or a foreign key.
        mutating func validate(_ name: String) throws {
            let names = [name, QualifiedName.beside(self.table, name)]
            guard self.definition.listed(of: self.table).contains(where: { names.contains($0.name) }) else {
                throw LanguageError("42704", "constraint \"\(name)\" of relation \"\(self.table)\" does not exist")
            }
            guard let condition = self.definition.condition(of: self.table, where: { names.contains($0.name) }) else {
                return self.checkKeys(named: name)
            }
            self.refuse(
                "23514", "check constraint \"\(name)\" of relation \"\(self.table)\" is violated by some row",
                where: "NOT \(condition)")
        }

        /// - Parameter value: nil: none.
        mutating func setDefault(of name: String, in schema: Schema, to value: String?) throws {
            // Rows from before a column was added have no value of it, but read the default.
            self.before.append("UPDATE \(quoted(self.table)) SET \(quoted(name)) = \(quoted(name))")
            var wasNumbered = false
            try self.change(name) { column in
                column.constraints.removeAll { $0.kind == .defaultValue }
                if let value { column.constraints += TableDefinition.clauses("DEFAULT \(value)") }
                wasNumbered = column.constraints.contains { $0.tokens.last?.uppercased() == "AUTOINCREMENT" }
                for at in column.constraints.indices {
                    column.constraints[at].tokens.removeAll { $0.uppercased() == "AUTOINCREMENT" }
                }
            }
            guard wasNumbered else { return }
            // SQLite would go on numbering its own key. Its count becomes a sequence like any other.
            let sequence = NumberSequence(NumberSequence.name(self.table, name), of: (self.table, name))
            self.before += try sequence.sql(continuingKeyOf: self.table, in: schema)
        }

        mutating func change(_ column: String, _ body: (inout TableDefinition.Column) throws -> Void) throws {
            guard let place = self.definition.columns.firstIndex(where: { $0.name == column }) else {
                throw LanguageError("42703", "column \"\(column)\" of relation \"\(self.table)\" does not exist")
            }
            try body(&self.definition.columns[place])
            self.isRedefined = true
        }
    }
}
