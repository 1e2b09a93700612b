import CPgQuery
import SQLText

/// What a statement has written so far, in the order in which its parts run.
struct Writes {
    /// The tables that its parts name as their targets.
    var targets: Set<String> = []
    /// Also those that foreign keys reach. True where rows may have been updated or deleted, not only inserted.
    var tables: [String: Bool] = [:]
    /// Those of `tables` that a later part reads.
    var read: [String: Bool] = [:]
    /// What the actions of foreign keys have done to each table.
    var actions: [String: Set<RowChange>] = [:]
}

/// WITH. In PostgreSQL all parts of a statement see the same snapshot, and each is evaluated once. SQLite has no writes in WITH, so
/// they run one after another, before the rest:
///
/// - The session holds the rows of each part in memory, and later parts read them from there.
/// - A part that reads a table after another has written to it gets the table's former rows.
extension Translator {
    func with(_ pointer: UnsafeMutablePointer<PgQuery__WithClause>?) throws -> String {
        guard let clause = pointer?.pointee else { return "" }
        let tables = list(clause.ctes, clause.n_ctes).map(\.commonTable)
        self.shadowed.formUnion(tables.map { text($0.ctename).lowercased() })
        let hasWrites = tables.contains(where: Self.isWrite)
        guard !hasWrites || pointer == self.topLevelWith else {
            throw LanguageError("0A000", "WITH clause containing a data-modifying statement must be at the top level")
        }
        let uses = hasWrites ? Self.uses(in: self.root) : [:]
        var parts: [String] = []
        func prefix(_ parts: [String]) -> String {
            parts.isEmpty ? "" : "WITH \(clause.recursive != 0 ? "RECURSIVE " : "")\(parts.joined(separator: ", ")) "
        }
        for (index, table) in tables.enumerated() {
            let name = text(table.ctename)
            guard table.search_clause == nil, table.cycle_clause == nil else {
                throw LanguageError.unsupported("\(table.cycle_clause == nil ? "SEARCH" : "CYCLE") in WITH")
            }
            if Self.isWrite(table) {
                let first = self.held.count
                var change = try self.change(in: table.ctequery)
                for place in first..<self.held.count {
                    self.held[place].sql = [prefix(parts) + self.held[place].sql[0]]
                }
                self.commonTables[name] = .some(Self.renamed(change.columns, by: table))
                change.sql = [prefix(parts) + change.sql[0]]
                parts.append(try self.hold(change, as: name))
                continue
            }
            let part = try self.query(table, isRecursive: clause.recursive != 0)
            // A query that only the very next write uses can run as a part of it.
            let next = tables.dropFirst(index + 1).first.flatMap { Self.isWrite($0) ? $0.ctequery : nil }
            guard let count = uses[name], count > 1 || Self.uses(in: next)[name] == nil else {
                parts.append(part)
                continue
            }
            let sql = "\(prefix(parts + [part]))SELECT * FROM \(quoted(name))"
            parts.append(try self.hold(Statement(action: .run(writes: false), sql: [sql], tag: "SELECT"), as: name))
        }
        return prefix(parts)
    }

    /// The WITH that may have writes.
    static func topLevelWith(of node: Node) -> UnsafeMutablePointer<PgQuery__WithClause>? {
        let value = node.pointee
        return switch node.kind {
        case PG_QUERY__NODE__NODE_SELECT_STMT: value.select_stmt.pointee.with_clause
        case PG_QUERY__NODE__NODE_INSERT_STMT: value.insert_stmt.pointee.with_clause
        case PG_QUERY__NODE__NODE_UPDATE_STMT: value.update_stmt.pointee.with_clause
        case PG_QUERY__NODE__NODE_DELETE_STMT: value.delete_stmt.pointee.with_clause
        case PG_QUERY__NODE__NODE_MERGE_STMT: value.merge_stmt.pointee.with_clause
        case PG_QUERY__NODE__NODE_CREATE_TABLE_AS_STMT
        where value.create_table_as_stmt.pointee.objtype != PG_QUERY__OBJECT_TYPE__OBJECT_MATVIEW:
            self.topLevelWith(of: value.create_table_as_stmt.pointee.query)
        default: nil
        }
    }

    private static func isWrite(_ table: PgQuery__CommonTableExpr) -> Bool {
        table.ctequery.kind != PG_QUERY__NODE__NODE_SELECT_STMT
    }

    /// How often each name without a schema stands for a relation.
    private static func uses(in node: Node?) -> [String: Int] {
        guard let node else { return [:] }
        var uses: [String: Int] = [:]
        for relation in node.messages(PgQuery__RangeVar.self, pg_relation_descriptor()).map(\.pointee)
        where text(relation.schemaname).isEmpty {
            uses[text(relation.relname), default: 0] += 1
        }
        return uses
    }

    private static func renamed(_ columns: [OutputColumn]?, by table: PgQuery__CommonTableExpr) -> [OutputColumn]? {
        let names = strings(table.aliascolnames, table.n_aliascolnames)
        return columns?.enumerated().map { index, column in
            var renamed = OutputColumn(name: index < names.count ? names[index] : column.name, type: column.type)
            renamed.isLoose = column.isLoose
            return renamed
        }
    }

    /// `name AS (query)`.
    private func query(_ table: PgQuery__CommonTableExpr, isRecursive: Bool) throws -> String {
        let name = text(table.ctename)
        let names = strings(table.aliascolnames, table.n_aliascolnames)
        let statement = try table.ctequery.asSelect
        if isRecursive {
            self.commonTables[name] = .some(names.isEmpty ? nil : names.map { OutputColumn(name: $0) })
            // Where it refers to itself, its types are those of the part that it begins with.
            if let first = statement.larg, statement.op == PG_QUERY__SET_OPERATION__SETOP_UNION,
                Self.uses(in: table.ctequery)[name] != nil
            {
                self.isRecursive = true
                self.commonTables[name] = .some(Self.renamed(try self.select(first.pointee).columns, by: table))
                self.isRecursive = true
            }
        }
        let copied = self.copiedBytes
        let query = try self.select(statement)
        self.commonBytes[name] = query.sql.utf8.count + self.copiedBytes - copied
        self.commonTables[name] = .some(Self.renamed(query.columns, by: table))
        let list = names.isEmpty ? "" : "(\(names.map(quoted).joined(separator: ", ")))"
        let hint =
            switch table.ctematerialized {
            case _ where self.isVolatile(query.sql): " MATERIALIZED"
            case PG_QUERY__CTEMATERIALIZE__CTEMaterializeAlways: " MATERIALIZED"
            case PG_QUERY__CTEMATERIALIZE__CTEMaterializeNever: " NOT MATERIALIZED"
            default: ""
            }
        return "\(quoted(name))\(list) AS\(hint) (\(query.sql))"
    }

    private func change(in node: Node) throws -> Statement {
        let change =
            switch node.kind {
            case PG_QUERY__NODE__NODE_INSERT_STMT: try self.insert(node.pointee.insert_stmt.pointee)
            case PG_QUERY__NODE__NODE_UPDATE_STMT: try self.update(node.pointee.update_stmt.pointee)
            case PG_QUERY__NODE__NODE_DELETE_STMT: try self.delete(node.pointee.delete_stmt.pointee)
            default: throw LanguageError.unsupported("this statement in WITH")
            }
        guard !change.sql[0].hasPrefix("WITH ") else { throw LanguageError.unsupported("WITH in a change in WITH") }
        return change
    }

    /// Has a part run before the rest.
    /// - Returns: `name AS (…)` for reading its rows.
    private func hold(_ part: Statement, as name: String) throws -> String {
        guard let columns = self.commonTables[name] ?? nil else {
            throw LanguageError.unsupported("* of this relation in a WITH that writes")
        }
        let key = "\(self.held.count)"
        self.held.append(part)
        return "\(quoted(name)) AS MATERIALIZED (\(Self.heldRows(key, columns)))"
    }

    /// A query for rows that the session holds.
    private static func heldRows(_ key: String, _ columns: [OutputColumn]) -> String {
        let values = columns.enumerated().map { index, column in
            let order = column.type?.order.map { " COLLATE \($0)" } ?? ""
            return "pg_held(\(key), h.key * \(columns.count) + \(index))\(order) AS \(quoted(column.name))"
        }
        let list = values.isEmpty ? "NULL" : values.joined(separator: ", ")
        return "SELECT \(list) FROM json_each(pg_held_rows(\(key), \(max(1, columns.count)))) h"
    }

    // MARK: Actions of foreign keys

    /// Refuses a change that would miss rows, because the actions after an earlier part have reached them first.
    func noteActions(after change: RowChange, of name: String, returnsRows: Bool = false) throws {
        if let earlier = self.writes.actions[name], returnsRows || earlier.union([change]) != [.delete] {
            throw LanguageError(
                "0A000", "changing \"\(name)\" after a foreign key's action in the same statement is not supported",
                hint: "Change the referring rows first, or use two statements.")
        }
        self.writes.actions.merge(change.consequences(from: name, in: self.schema)) { $0.union($1) }
    }

    /// A DELETE whose actions come back to its table. What it returns is computed before any row goes.
    /// - Parameter rows: a query for their rowids.
    /// - Returns: a query for what it returns.
    func holdDeletion(
        of rows: String, from name: String, with prefix: String, returning targets: String, _ columns: [OutputColumn]
    ) -> String {
        let table = (self.schema.temporary[name] == nil ? "main." : "temp.") + quoted(name)
        let numbered = columns.indices.map { OutputColumn(name: "c\($0)") }
        let held = Self.heldRows("\(self.held.count)", numbered + [OutputColumn(name: "r")])
        let query = "\(prefix)SELECT \(targets), _rowid_ FROM \(table) WHERE _rowid_ IN (\(rows))"
        var deletion = Statement(
            action: .run(writes: true), sql: ["DELETE FROM \(table) WHERE _rowid_ IN (SELECT r FROM (\(held)))"],
            tag: "DELETE")
        deletion.table = name
        self.held += [Statement(action: .run(writes: false), sql: [query], tag: "SELECT"), deletion]
        return "\(prefix)SELECT \(numbered.map(\.name).joined(separator: ", ")) FROM (\(held))"
    }

    // MARK: Former rows

    /// From here on, reads of the table must not see what this part does.
    /// - Parameter tag: "UPDATE" also for an upsert.
    func noteWrite(to name: String, _ tag: String) {
        self.writes.targets.insert(name)
        guard tag == "UPDATE" || tag == "DELETE" else {
            self.writes.tables[name] = self.writes.tables[name] ?? false
            return
        }
        var (reached, open) = (Set([name]), [name])
        while let parent = open.popLast() {
            self.writes.tables[parent] = true
            for (child, table) in self.schema.tables {
                let isReached = table.foreignKeys.contains {
                    $0.target == parent && $0.rest.containsExactly(tag == "UPDATE" ? " ON UPDATE " : " ON ")
                }
                if isReached, reached.insert(child).inserted { open.append(child) }
            }
        }
    }

    /// A relation with the rows that a table had before the statement; nil where the table itself still has them.
    /// - Parameter sql: the table's name in SQL.
    func formerRows(of name: String, _ sql: String) throws -> String? {
        guard !self.writes.tables.isEmpty, let table = self.schema.tables[name] else { return nil }
        var (reached, open) = (Set([name]), Array(table.reads.keys))
        while let source = open.popLast() {
            guard self.writes.tables[source] == nil else {
                throw LanguageError.unsupported("reading a view of a table that another part of the statement changes")
            }
            if reached.insert(source).inserted { open += (self.schema.tables[source]?.reads ?? [:]).keys }
        }
        guard !table.isView, let losesRows = self.writes.tables[name] else { return nil }
        self.writes.read[name] = losesRows
        let columns = table.columns.map { OutputColumn(name: $0.name, type: $0.type) }
        let list = columns.map { quoted($0.name) }.joined(separator: ", ")
        let kept = "SELECT \(list) FROM \(sql) WHERE NOT pg_touched(\(literal(name)), _rowid_)"
        return losesRows ? "(\(kept) UNION ALL \(Self.heldRows(literal(name), columns)))" : "(\(kept))"
    }

    /// For UPDATE and DELETE: the condition that no earlier part has written the row. Nil where none has written to the table.
    func isUntouched(_ relation: Relation) -> String? {
        guard self.writes.targets.contains(relation.table) else { return nil }
        self.writes.read[relation.table] = self.writes.read[relation.table] ?? false
        return "NOT pg_touched(\(literal(relation.table)), \(quoted(relation.name))._rowid_)"
    }

    /// What the server has to keep track of while the statement runs.
    var formerTables: [Statement.FormerTable] {
        self.writes.read.sorted { $0.key < $1.key }.enumerated().map { index, entry in
            var former = Statement.FormerTable(name: entry.key)
            guard entry.value else { return former }
            let (key, values) = (
                literal(entry.key), self.schema.tables[entry.key]!.columns.map { "OLD.\(quoted($0.name))" }
            )
            // A function takes 127 arguments at most.
            let calls = stride(from: 0, to: values.count, by: 100).map {
                "pg_hold(\(key), \(values[$0...].prefix(100).joined(separator: ", ")))"
            }
            for event in ["UPDATE", "DELETE"] {
                let trigger = quoted("$former \(index) \(event)")
                former.begin.append(
                    """
                    CREATE TEMP TRIGGER \(trigger) BEFORE \(event) ON \(quoted(entry.key)) BEGIN \
                    SELECT \(calls.joined(separator: ", ")) WHERE pg_touch(\(key), OLD._rowid_); END
                    """)
                former.end.append("DROP TRIGGER temp.\(trigger)")
            }
            return former
        }
    }
}
