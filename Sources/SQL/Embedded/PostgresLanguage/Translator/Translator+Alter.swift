import CPgQuery
import SQLText

/// ALTER TABLE. SQLite adds, drops and renames columns; all else changes the table's text in its schema, and then the rows
/// that do not fit it.
extension Translator {
    private struct Alteration {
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
                wasNumbered = column.constraints.contains { $0.tokens.last == "AUTOINCREMENT" }
                for at in column.constraints.indices {
                    column.constraints[at].tokens.removeAll { $0 == "AUTOINCREMENT" }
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

    /// PostgreSQL carries out the commands of a statement in this order, however they are written.
    private enum Pass: CaseIterable {
        case drops, types, columns, others

        init(_ command: PgQuery__AlterTableCmd) {
            self =
                switch command.subtype {
                case PG_QUERY__ALTER_TABLE_TYPE__AT_DropColumn, PG_QUERY__ALTER_TABLE_TYPE__AT_DropConstraint,
                    PG_QUERY__ALTER_TABLE_TYPE__AT_DropNotNull:
                    .drops
                case PG_QUERY__ALTER_TABLE_TYPE__AT_ColumnDefault where command.def == nil: .drops
                case PG_QUERY__ALTER_TABLE_TYPE__AT_AlterColumnType: .types
                case PG_QUERY__ALTER_TABLE_TYPE__AT_AddColumn: .columns
                default: .others
                }
        }
    }

    func alterTable(_ statement: PgQuery__AlterTableStmt) throws -> Statement {
        let name = self.name(statement.relation.pointee)
        let tag = statement.objtype == PG_QUERY__OBJECT_TYPE__OBJECT_INDEX ? "ALTER INDEX" : "ALTER TABLE"
        let commands = list(statement.cmds, statement.n_cmds).map { $0.alteration }
        // There is one user. Views have owners, too.
        if commands.allSatisfy({ $0.subtype == PG_QUERY__ALTER_TABLE_TYPE__AT_ChangeOwner }) {
            return Statement(action: .nothing, tag: tag, columns: [])
        }
        guard let table = self.schema.tables[name], let definition = TableDefinition(table.definition) else {
            if statement.missing_ok != 0 { return Statement(skipping: tag) }
            throw LanguageError("42P01", "relation \"\(name)\" does not exist")
        }
        self.scopes.append([])
        defer { self.scopes.removeLast() }
        let relation = try self.table(statement.relation.pointee, isTarget: true)
        var alteration = Alteration(table: name, definition: definition, hasKey: !table.key.isEmpty)
        var first: [Statement.Redefinition] = []
        if commands.contains(where: { Self.dropsInlineKey($0, of: name, table) }) {
            let removal = try KeyRemoval(of: name, table, definition, in: self.schema)
            alteration.definition = removal.definition
            alteration.before = removal.sql
            first = removal.redefinitions
            alteration.isRedefined = true
            alteration.hasKey = false
            for other in first.map(\.table) where other != name {
                alteration.others[other] = TableDefinition(self.schema.tables[other]!.definition)
            }
        }
        for pass in Pass.allCases {
            for command in commands where Pass(command) == pass { try self.alter(&alteration, table, command) }
            if pass == .types { for (column, type) in alteration.types { self.declare(column, as: type) } }
        }
        alteration.rewrite(from: relation)
        var result = Statement(
            action: .run(writes: true), sql: alteration.before + alteration.after, tag: tag, columns: [])
        result.disabledTriggers = DisabledTriggers.allCases
        if alteration.isRedefined { alteration.others[name] = alteration.definition }
        result.redefinitions =
            first
            + alteration.others.sorted { $0.key < $1.key }.map {
                .init(table: $0, definition: $1.sql, place: alteration.before.count)
            }
        return result
    }

    /// Later expressions of the statement see the column with this type.
    private func declare(_ column: String, as type: PostgresType) {
        let others = (self.scopes.last![0].columns ?? []).filter { $0.name != column }
        self.scopes[self.scopes.count - 1][0].columns =
            others + [OutputColumn(name: column, type: type.withoutPrecision)]
    }

    private static func dropsInlineKey(_ command: PgQuery__AlterTableCmd, of name: String, _ table: Schema.Table)
        -> Bool
    {
        switch command.subtype {
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DropColumn: table.column(text(command.name))?.keyPlace ?? 0 > 0
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DropConstraint:
            table.hasInlineKey && QualifiedName.beside(name, text(command.name)) == table.keyName
        default: false
        }
    }

    /// SQLite believes that a column which is NOT NULL has no NULL, and does not look.
    private static func isNull(_ column: String) -> String { "typeof(\(quoted(column))) = 'null'" }

    private func alter(
        _ alteration: inout Alteration, _ table: Schema.Table, _ command: PgQuery__AlterTableCmd
    ) throws {
        let name = text(command.name)
        let cascades = command.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE
        switch command.subtype {
        case PG_QUERY__ALTER_TABLE_TYPE__AT_AddColumn:
            try self.addColumn(&alteration, table, command)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DropColumn:
            guard let column = table.column(name) else {
                if command.missing_ok != 0 { return }
                throw LanguageError("42703", "column \"\(name)\" of relation \"\(alteration.table)\" does not exist")
            }
            let target = alteration.table
            try alteration.drop("column \(name) of table", self.schema, cascades: cascades) { removal in
                removal.dropViews(reading: target, name, of: "column \(name) of table \(target)")
                removal.dropKeys(to: target, of: "column \(name) of table \(target)") { $0.contains(name) }
            }
            alteration.dropped.insert(name)
            if table.key.contains(name) { alteration.hasKey = false }
            // Its own constraints and indexes go with it; SQLite would refuse it for them.
            alteration.dropEqualityIndexes(on: name, of: table)
            try alteration.change(name) { $0.constraints.removeAll { $0.kind == .foreignKey } }
            alteration.definition.constraints.removeAll { $0.columns.contains(name) }
            _ = alteration.definition.remove(of: target) { $0.kind == .check && $0.columns.contains(name) }
            for (index, content) in table.indexes.sorted(by: { $0.key < $1.key })
            where content.columns.contains(name)
                || SQLPiece.all(in: content.definition).filter({ $0.kind == .name }).dropFirst(2)
                    .contains(where: { $0.text.isExactly(quoted(name)) })
            {
                if content.constraint == .primaryKey, table.hasInlineKey { continue }
                alteration.before.append("DROP INDEX \(quoted(index))")
            }
            alteration.after.append("ALTER TABLE \(quoted(alteration.table)) DROP COLUMN \(quoted(name))")
            alteration.after += self.sequences(of: target, goingWith: column).map { "DROP TABLE \(quoted($0))" }
        case PG_QUERY__ALTER_TABLE_TYPE__AT_ColumnDefault:
            guard let column = table.column(name) else {
                throw LanguageError("42703", "column \"\(name)\" of relation \"\(alteration.table)\" does not exist")
            }
            let type = alteration.types[name] ?? column.type
            try alteration.setDefault(
                of: name, in: self.schema, to: try command.def.map { try self.defaultValue($0, type) })
        case PG_QUERY__ALTER_TABLE_TYPE__AT_AddIdentity:
            var sequence = NumberSequence(NumberSequence.name(alteration.table, name), of: (alteration.table, name))
            let identity = command.def.constraint
            try sequence.take(list(identity.options, identity.n_options))
            alteration.before += try sequence.sql()
            try alteration.change(name) { column in
                column.constraints.removeAll { $0.kind == .defaultValue }
                column.constraints += TableDefinition.clauses(
                    "DEFAULT (nextval(\(literal(quoted(sequence.name)))))")
                if text(identity.generated_when) == "a" {
                    column.constraints += TableDefinition.clauses(Schema.Table.alwaysNumbered)
                }
            }
        case PG_QUERY__ALTER_TABLE_TYPE__AT_SetIdentity:
            for option in list(command.def.list.items, command.def.list.n_items).map(\.option) {
                guard text(option.defname) == "generated" else {
                    throw LanguageError.unsupported("this change of an identity column")
                }
                let isAlways = option.arg?.wholeNumber == 97  // The letter a.
                try alteration.change(name) { column in
                    column.constraints.removeAll { $0.sql == Schema.Table.alwaysNumbered }
                    if isAlways { column.constraints += TableDefinition.clauses(Schema.Table.alwaysNumbered) }
                }
            }
        case PG_QUERY__ALTER_TABLE_TYPE__AT_SetNotNull:
            try alteration.change(name) { column in
                guard !column.constraints.contains(where: { $0.kind == .notNull }) else { return }
                column.constraints += TableDefinition.clauses("NOT NULL")
            }
            alteration.refuse("23502", "column \"\(name)\" contains null values", where: Self.isNull(name))
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DropNotNull:
            try alteration.change(name) { $0.constraints.removeAll { $0.kind == .notNull } }
        case PG_QUERY__ALTER_TABLE_TYPE__AT_AlterColumnType:
            try self.alterType(&alteration, table, name, command.def.columnDefinition)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_AddConstraint:
            try self.addConstraint(&alteration, table, command.def.constraint)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DropConstraint:
            let own = QualifiedName.beside(alteration.table, name)
            var index = table.indexes[own]
            if index == nil, own == table.keyName, table.hasInlineKey {
                index = .init(isUnique: true, constraint: .primaryKey)
                index!.columns = table.key
            }
            if let index, index.constraint != nil {
                let target = alteration.table
                try alteration.drop("constraint \(name) on table", self.schema, cascades: cascades) {
                    self.dropKeys(&$0, to: target, by: own, index)
                }
                if index.constraint == .primaryKey { alteration.hasKey = false }
                if table.indexes[own] != nil { alteration.before.append("DROP INDEX \(quoted(own))") }
            } else if !alteration.definition.remove(
                of: alteration.table, where: { $0.name == name || $0.name == own }
            ).isEmpty {
                alteration.isRedefined = true
            } else if command.missing_ok == 0 {
                throw LanguageError(
                    "42704", "constraint \"\(name)\" of relation \"\(alteration.table)\" does not exist")
            }
        case PG_QUERY__ALTER_TABLE_TYPE__AT_ValidateConstraint: try alteration.validate(name)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_ChangeOwner: return
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DisableTrigAll: alteration.turn([.user, .foreignKeys], on: false)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableTrigAll: alteration.turn([.user, .foreignKeys], on: true)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_DisableTrigUser: alteration.turn([.user], on: false)
        case PG_QUERY__ALTER_TABLE_TYPE__AT_EnableTrigUser: alteration.turn([.user], on: true)
        default: throw LanguageError.unsupported("this form of ALTER TABLE")
        }
    }

    private func addColumn(
        _ alteration: inout Alteration, _ table: Schema.Table, _ command: PgQuery__AlterTableCmd
    ) throws {
        let column = command.def.columnDefinition
        let name = text(column.colname)
        guard !alteration.dropped.contains(name) else {
            throw LanguageError.unsupported("adding a column that the same statement drops")
        }
        guard table.column(name) == nil else {
            if command.missing_ok != 0 { return }
            throw LanguageError("42701", "column \"\(name)\" of relation \"\(alteration.table)\" already exists")
        }
        let type = try self.type(column.type_name.pointee)
        self.declare(name, as: type)
        let definition = try self.columnDefinition(column, of: alteration.table, isKey: false, isAdded: true)
        alteration.before += try definition.sequence?.sql() ?? []
        var full = TableDefinition.column(definition.sql)
        // SQLite adds none that is stored: it computes this one each time.
        for place in full.constraints.indices where full.constraints[place].tokens.last == "STORED" {
            full.constraints[place].tokens[full.constraints[place].tokens.count - 1] = "VIRTUAL"
        }
        alteration.definition.columns.append(full)
        alteration.after += try self.uniqueIndexes(column, of: alteration.table)
        let key = try Self.constraints(of: column).first { $0.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY }
        if key != nil { try alteration.addKey() }
        let isDeferrable = try Self.constraints(of: column).contains {
            $0.deferrable != 0 && $0.contype != PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN
        }
        // Last, when the rows have their values.
        defer {
            if isDeferrable { alteration.refuseDuplicates(of: [Expression(quoted(name), type)]) }
            if let key, key.deferrable == 0 {
                alteration.after.append(self.index(for: key, [name], of: alteration.table))
            }
        }
        // SQLite adds it as it is where what stands in older rows is a constant; else it is added bare, and filled in.
        var bare = full
        let value = full.constraints.first { $0.kind == .defaultValue }?.tokens.last
        let isPlain = value.map(Self.isConstant) ?? true
        bare.constraints.removeAll { $0.kind != .other && ($0.kind != .defaultValue || !isPlain) }
        alteration.before.append("ALTER TABLE \(quoted(alteration.table)) ADD COLUMN \(bare.sql)")
        guard full.constraints.count != bare.constraints.count else { return }
        alteration.isRedefined = true
        defer {
            if full.constraints.contains(where: { $0.kind == .foreignKey }) {
                alteration.checkKeys(named: "\(alteration.table)_\(name)_fkey")
            }
        }
        if !isPlain, let value {
            let added = Schema.Column(name: name, type: type, defaultValue: TableDefinition.inner(value))
            let sql = self.zoned(true) { self.sessionDefault(added) } ?? value
            alteration.after.append("UPDATE \(quoted(alteration.table)) SET \(quoted(name)) = \(sql)")
        } else if value == nil || value == "(NULL)", full.constraints.contains(where: { $0.kind == .notNull }) {
            alteration.refuse("23502", "column \"\(name)\" contains null values", where: Self.isNull(name))
        }
        for check in full.constraints where check.kind == .check && !check.isTypeCheck {
            alteration.validate(check, of: name)
        }
    }

    /// A number, a text or NULL, in brackets or not.
    private static func isConstant(_ sql: String) -> Bool {
        let tokens = TableDefinition.tokens(sql)
        guard tokens.count == 1, let token = tokens.first, let first = token.unicodeScalars.first else { return false }
        if first == "(" { return self.isConstant(TableDefinition.inner(token)) }
        return first == "'" || ("0"..."9").contains(first) || first == "-" || token.uppercased() == "NULL"
    }

    private func alterType(
        _ alteration: inout Alteration, _ table: Schema.Table, _ name: String, _ change: PgQuery__ColumnDef
    ) throws {
        guard let old = table.column(name) else {
            throw LanguageError("42703", "column \"\(name)\" of relation \"\(alteration.table)\" does not exist")
        }
        let type = try self.type(change.type_name.pointee)
        guard alteration.types.updateValue(type, forKey: name) == nil else {
            throw LanguageError("0A000", "cannot alter type of column \"\(name)\" twice")
        }
        // They were translated for the type that it has.
        let isComputedFrom = alteration.definition.columns.flatMap(\.constraints).contains {
            $0.tokens.first == "GENERATED" && $0.sql.containsExactly(quoted(name))
        }
        if isComputedFrom
            || self.schema.tables.values.contains(where: { $0.reads[alteration.table]?.contains(name) ?? false })
        {
            throw LanguageError(
                "0A000",
                "cannot alter type of a column used by \(isComputedFrom ? "a generated column" : "a view or rule")")
        }
        guard alteration.conditions(of: table).allSatisfy({ Self.keepsMeaning($0, with: old, as: type) }) else {
            throw LanguageError(
                "0A000", "cannot alter type of column \"\(name)\", as a check or unique index depends on its type",
                hint: "Drop the check or index first, and create it again afterwards.")
        }
        let keyChecks = TableDefinition.clauses(Self.check(quoted(name), type, isOwnKey: true) ?? "")
        var (isOwnKey, hasDefault) = (false, false)
        try alteration.change(name) { column in
            hasDefault = column.constraints.contains { $0.kind == .defaultValue }
            column.constraints.removeAll { $0.isTypeCheck || $0.tokens.first?.uppercased() == "COLLATE" }
            if let key = column.constraints.firstIndex(where: { $0.kind == .primaryKey }), column.type == "INTEGER" {
                // SQLite's own key: its constraint's name tells what it is called.
                guard type.isInteger else { throw LanguageError.unsupported("this type for a numbered primary key") }
                column.constraints[key].name = type.kind.rawValue
                column.constraints += keyChecks
                isOwnKey = true
                return
            }
            column.type = Self.declaration(of: type, named: change.type_name.pointee)
            if let order = type.order { column.constraints += TableDefinition.clauses("COLLATE \(order)") }
            if let check = Self.check(quoted(name), type) { column.constraints += TableDefinition.clauses(check) }
        }
        if let using = change.raw_default, isOwnKey || !table.hasRowID {
            let source = (using.cast.arg ?? using).columnReference
            guard strings(source.fields, source.n_fields).last == name else {
                throw LanguageError.unsupported("USING with more than a cast for this key or table")
            }
        } else if change.raw_default != nil {
            alteration.hasUsing = true
        }
        if isOwnKey { for check in keyChecks { alteration.validate(check, of: name) } }
        guard !Self.keepsValues(from: old.type, to: type) || change.raw_default != nil, !isOwnKey else { return }
        alteration.dropEqualityIndexes(on: name, of: table)
        if old.keyPlace > 0
            || table.indexes.values.contains(where: {
                $0.columns.contains(name) || $0.definition.containsExactly(quoted(name))
            })
        {
            alteration.isReindexed = true
        }
        alteration.checkKeys(on: name, in: self.schema)
        if hasDefault, let value = old.defaultValue, case let new = try self.converted(value, of: old, to: type),
            new != value
        {
            try alteration.setDefault(of: name, in: self.schema, to: "(\(new))")
        }
        // Computed once, by this session, in its time zone.
        self.definesSchema = false
        defer { self.definesSchema = true }
        let value = try change.raw_default.map { try self.expression($0) } ?? Expression(quoted(name), old.type)
        guard Self.isAutomatic(from: value.type, to: type) else {
            let subject = change.raw_default == nil ? "" : "result of USING clause for "
            throw LanguageError(
                "42804", "\(subject)column \"\(name)\" cannot be cast automatically to type \(type.description)",
                hint: "You might need to specify \"USING \(identifier(name))::\(type.description)\".")
        }
        // As for a new row: a text that is too long is refused, not cut.
        let isText = type.isText && !type.isArray && type.enumeration == nil
        var new = isText && value.type?.isText ?? true ? value : self.cast(value, to: isText ? .text : type)
        if isText, type.kind == .bpchar { new = self.unpadded(new) }
        alteration.values.append((name, type.isLong ? Self.exact(new) : new.sql))
    }

    /// Whether all stored values are valid for the new type as they are, and in the same order.
    private static func keepsValues(from old: PostgresType, to type: PostgresType) -> Bool {
        guard old.isArray == type.isArray, old.order == type.order else { return false }
        if type.enumeration != nil { return old == type }
        if old.isText, type.isText {
            return (type.length ?? .max) >= (old.length ?? .max) && (type.kind != .bpchar || old.kind == .bpchar)
        }
        return old.kind == type.kind && type.length == nil || old.isInteger && type.isInteger && type.size >= old.size
    }

    /// A stored condition is not translated again. Its arithmetic and its dates have the form of the column's old type.
    private static func keepsMeaning(_ condition: String, with column: Schema.Column, as type: PostgresType) -> Bool {
        let (old, name) = (column.type, quoted(column.name))
        let uses = condition.replacingExactly("\(name) ISNULL", with: "").replacingExactly("\(name) NOTNULL", with: "")
        guard quotedNames(in: uses).contains(column.name) else { return true }
        if old.isMoment, type.isMoment { return (old.kind == .date) == (type.kind == .date) }
        guard old.isNumber, type.isNumber, !(old.isInteger && type.isInteger) else { return true }
        if old.kind == type.kind, old.scale == type.scale, old.isLong == type.isLong { return true }
        return !["+", " - ", "*", "/", "%", "pg_"].contains { SQLPiece.code(of: uses, contains: $0) }
    }

    /// A column's default in the form of its new type. A constant stays one.
    private func converted(_ sql: String, of column: Schema.Column, to type: PostgresType) throws -> String {
        guard sql.uppercased() != "NULL", sql != Catalog.defaults["now()"] || !type.isMoment else { return sql }
        guard Self.isAutomatic(from: column.type, to: type) else {
            throw LanguageError(
                "42804",
                "default for column \"\(column.name)\" cannot be cast automatically to type \(type.description)")
        }
        if type.isMoment, column.type.kind != .date, self.isNow(sql, as: column.type) {
            return Catalog.defaults["now()"]!
        }
        let source = self.zoned(true) { self.sessionDefault(column) } ?? sql
        var value = self.zoned(Self.readsClock(source)) { self.cast(Expression(source, column.type), to: type) }
        if Self.isConstant(sql), column.type != .bool, type.enumeration == nil {
            let text = content(ofLiteral: sql) ?? sql
            if let constant = try? Constant(text, as: type, in: self.zone) { value = Expression(constant.sql, type) }
        }
        return type.isLong ? Self.exact(value) : value.sql
    }

    /// Whether PostgreSQL brings a value into the type without being asked.
    private static func isAutomatic(from old: PostgresType?, to type: PostgresType) -> Bool {
        guard let old, !(type.isText && !type.isArray) else { return true }
        if old.isArray || type.isArray { return old == type }
        return old.kind == type.kind || old.isNumber && type.isNumber || old.isMoment && type.isMoment
            || [old.kind, type.kind].allSatisfy { $0 == .json || $0 == .jsonb }
    }

    private func addConstraint(
        _ alteration: inout Alteration, _ table: Schema.Table, _ constraint: PgQuery__Constraint
    ) throws {
        switch constraint.contype {
        case PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY, PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE:
            let columns = strings(constraint.keys, constraint.n_keys)
            guard !columns.isEmpty else { throw LanguageError.unsupported("a constraint that takes over an index") }
            alteration.after.append(self.index(for: constraint, columns, of: alteration.table))
            if constraint.deferrable != 0 {
                let keys = columns.map { Expression(quoted($0), alteration.types[$0] ?? table.column($0)?.type) }
                alteration.refuseDuplicates(of: keys)
            }
            guard constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY else { return }
            try alteration.addKey()
            for column in columns {
                try alteration.change(column) { $0.constraints += TableDefinition.clauses("NOT NULL") }
                alteration.refuse(
                    "23502", "column \"\(column)\" contains null values", where: Self.isNull(column))
            }
        case PG_QUERY__CONSTR_TYPE__CONSTR_CHECK, PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN:
            let name = text(constraint.conname)
            if !name.isEmpty, alteration.definition.listed(of: alteration.table).contains(where: { $0.name == name }) {
                throw LanguageError(
                    "42710", "constraint \"\(name)\" for relation \"\(alteration.table)\" already exists")
            }
            let sql = try self.constraint(constraint, onTable: true)
            alteration.definition.constraints += TableDefinition.tableClauses(sql)
            alteration.isRedefined = true
            if constraint.skip_validation != 0, constraint.initdeferred != 0 {
                // SQLite only counts violations until the commit, so removing an old one would hide a new one.
                alteration.refuseOrphans(
                    "0A000", "a deferred foreign key that existing rows violate is not supported", in: alteration.table,
                    of: self.referredTable(constraint))
            }
            guard constraint.skip_validation == 0 else { return }
            if constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_CHECK {
                let condition = try self.expression(constraint.raw_expr, expecting: .bool).sql
                alteration.refuse(
                    "23514", "check constraint \"\(name)\" of relation \"\(alteration.table)\" is violated by some row",
                    where: "NOT (\(condition))")
            } else {
                alteration.checkKeys(named: name)
            }
        default: throw LanguageError.unsupported("ALTER TABLE … ADD CONSTRAINT of this kind")
        }
    }
}
