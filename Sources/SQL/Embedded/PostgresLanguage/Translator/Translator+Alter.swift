import CPgQuery
import SQLText

/// ALTER TABLE. SQLite adds, drops and renames columns; all else changes the table's text in its schema, and then the rows
/// that do not fit it.
extension Translator {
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
        guard let table = self.schema.tables[name], var definition = TableDefinition(table.definition) else {
            if statement.missing_ok != 0 { return Statement(skipping: tag) }
            guard self.kind(of: name) == nil else {
                throw LanguageError.unsupported("this change of a view or an index")
            }
            throw LanguageError("42P01", "relation \"\(name)\" does not exist")
        }
        definition.storeNames(of: name)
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
        let isTemporary = self.schema.temporary[name] != nil
        alteration.definition.nameNewConstraints(of: name, isTemporary: isTemporary, in: self.schema)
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
        if table.key == [name], table.hasRowID { alteration.definition.normalizeRowNumber(name) }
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
                let condition = try self.truth(constraint.raw_expr).sql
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
