import CPgQuery
import SQLText

/// CREATE TABLE, and what changes tables.
extension Translator {
    private static let serials: Set<String> = ["serial", "bigserial", "smallserial", "serial4", "serial8", "serial2"]

    func createTable(_ statement: PgQuery__CreateStmt) throws -> Statement {
        let isTemporary = text(statement.relation.pointee.relpersistence) == "t"
        guard statement.partspec == nil, statement.partbound == nil, statement.n_inh_relations == 0 else {
            throw LanguageError.unsupported("a partitioned or inherited table")
        }
        let name = try self.newName(statement.relation.pointee)
        let elements = list(statement.table_elts, statement.n_table_elts)
        guard !elements.isEmpty else { throw LanguageError.unsupported("a table without columns") }
        let columns = elements.filter { $0.kind == PG_QUERY__NODE__NODE_COLUMN_DEF }.map {
            $0.columnDefinition
        }
        let constraints = elements.filter { $0.kind == PG_QUERY__NODE__NODE_CONSTRAINT }.map {
            $0.constraint
        }
        let models = elements.filter { $0.kind == PG_QUERY__NODE__NODE_TABLE_LIKE_CLAUSE }
        guard columns.count + constraints.count + models.count == elements.count else {
            throw LanguageError.unsupported("this part of CREATE TABLE")
        }
        // One whole number as the key is SQLite's own key, also where a constraint of the table says so.
        let tableKey = constraints.first { $0.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY }
        let keyColumns = tableKey.map { strings($0.keys, $0.n_keys) } ?? []
        var hasOwnKey = false
        func keys(_ kind: PgQuery__ConstrType) -> [[String]] {
            constraints.filter { $0.contype == kind }.map { strings($0.keys, $0.n_keys) }
                + columns.filter { column in
                    list(column.constraints, column.n_constraints).contains {
                        $0.constraint.contype == kind
                    }
                }.map { [text($0.colname)] }
        }
        self.newKeys = (
            name, isTemporary, keys(PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY).first ?? [],
            keys(PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE)
        )
        self.scopes.append([
            Relation(
                name: name,
                columns: try columns.map {
                    OutputColumn(name: text($0.colname), type: try self.type($0.type_name.pointee))
                })
        ])
        defer { self.scopes.removeLast() }
        var (indexes, sequences) = ([String](), [String]())
        var (parts, copiedConstraints) = ([String](), [String]())
        var columnsBefore: [Int] = []
        for element in elements {
            guard element.kind != PG_QUERY__NODE__NODE_CONSTRAINT else {
                columnsBefore.append(parts.count)
                continue
            }
            guard element.kind == PG_QUERY__NODE__NODE_COLUMN_DEF else {
                let copied = try self.parts(of: element.pointee.table_like_clause.pointee, for: name)
                parts += copied.columns
                copiedConstraints += copied.constraints
                indexes += copied.indexes
                continue
            }
            let column = element.columnDefinition
            let isPart = keyColumns.contains(text(column.colname))
            let definition = try self.columnDefinition(
                column, of: name, isKey: isPart && keyColumns.count == 1 && tableKey?.deferrable == 0, isPart: isPart)
            sequences += try definition.sequence?.sql() ?? []
            if isPart, definition.isOwnKey { hasOwnKey = true }
            indexes += try self.uniqueIndexes(column, of: name)
            parts.append(definition.sql)
        }
        parts += copiedConstraints
        guard !isTemporary || sequences.isEmpty else {
            throw LanguageError.unsupported("numbering a temporary table's column that is not its key")
        }
        var columnsBeforeClauses: [Int] = []
        for (constraint, before) in zip(constraints, columnsBefore) {
            if hasOwnKey, constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY { continue }
            if Self.needsIndex(constraint) {
                indexes.append(
                    self.index(for: constraint, strings(constraint.keys, constraint.n_keys), of: name))
            } else {
                let sql = try self.constraint(constraint, onTable: true)
                parts.append(sql)
                columnsBeforeClauses += TableDefinition.tableClauses(sql).map { _ in before }
            }
        }
        if statement.if_not_exists != 0, self.has(name, isTemporary: isTemporary) {
            return Statement(skipping: "CREATE TABLE")
        }
        if var definition = TableDefinition("CREATE TABLE t (\(parts.joined(separator: ", ")))"),
            definition.nameNewConstraints(
                of: name, isTemporary: isTemporary, in: self.schema, columnsBefore: columnsBeforeClauses)
        {
            parts = definition.parts
        }
        var end = try Self.end(statement.oncommit, isTemporary: isTemporary).rawValue
        let inline = try columns.flatMap(Self.constraints).first { $0.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY }
        if let key = tableKey ?? inline, key.deferrable == 0 { end += self.marker(of: key, in: name) }
        var result = Statement(
            action: .run(writes: true),
            sql: sequences + [
                "CREATE \(isTemporary ? "TEMP " : "")TABLE \(quoted(name)) \(end)(\(parts.joined(separator: ", ")))"
            ] + indexes,
            tag: "CREATE TABLE", columns: [])
        if isTemporary { result.temporary = name }
        return result
    }

    /// Empty if the key has the usual name.
    private func marker(of key: PgQuery__Constraint, in table: String) -> String {
        let (given, usual) = (text(key.conname), "\(table)_pkey")
        let name = self.freeName(given.isEmpty ? usual : QualifiedName.beside(table, given), for: table)
        return name == usual || name == table ? "" : KeyName.marker(name) + " "
    }

    private func has(_ name: String, isTemporary: Bool) -> Bool {
        isTemporary ? self.schema.temporary[name] != nil : self.schema.tables[name] != nil
    }

    private static func end(_ action: PgQuery__OnCommitAction, isTemporary: Bool) throws -> Schema.TemporaryEnd {
        guard isTemporary || action == PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_NOOP else {
            throw LanguageError("42P16", "ON COMMIT can only be used on temporary tables")
        }
        return switch action {
        case PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_DROP: .drop
        case PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_DELETE_ROWS: .empty
        default: .keep
        }
    }

    /// `CREATE TABLE … AS` and `SELECT … INTO`: the columns have the query's types, which SQLite would not keep.
    func createTable(
        _ into: PgQuery__IntoClause, as node: Node, ifNotExists: Bool, isMaterialized: Bool
    ) throws -> Statement {
        var result = try self.createTable(into, as: node.asSelect, ifNotExists: ifNotExists, isMaterialized)
        guard isMaterialized, !result.sql.isEmpty else { return result }
        // The query as it fills the table, for REFRESH.
        let name = try self.newName(into.rel.pointee)
        let (rows, columns) = (result.sql.removeLast(), result.columns)
        let source = self.source(of: node).map { ViewSource.note($0, of: rows) } ?? ""
        let view = quoted(MaterializedView.source(of: name))
        let given = strings(into.col_names, into.n_col_names)
        let names = given + (columns ?? []).dropFirst(given.count).map(\.name)
        let list = given.isEmpty ? "" : " (\(names.map(quoted).joined(separator: ", ")))"
        result.sql += [
            "CREATE VIEW \(view)\(list)\(self.note(of: columns))\(source) AS \(rows)",
            into.skip_data != 0 ? "SELECT 1 WHERE 0" : "INSERT INTO \(quoted(name)) SELECT * FROM \(view)",
        ]
        result.columns = []
        return result
    }

    /// - Parameter isMaterialized: the last statement is the query alone, and its columns are told.
    func createTable(
        _ into: PgQuery__IntoClause, as query: PgQuery__SelectStmt, ifNotExists: Bool = false,
        _ isMaterialized: Bool = false
    ) throws -> Statement {
        let name = try self.newName(into.rel.pointee)
        let isTemporary = text(into.rel.pointee.relpersistence) == "t"
        if ifNotExists, self.has(name, isTemporary: isTemporary) {
            return Statement(skipping: "CREATE TABLE AS")
        }
        self.storesQuery = isMaterialized
        if isMaterialized, self.schema.isCurrent { self.zoneOverride = true }
        var query = try self.select(query)
        guard var found = query.columns else {
            throw LanguageError.unsupported("CREATE TABLE AS with * of this relation")
        }
        for index in found.indices { found[index].type = found[index].type?.ofNewColumn }
        query = self.aligned(query, to: found)
        let names = strings(into.col_names, into.n_col_names)
        guard names.count <= found.count else { throw LanguageError("42601", "too many column names were specified") }
        let columns = found.enumerated().map { index, column in
            let name = quoted(index < names.count ? names[index] : column.name)
            let type = column.type ?? .text
            return "\(name) \(type.column)" + (Self.check(name, type).map { " " + $0 } ?? "")
        }
        if isMaterialized, self.namesTemporary {
            throw LanguageError("0A000", "materialized views must not use temporary tables or views")
        }
        let mark =
            isMaterialized
            ? MaterializedView.mark + " " : try Self.end(into.on_commit, isTemporary: isTemporary).rawValue
        let isEmpty = into.skip_data != 0
        let create =
            "CREATE \(isTemporary ? "TEMP " : "")TABLE \(quoted(name)) \(mark)(\(columns.joined(separator: ", ")))"
        let rows = isMaterialized ? [query.sql] : isEmpty ? [] : ["INSERT INTO \(quoted(name)) \(query.sql)"]
        var result = Statement(
            action: .run(writes: true), sql: [create] + rows, tag: isEmpty ? "CREATE TABLE AS" : "SELECT",
            countsRows: !isEmpty, columns: isMaterialized ? found : [])
        if isTemporary { result.temporary = name }
        return result
    }

    /// `LIKE other INCLUDING …`: its columns, and what else is asked for.
    private func parts(
        of clause: PgQuery__TableLikeClause, for name: String
    ) throws -> (columns: [String], constraints: [String], indexes: [String]) {
        let other = self.name(clause.relation.pointee)
        guard let table = self.schema.tables[other] else {
            throw LanguageError("42P01", "relation \"\(other)\" does not exist")
        }
        // The bits are those of PostgreSQL's `CREATE_TABLE_LIKE_…`.
        let (hasDefaults, hasIndexes) = (clause.options & 1 << 3 != 0, clause.options & 1 << 6 != 0)
        let (hasChecks, hasGenerated) = (clause.options & 1 << 2 != 0, clause.options & 1 << 4 != 0)
        let definition = TableDefinition(table.definition)
        let all = (definition?.columns.flatMap(\.constraints) ?? []) + (definition?.constraints ?? [])
        var constraints = all.filter { hasChecks && $0.kind == .check && !$0.isTypeCheck }.map(
            \.sql)
        let key = table.key
        let isOwnKey = key.count == 1 && table.column(key[0])!.type.isInteger
        let columns = table.columns.map { column in
            if hasIndexes, isOwnKey, column.name == key[0] {
                return "\(quoted(column.name)) INTEGER CONSTRAINT \(quoted(column.type.kind.rawValue)) PRIMARY KEY"
                    + (Self.check(quoted(column.name), column.type, isOwnKey: true).map { " " + $0 } ?? "")
            }
            var sql = "\(quoted(column.name)) \(column.type.ofNewColumn.column)"
            if column.isNotNull || column.keyPlace > 0 { sql += " NOT NULL" }
            if hasDefaults, let value = column.defaultValue { sql += " DEFAULT (\(value))" }
            let own = definition?.columns.first { $0.name == column.name }?.constraints
            if hasGenerated, let generated = own?.first(where: { $0.tokens.first == "GENERATED" }) {
                sql += " " + generated.sql
            }
            return sql + (Self.check(quoted(column.name), column.type).map { " " + $0 } ?? "")
        }
        guard hasIndexes else { return (columns, constraints, []) }
        for (name, index) in table.indexes where index.constraint != nil || index.definition.hasPrefix("CREATE UNIQUE ")
        {
            guard !index.isUnique || index.columns.contains("") else { continue }
            throw LanguageError.unsupported("copying the partial, deferrable or expression index \"\(name)\" with LIKE")
        }
        if !isOwnKey, !key.isEmpty { constraints.append("PRIMARY KEY (\(key.map(quoted).joined(separator: ", ")))") }
        let indexes = table.indexes.values.filter { $0.constraint != .primaryKey && !$0.columns.contains("") }.map {
            index in
            let ending = index.constraint == .unique ? "key" : "idx"
            let called = quoted(([name] + index.columns + [ending]).joined(separator: "_"))
            let mark = index.constraint == .unique ? " /* UNIQUE */" : ""
            return """
                CREATE \(index.isUnique ? "UNIQUE " : "")INDEX \(called)\(mark) ON \(quoted(name)) \
                (\(index.columns.map(quoted).joined(separator: ", ")))
                """
        }
        return (columns, constraints, indexes.sorted())
    }

    /// UNIQUE and later keys are indexes with the constraint's name, so that they can be dropped by it. SQLite keeps the
    /// comment, and the catalog tells by it that the index is a constraint's.
    ///
    /// Of one that is DEFERRABLE the index is not unique: see the server.
    func index(for constraint: PgQuery__Constraint, _ columns: [String], of table: String) -> String {
        let (isDeferrable, isDeferred) = (constraint.deferrable != 0, constraint.initdeferred != 0)
        let isKey = constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY
        let given = text(constraint.conname)
        let name =
            !given.isEmpty
            ? QualifiedName.beside(table, given)
            : self.freeName(([table] + (isKey ? ["pkey"] : columns + ["key"])).joined(separator: "_"), for: table)
        let list = columns.map(quoted).joined(separator: ", ") + (isDeferred ? " /* DEFERRED */" : "")
        return """
            CREATE \(isDeferrable ? "" : "UNIQUE ")INDEX \(quoted(name)) /* \(isKey ? "PRIMARY KEY" : "UNIQUE") */ ON \
            \(quoted(table)) (\(list))
            """
    }

    /// SQLite's own primary key holds for each row, so a deferrable one is an index like any UNIQUE.
    private static func needsIndex(_ constraint: PgQuery__Constraint) -> Bool {
        constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE
            || constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY && constraint.deferrable != 0
    }

    func uniqueIndexes(_ column: PgQuery__ColumnDef, of table: String) throws -> [String] {
        try Self.constraints(of: column).filter(Self.needsIndex).map {
            self.index(for: $0, [text(column.colname)], of: table)
        }
    }

    /// The parser lists DEFERRABLE and INITIALLY as constraints of their own, after the one that they belong to.
    static func constraints(of column: PgQuery__ColumnDef) throws -> [PgQuery__Constraint] {
        let deferrable = [
            PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY, PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE,
            PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN,
        ]
        var result: [PgQuery__Constraint] = []
        for constraint in list(column.constraints, column.n_constraints).map(\.constraint) {
            switch constraint.contype {
            case PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRABLE, PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRED:
                guard let last = result.indices.last, deferrable.contains(result[last].contype) else {
                    throw LanguageError("42601", "misplaced DEFERRABLE clause")
                }
                result[last].deferrable = 1
                if constraint.contype == PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRED { result[last].initdeferred = 1 }
            case PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_NOT_DEFERRABLE, PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_IMMEDIATE:
                continue
            default: result.append(constraint)
            }
        }
        return result
    }

    /// - Parameters:
    ///   - isKey: a constraint of the table makes it the primary key, alone.
    ///   - isPart: the same, with others or alone.
    ///   - isAdded: the table exists, so a key needs an index.
    /// - Returns: also the sequence that numbers it, where SQLite does not.
    func columnDefinition(
        _ column: PgQuery__ColumnDef, of table: String, isKey: Bool, isPart: Bool = false, isAdded: Bool = false
    ) throws -> (sql: String, isOwnKey: Bool, sequence: NumberSequence?) {
        let name = text(column.colname)
        let typeName = strings(column.type_name.pointee.names, column.type_name.pointee.n_names).last ?? ""
        let type = try self.type(column.type_name.pointee)
        let constraints = try Self.constraints(of: column)
        let identity = constraints.first { $0.contype == PG_QUERY__CONSTR_TYPE__CONSTR_IDENTITY }
        let isNumbered = Self.serials.contains(typeName) || identity != nil
        let key = constraints.first { $0.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY }
        let isDeclared = key?.deferrable == 0 && !isAdded
        let isOwnKey = (isKey || isDeclared) && type.isInteger
        var sequence: NumberSequence?
        if isNumbered {
            sequence = NumberSequence(self.freeName(NumberSequence.name(table, name), for: table), of: (table, name))
            if let identity { try sequence!.take(list(identity.options, identity.n_options)) }
            if isOwnKey, sequence!.countsFromOne { sequence = nil }
        }
        let drawn = sequence.map { " DEFAULT (nextval(\(literal(quoted($0.name)))))" }
        var sql = quoted(name) + " "
        if isOwnKey {
            // SQLite's own key has to be called INTEGER; the constraint's name keeps which one it was. Numbers that were
            // given are not given again.
            sql += "INTEGER CONSTRAINT \(quoted(type.kind.rawValue)) PRIMARY KEY"
            sql += drawn ?? (isNumbered ? " AUTOINCREMENT" : "")
            if isNumbered, drawn == nil, identity == nil { sql += " " + NumberSequence.serialClause }
        } else {
            sql += Self.declaration(of: type, named: column.type_name.pointee) + type.collation
            sql += isDeclared ? " NOT NULL PRIMARY KEY" : isPart || key != nil ? " NOT NULL" : ""
            if let drawn { sql += " NOT NULL" + drawn }
        }
        for constraint in constraints {
            switch constraint.contype {
            case PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY, PG_QUERY__CONSTR_TYPE__CONSTR_IDENTITY,
                PG_QUERY__CONSTR_TYPE__CONSTR_NULL, PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE:
                continue
            case PG_QUERY__CONSTR_TYPE__CONSTR_GENERATED:
                let value = try self.coerce(try self.expression(constraint.raw_expr, expecting: type), to: type)
                let source = self.schema.isCurrent ? nil : self.source(ofExpression: constraint.raw_expr)
                let note = source.map { ViewSource.note($0, of: value.sql) } ?? ""
                sql += " GENERATED ALWAYS AS (\(note)\(self.sourced(value.sql, from: constraint.raw_expr))) STORED"
            case PG_QUERY__CONSTR_TYPE__CONSTR_DEFAULT:
                sql += " DEFAULT \(try self.defaultValue(constraint.raw_expr, type))"
            default:
                sql += " " + (try self.constraint(constraint, onTable: false))
            }
        }
        if let identity, text(identity.generated_when) == "a" { sql += " " + Schema.Table.alwaysNumbered }
        if let check = Self.check(quoted(name), type, isOwnKey: isOwnKey) { sql += " " + check }
        return (sql, isOwnKey, sequence)
    }

    /// PostgreSQL refuses a value of another type than the column's, SQLite keeps it. The name tells the server what error
    /// it is.
    static func check(_ column: String, _ type: PostgresType, isOwnKey: Bool = false) -> String? {
        guard !type.isArray, !(isOwnKey && type.kind == .int8) else { return nil }
        let condition: String
        switch type.kind {
        case .bool: condition = "\(column) IN (0, 1)"
        case .int2: condition = "typeof(\(column)) = 'integer' AND \(column) BETWEEN -32768 AND 32767"
        case .int4: condition = "typeof(\(column)) = 'integer' AND \(column) BETWEEN -2147483648 AND 2147483647"
        case .int8: condition = "typeof(\(column)) = 'integer'"
        case .varchar, .bpchar:
            guard let length = type.length else { return nil }
            condition = "length(\(column)) <= \(length)"
        default: return nil
        }
        return "CONSTRAINT \(quoted("type \(type.description)")) CHECK (\(column) IS NULL OR \(condition))"
    }

    /// In a table's definition the common ones are such as any SQLite can run: whoever exports the database opens it with
    /// another one.
    func defaultValue(_ node: Node, _ type: PostgresType) throws -> String {
        var inner = node
        if node.kind == PG_QUERY__NODE__NODE_TYPE_CAST {
            let cast = try self.type(node.cast.type_name.pointee)
            let rounds = cast.isInteger && Int64(node.cast.arg.constant ?? "") == nil
            if cast.length == nil, !rounds { inner = node.cast.arg }
        }
        if type.isText, let length = type.length, let given = inner.constantText,
            given.unicodeScalars.dropFirst(max(0, length)).contains(where: { $0 != " " })
        {
            throw LanguageError("22001", "value too long for type \(type.description)")
        }
        if let folded = try Self.folded(inner, as: type) {
            return "(\(type.isLong ? Self.exact(folded) : folded.sql))"
        }
        func translated() throws -> String {
            let value = try self.withoutOverflowChecks { try self.expression(node, expecting: type) }
            return Volatile.unmarked(try self.coerce(value, to: type).sql)
        }
        let sql = try translated()
        switch sql {
        case "pg_now()": return "(\(Catalog.defaults["now()"]!))"
        case "substr(pg_now(), 1, 10)": return "(\(Catalog.defaults["CURRENT_DATE"]!))"
        case "gen_random_uuid()": return "(\(Catalog.defaults["gen_random_uuid()"]!))"
        case _ where self.isNow(sql, as: type) || !Catalog.isComputed(default: sql): return "(\(sql))"
        default: return "(\(self.sourced(Self.readsClock(sql) ? try self.zoned(true, translated) : sql, from: node)))"
        }
    }

    func constraint(_ constraint: PgQuery__Constraint, onTable: Bool) throws -> String {
        let name = text(constraint.conname)
        let prefix = name.isEmpty ? "" : "CONSTRAINT \(quoted(name)) "
        func names(_ start: UnsafeMutablePointer<Node?>?, _ count: Int) -> String {
            "(\(strings(start, count).map(quoted).joined(separator: ", ")))"
        }
        switch constraint.contype {
        case PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL: return "NOT NULL"
        case PG_QUERY__CONSTR_TYPE__CONSTR_CHECK:
            let condition = try self.withoutOverflowChecks {
                try self.truth(constraint.raw_expr)
            }
            return prefix + "CHECK (\(self.sourced(condition.sql, from: constraint.raw_expr)))"
        case PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY:
            return prefix + "PRIMARY KEY " + names(constraint.keys, constraint.n_keys)
        case PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN:
            var sql = prefix
            if onTable { sql += "FOREIGN KEY \(names(constraint.fk_attrs, constraint.n_fk_attrs)) " }
            let columns = try self.referred(constraint).map(quoted).joined(separator: ", ")
            sql += "REFERENCES \(quoted(self.referredTable(constraint))) (\(columns))"
            let actions = ["c": "CASCADE", "n": "SET NULL", "d": "SET DEFAULT", "r": "RESTRICT"]
            if let action = actions[text(constraint.fk_upd_action)] { sql += " ON UPDATE \(action)" }
            if let action = actions[text(constraint.fk_del_action)] { sql += " ON DELETE \(action)" }
            if constraint.deferrable != 0 {
                sql += " DEFERRABLE INITIALLY \(constraint.initdeferred != 0 ? "DEFERRED" : "IMMEDIATE")"
            }
            return sql
        default: throw LanguageError.unsupported("this constraint")
        }
    }

    /// The table that is being created is on the search path already.
    func referredTable(_ constraint: PgQuery__Constraint) -> String {
        let relation = constraint.pktable.pointee
        let plain = text(relation.relname)
        guard let new = self.newKeys, text(relation.schemaname).isEmpty, self.schema.temporary[plain] == nil else {
            return self.name(relation)
        }
        let candidates = new.isTemporary ? [plain] : self.schema.knownPath.map { QualifiedName.full($0, plain) }
        let first = candidates.first { $0 == new.table || self.kind(of: $0) != nil }
        return first == new.table ? new.table : self.name(relation)
    }

    /// The columns that a foreign key refers to, of which there has to be a key.
    private func referred(_ constraint: PgQuery__Constraint) throws -> [String] {
        let name = self.referredTable(constraint)
        let given = strings(constraint.pk_attrs, constraint.n_pk_attrs)
        let primary: [String]
        let unique: [[String]]
        if let new = self.newKeys, new.table == name {
            primary = new.primary
            unique = new.unique
        } else if let table = self.schema.tables[name] {
            primary = table.key
            unique = table.indexes.values.filter(\.isUnique).map(\.columns)
        } else {
            throw LanguageError("42P01", "relation \"\(name)\" does not exist")
        }
        guard !given.isEmpty else {
            guard !primary.isEmpty else {
                throw LanguageError("42704", "there is no primary key for referenced table \"\(name)\"")
            }
            return primary
        }
        guard ([primary] + unique).contains(where: { Set($0) == Set(given) }) else {
            throw LanguageError(
                "42830", "there is no unique constraint matching given keys for referenced table \"\(name)\"")
        }
        return given
    }

    func createIndex(_ statement: PgQuery__IndexStmt) throws -> Statement {
        self.checksOverflow = false
        let table = self.name(statement.relation.pointee)
        self.scopes.append([])
        defer { self.scopes.removeLast() }
        _ = try self.table(statement.relation.pointee, isTarget: true)
        var names: [String] = []
        var types: [PostgresType] = []
        let parts = try list(statement.index_params, statement.n_index_params).map { node in
            let element = node.indexElement
            names.append(element.expr == nil ? text(element.name) : "expr")
            let value = try element.expr.map { try self.expression($0) }
            if let type = value?.type ?? self.schema.tables[table]?.column(text(element.name))?.type {
                types.append(type)
            }
            let expression = value.map { self.sourced($0.sql, from: element.expr) }
            let sql = expression.map { "(\($0))" } ?? quoted(text(element.name))
            let note = self.schema.isCurrent ? IndexNotes.note(options: element) : ""
            return note + sql + (element.ordering == PG_QUERY__SORT_BY_DIR__SORTBY_DESC ? " DESC" : "")
        }
        let method = self.schema.isCurrent ? IndexNotes.note(method: text(statement.access_method), for: types) : ""
        let given = text(statement.idxname)
        let taken = Set(self.schema.tables.values.flatMap(\.indexes.keys))
        let own = "\(table)_\(names.joined(separator: "_"))_idx"
        let name =
            !given.isEmpty
            ? QualifiedName.beside(table, given)
            : taken.contains(own) ? (1...).lazy.map { "\(own)\($0)" }.first { !taken.contains($0) }! : own
        var sql =
            "CREATE \(statement.unique != 0 ? "UNIQUE " : "")INDEX \(statement.if_not_exists != 0 ? "IF NOT EXISTS " : "")"
        sql += "\(quoted(name)) ON \(quoted(table)) (\(method)\(parts.joined(separator: ", ")))"
        if let condition = statement.where_clause {
            let stored = self.sourced(try self.truth(condition).sql, from: condition)
            sql += " WHERE " + (stored.hasSuffix("*/") ? "(\(stored))" : stored)
        }
        return Statement(action: .run(writes: true), sql: [sql], tag: "CREATE INDEX", columns: [])
    }
}
