import CPgQuery
import SQLText

/// INSERT, UPDATE, DELETE.
extension Translator {
    /// A statement that changes a table, with its name in scope. `sql` lacks its RETURNING.
    /// - Parameter holdsDeletion: `sql` only finds the rows, for `holdDeletion`.
    private func change(
        _ table: UnsafeMutablePointer<PgQuery__RangeVar>, _ with: UnsafeMutablePointer<PgQuery__WithClause>?,
        tag: String, returning: [Node], holdsDeletion: Bool = false, _ sql: () throws -> String
    ) throws -> Statement {
        if self.schema.tables[self.name(table.pointee)]?.isMaterialized ?? false {
            throw LanguageError("42809", "cannot change materialized view \"\(text(table.pointee.relname))\"")
        }
        self.repairs.dropDeadKeys(of: self.name(table.pointee))
        self.scopes.append([])
        defer { self.scopes.removeLast() }
        let prefix = try self.with(with)
        let body = try sql()
        var text = prefix + body
        self.noteWrite(to: self.name(table.pointee), tag)
        var columns: [OutputColumn]? = []
        if !returning.isEmpty {
            // RETURNING sees the table alone, and SQLite knows no alias there.
            let name = quoted(self.name(table.pointee))
            if let columns = self.scopes.last!.first?.columns {
                self.scopes[self.scopes.count - 1][0].expressions = columns.map { "\(name).\(quoted($0.name))" }
            }
            let targets = try self.targets(returning)
            if holdsDeletion {
                text = self.holdDeletion(
                    of: body, from: self.name(table.pointee), with: prefix, returning: targets.sql,
                    targets.columns ?? [])
            } else {
                text += " RETURNING " + targets.sql
            }
            columns = targets.columns
        }
        var result = Statement(
            action: .run(writes: true), sql: [text], tag: tag, countsRows: true, columns: columns,
            parameters: self.parameters)
        result.table = self.name(table.pointee)
        return result
    }

    func insert(_ statement: PgQuery__InsertStmt) throws -> Statement {
        let name = self.name(statement.relation.pointee)
        let table = self.schema.tables[name]
        guard statement.override != PG_QUERY__OVERRIDING_KIND__OVERRIDING_USER_VALUE else {
            throw LanguageError.unsupported("OVERRIDING USER VALUE")
        }
        let isOverriding = statement.override == PG_QUERY__OVERRIDING_KIND__OVERRIDING_SYSTEM_VALUE
        let numbered = isOverriding ? [] : table?.alwaysNumbered ?? []
        var isChangedOnce = false
        var result = try self.change(
            statement.relation, statement.with_clause, tag: "INSERT 0",
            returning: list(statement.returning_list, statement.n_returning_list)
        ) {
            let named = list(statement.cols, statement.n_cols).map { text($0.target.name) }
            try Self.requireDistinct(named)
            if let table, let wrong = named.first(where: { table.column($0) == nil }) {
                throw LanguageError("42703", "column \"\(wrong)\" of relation \"\(name)\" does not exist")
            }
            var columns =
                named.isEmpty ? table?.columns ?? [] : named.map { table?.column($0) ?? .init(name: $0, type: .text) }
            var sql = "INSERT INTO "
            var rows = " DEFAULT VALUES"
            if let source = statement.select_stmt?.pointee.select_stmt?.pointee {
                if source.n_values_lists > 0, source.with_clause == nil, source.n_sort_clause == 0,
                    source.limit_count == nil, source.limit_offset == nil
                {
                    rows = try self.rows(source, &columns, isAll: named.isEmpty, of: table, numbered)
                    isChangedOnce = source.n_values_lists > 1
                } else {
                    let query = try self.select(source)
                    // Without a WHERE of its own SQLite takes ON CONFLICT for a join's ON.
                    rows =
                        statement.on_conflict_clause == nil
                        ? " " + query.sql : " SELECT * FROM (\(query.sql)) WHERE true"
                    if let count = query.columns?.count, !columns.isEmpty {
                        guard count <= columns.count, named.isEmpty || count == columns.count else {
                            throw Self.wrongCount(isMore: count > columns.count)
                        }
                        columns = Array(columns.prefix(count))
                    }
                    isChangedOnce = true
                    if let column = columns.first(where: { numbered.contains($0.name) }) {
                        throw Self.isNumbered(column.name)
                    }
                    let added = self.addedValues(of: table, without: columns)
                    let key = columns.firstIndex { $0.name == table?.integerKey?.name }
                    let names = columns.indices.map { "c\($0)" }
                    // Each value in the form of its column.
                    let formed = try names.enumerated().map { index, name in
                        let type = query.columns?.dropFirst(index).first?.type
                        return try self.assigned(Expression(name, type), to: columns[index].type)
                    }
                    if !added.isEmpty || key != nil || formed != names {
                        let values = formed.enumerated().map { $0 == key ? Self.given($1, columns[$0]) : $1 }
                        columns += added.map(\.column)
                        rows = """
                             WITH q(\(names.joined(separator: ", "))) AS (\(query.sql)) \
                            SELECT \((values + added.map(\.sql)).joined(separator: ", ")) FROM q WHERE true
                            """
                    }
                }
            }
            if statement.select_stmt == nil {
                let added = self.addedValues(of: table, without: [])
                columns = added.map(\.column)
                if !added.isEmpty { rows = " VALUES (\(added.map(\.sql).joined(separator: ", ")))" }
            }
            sql += try self.table(statement.relation.pointee, isTarget: true)
            if !columns.isEmpty {
                sql += " (\(columns.map { quoted($0.name) }.joined(separator: ", ")))"
            }
            sql += rows
            if let conflict = statement.on_conflict_clause?.pointee {
                isChangedOnce = isChangedOnce && conflict.action == PG_QUERY__ON_CONFLICT_ACTION__ONCONFLICT_UPDATE
                sql += try self.conflict(conflict, name, table, isChangedOnce: isChangedOnce)
            } else {
                isChangedOnce = false
            }
            return sql
        }
        result.changesOnce = isChangedOnce
        if let table, table.isAutoIncrement,
            let key = table.columns.first(where: { $0.keyPlace == 1 })
        {
            result.draws = NumberSequence.name(name, key.name)
            result.drawsKey = Self.omits(key, of: table, in: statement)
        }
        return result
    }

    /// Whether some row takes the column's default.
    private static func omits(_ column: Schema.Column, of table: Schema.Table, in insert: PgQuery__InsertStmt) -> Bool {
        let named = list(insert.cols, insert.n_cols).map { text($0.target.name) }
        guard let source = try? insert.select_stmt?.asSelect,
            let place = (named.isEmpty ? table.columns.map(\.name) : named).firstIndex(of: column.name)
        else { return true }
        return list(source.values_lists, source.n_values_lists).contains { row in
            let values = list(row.list.items, row.list.n_items)
            return place >= values.count || values[place].kind == PG_QUERY__NODE__NODE_SET_TO_DEFAULT
        }
    }

    /// A query's value for a column. One of no known type is a constant text, which means what the column is.
    func assigned(_ value: Expression, to type: PostgresType) throws -> String {
        guard value.type == nil, !type.isText || type.kind == .bpchar else {
            return try self.coerce(value, to: type).sql
        }
        // What is too long is refused, not cut.
        if type.isArray, type.isTextual {
            return try self.fitted(self.cast(value, to: PostgresType(type.kind, isArray: true)), to: type).sql
        }
        return self.cast(value, to: type.kind == .bpchar ? PostgresType(.bpchar) : type).sql
    }

    /// The rows of VALUES, each value in the form of its column.
    private func rows(
        _ source: PgQuery__SelectStmt, _ columns: inout [Schema.Column], isAll: Bool, of table: Schema.Table?,
        _ numbered: Set<String>
    ) throws -> String {
        let lists = list(source.values_lists, source.n_values_lists).map {
            list($0.list.items, $0.list.n_items)
        }
        let count = lists.first?.count ?? 0
        if !columns.isEmpty {
            guard count <= columns.count, isAll || count == columns.count else {
                throw Self.wrongCount(isMore: count > columns.count)
            }
            columns = Array(columns.prefix(count))
        }
        // A generated column takes DEFAULT, which SQLite has no word for.
        let generated = columns.indices.filter { columns[$0].isGenerated }
        let key = table?.integerKey
        let added = columns.isEmpty ? [] : self.addedValues(of: table, without: columns)
        let rows = try lists.map { nodes in
            guard nodes.count == count else {
                throw LanguageError("42601", "VALUES lists must all be the same length")
            }
            let values = try nodes.enumerated().compactMap { index, node -> String? in
                let column = index < columns.count ? columns[index] : nil
                if generated.contains(index) {
                    guard node.kind == PG_QUERY__NODE__NODE_SET_TO_DEFAULT else {
                        throw LanguageError(
                            "428C9", "cannot insert a non-DEFAULT value into column \"\(columns[index].name)\"",
                            detail: "Column \"\(columns[index].name)\" is a generated column.")
                    }
                    return nil
                }
                if node.kind == PG_QUERY__NODE__NODE_SET_TO_DEFAULT {
                    let value = column.flatMap(self.sessionDefault) ?? "NULL"
                    guard let key, key.name == column?.name, table?.isAutoIncrement == false else { return value }
                    return Self.given(value, key)
                }
                if let column, numbered.contains(column.name) { throw Self.isNumbered(column.name) }
                let value = try self.expression(node, expecting: column?.type)
                let sql = try column.map { try self.coerce(value, to: $0.type).sql } ?? value.sql
                return column.map { $0.name == key?.name ? Self.given(sql, $0) : sql } ?? sql
            }
            return "(\((values + added.map(\.sql)).joined(separator: ", ")))"
        }
        columns = columns.filter { !$0.isGenerated } + added.map(\.column)
        return " VALUES " + rows.joined(separator: ", ")
    }

    static func requireDistinct(_ columns: [String], code: String = "42701") throws {
        var seen: Set<String> = []
        guard let repeated = columns.first(where: { !seen.insert($0).inserted }) else { return }
        throw LanguageError(code, "column \"\(repeated)\" specified more than once")
    }

    private static func wrongCount(isMore: Bool) -> LanguageError {
        LanguageError(
            "42601",
            isMore
                ? "INSERT has more expressions than target columns" : "INSERT has more target columns than expressions")
    }

    static func isNumbered(_ column: String) -> LanguageError {
        LanguageError(
            "428C9", "cannot insert a non-DEFAULT value into column \"\(column)\"",
            detail: "Column \"\(column)\" is an identity column defined as GENERATED ALWAYS.",
            hint: "Use OVERRIDING SYSTEM VALUE to override.")
    }

    /// The value of a key that SQLite would make a number for where it is NULL.
    static func given(_ sql: String, _ key: Schema.Column) -> String {
        guard Int(sql) == nil else { return sql }
        let message = "null value in column \"\(key.name)\" violates not-null constraint"
        let refusal = "pg_refuse('23502', \(literal(message)))"
        return sql == "NULL" ? refusal : "coalesce(\(sql), \(refusal))"
    }

    /// A table's definition knows UTC alone, and the statement's time. By default it is the transaction's, and where a column has no
    /// time zone it is what the session's clocks show: so it is given with the row.
    private func clockDefault(_ column: Schema.Column) -> String? {
        let now = Expression("pg_now()", .timestamptz)
        return switch column.defaultValue {
        case .some(let sql) where self.isNow(sql, as: column.type): self.cast(now, to: column.type).sql
        case Catalog.defaults["CURRENT_DATE"]: "substr(\(self.local(now).sql), 1, 10)"
        default: nil
        }
    }

    func sessionDefault(_ column: Schema.Column) -> String? { self.clockDefault(column) ?? column.defaultValue }

    /// What a row is given beside its own values, as SQLite would put something else there.
    func addedValues(
        of table: Schema.Table?, without given: [Schema.Column]
    ) -> [(column: Schema.Column, sql: String)] {
        guard let table else { return [] }
        let names = Set(given.map(\.name))
        let key = table.givenKey
        return table.columns.filter { !names.contains($0.name) }.compactMap { column in
            if let clock = self.clockDefault(column) { return (column, clock) }
            return column.name == key?.name ? (column, Self.given(column.defaultValue ?? "NULL", column)) : nil
        }
    }

    /// - Parameter isChangedOnce: there may be more rows than one, which must not change the same one.
    private func conflict(
        _ clause: PgQuery__OnConflictClause, _ name: String, _ table: Schema.Table?, isChangedOnce: Bool
    ) throws -> String {
        let target = quoted(self.scopes.last!.first?.name ?? name)
        var sql = " ON CONFLICT"
        if let infer = clause.infer?.pointee {
            self.gate.leavesNames = true
            /// A hidden index finds every conflict that the visible one does, and more.
            func keys(_ elements: [String]) -> String {
                let hidden = table?.equalityIndexes(of: name).first {
                    $0.isUnique && Set($0.columns.map(quoted)) == Set(elements)
                        && (!$0.isPartial || infer.where_clause != nil)
                }
                return " (\((hidden?.keys() ?? elements).joined(separator: ", ")))"
            }
            let constraint = text(infer.conname)
            if !constraint.isEmpty {
                let columns =
                    table?.indexes[QualifiedName.beside(name, constraint)]?.columns
                    ?? ([table?.keyName, "\(name)_pkey"].contains(QualifiedName.beside(name, constraint))
                        ? table?.key : nil) ?? []
                guard !columns.isEmpty else {
                    throw LanguageError(
                        "42704", "constraint \"\(constraint)\" for table \"\(name)\" does not exist")
                }
                sql += keys(columns.map(quoted))
            } else {
                let elements = try list(infer.index_elems, infer.n_index_elems).map { node in
                    let element = node.indexElement
                    return try element.expr.map { try self.expression($0).sql } ?? quoted(text(element.name))
                }
                sql += keys(elements)
            }
            if let condition = infer.where_clause {
                // SQLite finds a partial index by the text of its condition, and the index may await its renewal.
                let text = try self.truth(condition).sql
                let isLegacy =
                    table?.indexes.values.contains { JSONContainment.corrected($0.definition) != nil } ?? false
                sql += " WHERE " + (isLegacy ? JSONContainment.uncorrected(text) : text)
            }
        }
        guard clause.action == PG_QUERY__ON_CONFLICT_ACTION__ONCONFLICT_UPDATE else { return sql + " DO NOTHING" }
        self.scopes[self.scopes.count - 1].append(
            Relation(name: "excluded", columns: table?.columns.map { OutputColumn(name: $0.name, type: $0.type) }))
        defer { self.scopes[self.scopes.count - 1].removeLast() }
        self.noteWrite(to: name, "UPDATE")
        sql += " DO UPDATE SET " + (try self.assignments(list(clause.target_list, clause.n_target_list), table))
        var conditions = isChangedOnce ? ["pg_unchanged(\(target)._rowid_)"] : []
        if let condition = clause.where_clause {
            conditions.append(try self.truth(condition).sql)
        }
        return sql + (conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND "))
    }

    private func assignments(_ nodes: [Node], _ table: Schema.Table?) throws -> String {
        let columns = nodes.map { text($0.target.name) }
        try Self.requireDistinct(columns, code: "42601")
        try self.noteActions(after: .update(columns: Set(columns)), of: self.scopes.last![0].table)
        var parts: [String] = []
        var index = 0
        while index < nodes.count {
            let target = nodes[index].target
            guard target.n_indirection == 0 else { throw LanguageError.unsupported("a change of an array's element") }
            if target.val.kind == PG_QUERY__NODE__NODE_MULTI_ASSIGN_REF {
                // (a, b) = …: one node for each column, all with the same source.
                let source = target.val.multipleAssignment
                let names = nodes[index..<min(nodes.count, index + Int(source.ncolumns))].map {
                    quoted(text($0.target.name))
                }
                let row =
                    source.source.kind == PG_QUERY__NODE__NODE_ROW_EXPR ? source.source.pointee.row_expr.pointee : nil
                let values = row.map { list($0.args, $0.n_args) } ?? []
                if values.count == names.count {
                    parts += try values.enumerated().map {
                        try self.assignment(of: $1, to: text(nodes[index + $0].target.name), table)
                    }
                    index += names.count
                    continue
                }
                guard source.source.kind == PG_QUERY__NODE__NODE_SUB_LINK else {
                    throw LanguageError("42601", "number of columns does not match number of values")
                }
                self.subqueries += 1
                let query = try self.select(source.source.pointee.sub_link.pointee.subselect.asSelect)
                let found = names.indices.map { "c\($0)" }
                let formed = try found.enumerated().map { place, value in
                    let type = query.columns?.dropFirst(place).first?.type
                    let column = table?.column(text(nodes[index + place].target.name))
                    return try column.map { try self.assigned(Expression(value, type), to: $0.type) } ?? value
                }
                parts.append(
                    """
                    (\(names.joined(separator: ", "))) = (WITH q(\(found.joined(separator: ", "))) AS (\(Self.atMostOneRow(query))) \
                        SELECT \(formed.joined(separator: ", ")) FROM q)
                    """)
                index += names.count
                continue
            }
            parts.append(try self.assignment(of: target.val, to: text(target.name), table))
            index += 1
        }
        return parts.joined(separator: ", ")
    }

    private func assignment(of value: Node, to name: String, _ table: Schema.Table?) throws -> String {
        let column = table?.column(name)
        if table != nil, column == nil { throw LanguageError("42703", "column \"\(name)\" does not exist") }
        if value.kind == PG_QUERY__NODE__NODE_SET_TO_DEFAULT {
            // SQLite makes a number for a new row alone.
            let isNumbered = table?.isAutoIncrement ?? false && column?.keyPlace == 1
            let relation = self.scopes.last?.first?.table ?? ""
            let next = "nextval(\(literal(quoted(NumberSequence.name(relation, name)))))"
            return "\(quoted(name)) = \(column.flatMap(self.sessionDefault) ?? (isNumbered ? next : "NULL"))"
        }
        if table?.alwaysNumbered.contains(name) ?? false {
            throw LanguageError(
                "428C9", "column \"\(name)\" can only be updated to DEFAULT",
                detail: "Column \"\(name)\" is an identity column defined as GENERATED ALWAYS.")
        }
        let value = try self.expression(value, expecting: column?.type)
        return "\(quoted(name)) = \(try column.map { try self.coerce(value, to: $0.type).sql } ?? value.sql)"
    }

    /// Which rows of the target an UPDATE or a DELETE changes; nil: all.
    private func condition(_ node: Node?) throws -> String? {
        let own = try node.map { try self.truth($0).sql }
        let parts = [self.isUntouched(self.scopes.last![0]), own].compactMap { $0 }
        return parts.isEmpty ? nil : parts.joined(separator: " AND ")
    }

    func update(_ statement: PgQuery__UpdateStmt) throws -> Statement {
        let table = self.schema.tables[self.name(statement.relation.pointee)]
        return try self.change(
            statement.relation, statement.with_clause, tag: "UPDATE",
            returning: list(statement.returning_list, statement.n_returning_list)
        ) {
            let target = try self.table(statement.relation.pointee, isTarget: true)
            let before = self.subqueries
            let from = try self.relations(list(statement.from_clause, statement.n_from_clause))
            var sql =
                "UPDATE \(target) SET "
                + (try self.assignments(list(statement.target_list, statement.n_target_list), table))
            let condition = try self.condition(statement.where_clause).map { " WHERE " + $0 } ?? ""
            if !from.isEmpty {
                sql += " FROM " + from.joined(separator: ", ")
            } else if self.subqueries > before || self.writes.actions[self.scopes.last![0].table] != nil {
                // With FROM SQLite finds all rows and their new values first. Else some of them would be read after a change.
                sql += " FROM (SELECT 1)"
            }
            sql += condition
            self.scopes[self.scopes.count - 1].removeSubrange(1...)
            return sql
        }
    }

    func delete(_ statement: PgQuery__DeleteStmt) throws -> Statement {
        let table = self.name(statement.relation.pointee)
        let returning = list(statement.returning_list, statement.n_returning_list)
        func hasRowID() -> Bool { self.schema.tables[table]?.hasRowID ?? true }
        let isHeld =
            !returning.isEmpty && RowChange.delete.consequences(from: table, in: self.schema)[table] != nil
            && hasRowID()
        return try self.change(
            statement.relation, statement.with_clause, tag: "DELETE", returning: returning, holdsDeletion: isHeld
        ) {
            try self.noteActions(after: .delete, of: table, returnsRows: !returning.isEmpty)
            let target = try self.table(statement.relation.pointee, isTarget: true)
            let reads = self.reads[table]
            let using = try self.relations(list(statement.using_clause, statement.n_using_clause), isFirst: false)
            let condition = try self.condition(statement.where_clause).map { " WHERE " + $0 } ?? ""
            let name = quoted(self.scopes.last![0].name)
            self.scopes[self.scopes.count - 1].removeSubrange(1...)
            let rows = "SELECT \(name)._rowid_ FROM \(([target] + using).joined(separator: ", "))\(condition)"
            if isHeld { return rows }
            // SQLite may have deleted rows already when it first evaluates a subquery.
            let readsItself = self.reads[table] != reads && hasRowID()
            return "DELETE FROM \(target)"
                + (using.isEmpty && !readsItself ? condition : " WHERE \(name)._rowid_ IN (\(rows))")
        }
    }
}
