import CPgQuery
import SQLText

/// MERGE: what is to become of each row is found first, with all new values, and kept in a temporary table; then a statement for each
/// clause does it.
extension Translator {
    private static let plan = "temp.\"$merge\""

    private struct Clause {
        let clause: PgQuery__MergeWhenClause
        /// SQL that is true for its rows, if no clause before it took them.
        var condition: String
        /// Of an UPDATE or an INSERT: columns, and the names that their values have in the plan.
        var values: [(column: String, name: String)] = []
    }

    func merge(_ statement: PgQuery__MergeStmt) throws -> Statement {
        let name = self.name(statement.relation.pointee)
        guard let table = self.schema.tables[name], !table.isView else {
            throw LanguageError("42P01", "relation \"\(name)\" does not exist")
        }
        self.scopes.append([])
        defer { self.scopes.removeLast() }
        let with = try self.with(statement.with_clause)
        let source = try self.relation(statement.source_relation)
        guard self.writes.tables[name] == nil else {
            throw LanguageError.unsupported("MERGE into a table that its WITH changes")
        }
        let target = try self.table(statement.relation.pointee, isTarget: true)
        let row = "\(quoted(self.scopes.last!.last!.name))._rowid_"
        let join = try self.truth(statement.join_condition).sql
        var columns = ["\(row) AS r"]
        var clauses: [Clause] = []
        for node in list(statement.merge_when_clauses, statement.n_merge_when_clauses) {
            let clause = node.mergeClause
            var conditions = ["\(row) \(clause.matched != 0 ? "NOTNULL" : "ISNULL")"]
            if let condition = clause.condition {
                conditions.append(try self.truth(condition).sql)
            }
            var found = Clause(clause: clause, condition: conditions.joined(separator: " AND "))
            for (column, value) in try self.values(of: clause, for: table) {
                // For other rows it may have none, or end with an error.
                columns.append("CASE WHEN \(found.condition) THEN \(value) END AS v\(columns.count)")
                found.values.append((column, "v\(columns.count - 1)"))
            }
            clauses.append(found)
        }
        let places = clauses.enumerated().map { "WHEN \($1.condition) THEN \($0)" }.joined(separator: " ")
        columns.append("CASE \(places) END AS k")
        var sql = [
            """
            CREATE TABLE \(Self.plan) AS \(with)SELECT \(columns.joined(separator: ", ")) FROM \(source) \
            LEFT JOIN \(target) ON \(join)
            """
        ]
        let idle = clauses.indices.filter { clauses[$0].clause.command_type == PG_QUERY__CMD_TYPE__CMD_NOTHING }
        sql.append("DELETE FROM \(Self.plan) WHERE k ISNULL OR k IN (\(idle.map { "\($0)" }.joined(separator: ", ")))")
        sql.append(
            """
            SELECT pg_refuse('21000', 'MERGE command cannot affect row a second time') FROM \(Self.plan) WHERE r NOTNULL \
            GROUP BY r HAVING count(*) > 1
            """)
        // A cascade must not reach rows that another clause moves away from it.
        let deletesLast = RowChange.delete.consequences(from: name, in: self.schema)[name] != nil
        let last = clauses.indices.filter {
            deletesLast && clauses[$0].clause.command_type == PG_QUERY__CMD_TYPE__CMD_DELETE
        }
        let order = clauses.indices.filter { !last.contains($0) } + last
        sql += order.compactMap { self.change(name, clauses[$0], "k = \($0)") }
        // So many rows the client is told.
        sql += ["DELETE FROM \(Self.plan)", "DROP TABLE \(Self.plan)"]
        var result = Statement(
            action: .run(writes: true), sql: sql, tag: "MERGE", countsRows: true, columns: [],
            parameters: self.parameters)
        result.table = name
        result.drawsKey =
            table.isAutoIncrement
            && clauses.contains {
                $0.clause.command_type == PG_QUERY__CMD_TYPE__CMD_INSERT
                    && !$0.values.contains { table.key.contains($0.column) }
            }
        return result
    }

    private func values(
        of clause: PgQuery__MergeWhenClause, for table: Schema.Table
    ) throws -> [(column: String, value: String)] {
        let targets = list(clause.target_list, clause.n_target_list).map(\.target)
        func value(_ node: Node, _ column: Schema.Column) throws -> String {
            guard node.kind != PG_QUERY__NODE__NODE_SET_TO_DEFAULT else { return self.sessionDefault(column) ?? "NULL" }
            let sql = try self.coerce(try self.expression(node, expecting: column.type), to: column.type).sql
            return column.name == table.integerKey?.name ? Self.given(sql, column) : sql
        }
        func column(_ name: String) throws -> Schema.Column {
            guard let column = table.column(name) else {
                throw LanguageError("42703", "column \"\(name)\" does not exist")
            }
            return column
        }
        switch clause.command_type {
        case PG_QUERY__CMD_TYPE__CMD_UPDATE:
            return try targets.map { target in
                guard target.val.kind != PG_QUERY__NODE__NODE_MULTI_ASSIGN_REF else {
                    throw LanguageError.unsupported("SET (a, b) in MERGE")
                }
                let column = try column(text(target.name))
                return (column.name, try value(target.val, column))
            }
        case PG_QUERY__CMD_TYPE__CMD_INSERT:
            guard clause.override != PG_QUERY__OVERRIDING_KIND__OVERRIDING_USER_VALUE else {
                throw LanguageError.unsupported("OVERRIDING USER VALUE")
            }
            let nodes = list(clause.values, clause.n_values)
            let named = try targets.isEmpty ? table.columns : targets.map { try column(text($0.name)) }
            guard nodes.count <= named.count, targets.isEmpty || nodes.count == named.count else {
                throw LanguageError("42601", "INSERT has more expressions than target columns")
            }
            let given = Array(named.prefix(nodes.count))
            if clause.override != PG_QUERY__OVERRIDING_KIND__OVERRIDING_SYSTEM_VALUE,
                let column = zip(given, nodes).first(where: {
                    table.alwaysNumbered.contains($0.name) && $1.kind != PG_QUERY__NODE__NODE_SET_TO_DEFAULT
                })?.0
            {
                throw Self.isNumbered(column.name)
            }
            return try zip(given, nodes).map { ($0.name, try value($1, $0)) }
                + self.addedValues(of: table, without: given).map { ($0.column.name, $0.sql) }
        default: return []
        }
    }

    private func change(_ table: String, _ clause: Clause, _ condition: String) -> String? {
        let columns = clause.values.map { quoted($0.column) }.joined(separator: ", ")
        switch clause.clause.command_type {
        case PG_QUERY__CMD_TYPE__CMD_UPDATE:
            let changes = clause.values.map { "\(quoted($0.column)) = m.\($0.name)" }.joined(separator: ", ")
            return
                "UPDATE \(quoted(table)) SET \(changes) FROM \(Self.plan) m WHERE m.\(condition) AND m.r = \(quoted(table))._rowid_"
        case PG_QUERY__CMD_TYPE__CMD_DELETE:
            return "DELETE FROM \(quoted(table)) WHERE _rowid_ IN (SELECT r FROM \(Self.plan) WHERE \(condition))"
        case PG_QUERY__CMD_TYPE__CMD_INSERT:
            guard !clause.values.isEmpty else {
                return "INSERT INTO \(quoted(table)) (_rowid_) SELECT NULL FROM \(Self.plan) WHERE \(condition)"
            }
            let values = clause.values.map(\.name).joined(separator: ", ")
            return "INSERT INTO \(quoted(table)) (\(columns)) SELECT \(values) FROM \(Self.plan) WHERE \(condition)"
        default: return nil
        }
    }
}
