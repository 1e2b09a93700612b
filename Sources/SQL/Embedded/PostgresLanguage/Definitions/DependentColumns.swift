import CPgQuery
import SQLText

/// A query that groups by a table's primary key may read the table's other columns. A dump creates its views before any
/// key, so the catalog shows those columns among what the view groups by, which means the same.
package enum DependentColumns {
    /// By the list of a GROUP BY: the qualified names that it lacks.
    typealias Names = [UnsafeMutablePointer<Node?>: Set<String>]

    struct Findings {
        var names = Names()
        /// One of those columns, if PostgreSQL cannot group by its type.
        var ungroupable: String?
    }

    /// Returns the query as it is if it has none.
    package static func listed(in query: String, of schema: Schema) -> String {
        self.examine(query, of: schema) { root, found in try self.text(of: root, adding: found.names) } ?? query
    }

    /// Why PostgreSQL would refuse the query as it is listed, or nil.
    static func obstacle(in query: String, of schema: Schema) -> String? {
        self.examine(query, of: schema) { _, found in found.ungroupable }.map {
            "it groups by a key, and reads the json column \($0): drop it, and create it again in PostgreSQL"
        }
    }

    private static func examine(_ query: String, of schema: Schema, _ body: (Node, Findings) throws -> String?)
        -> String?
    {
        guard query.containsExactly(" GROUP BY ") else { return nil }
        return try? PostgresLanguage.parse(query) { root -> String? in
            let translator = Translator(schema, in: .utc)
            translator.root = root
            translator.dependentColumns = Findings()
            _ = try translator.select(root.asSelect)
            guard let found = translator.dependentColumns, !found.names.isEmpty else { return nil }
            return try body(root, found)
        }
    }

    private static func text(of root: Node, adding names: Names) throws -> String? {
        let all = Set(names.values.joined()).sorted()
        return try PostgresLanguage.parse("SELECT " + all.joined(separator: ", ")) { parsed -> String? in
            let select = try parsed.asSelect
            let references = list(select.target_list, select.n_target_list).map(\.target.val)
            var undo: [() -> Void] = []
            defer { for step in undo { step() } }
            for query in root.messages(PgQuery__SelectStmt.self, pg_select_descriptor()) {
                guard let wanted = query.pointee.group_clause.flatMap({ names[$0] }) else { continue }
                undo.append(self.append(zip(all, references).filter { wanted.contains($0.0) }.map(\.1), to: query))
            }
            return TreeText.of(root)
        }
    }

    /// - Returns: what undoes it.
    private static func append(_ added: [Node?], to query: UnsafeMutablePointer<PgQuery__SelectStmt>) -> () -> Void {
        let original = query.pointee
        let keys: [Node?] = list(original.group_clause, original.n_group_clause) + added
        let storage = UnsafeMutablePointer<Node?>.allocate(capacity: keys.count)
        storage.initialize(from: keys, count: keys.count)
        query.pointee.group_clause = storage
        query.pointee.n_group_clause = keys.count
        return {
            query.pointee = original
            storage.deallocate()
        }
    }
}

extension Translator {
    func noteDependentColumns(of statement: PgQuery__SelectStmt) {
        guard self.dependentColumns != nil, let keys = statement.group_clause else { return }
        for relation in self.scopes.last ?? [] where self.groupsByKey(of: relation) {
            let used = self.columnNames(of: relation, usedBy: statement)
            for (place, column) in (relation.columns ?? []).enumerated() where used.contains(column.name) {
                let sql = relation.sql(of: place)
                // A key of another grouping set is NULL in this one.
                guard !self.grouping.keys.contains(sql), self.ungrouped?.contains(sql) != true else { continue }
                self.dependentColumns?.names[keys, default: []].insert(
                    "\(quoted(relation.name)).\(quoted(column.name))")
                if column.type?.kind == .json { self.dependentColumns?.ungroupable = column.name }
            }
        }
    }

    /// The names that the query uses outside its aggregates, and that may mean the relation's columns.
    private func columnNames(of relation: Relation, usedBy statement: PgQuery__SelectStmt) -> [String] {
        let targets = list(statement.target_list, statement.n_target_list)
        let stars = targets.map(\.target.val.columnReference)
            .filter { list($0.fields, $0.n_fields).last?.kind == PG_QUERY__NODE__NODE_A_STAR }
            .map { strings($0.fields, $0.n_fields).last }
        if stars.contains(where: { $0 == nil || $0 == relation.name }) { return relation.columns?.map(\.name) ?? [] }
        let named = self.grouping.columns.filter { $0.relation.name == relation.name }.map(\.name)
        // Another grouping set may lack the key, and a name too many would then divide its groups.
        guard !self.hasGroupingSets(statement) else { return named }
        let clauses = targets + list(statement.sort_clause, statement.n_sort_clause) + [statement.having_clause]
        return named + clauses.compactMap { $0 }.flatMap { Self.namesInSubqueries(of: $0, for: relation) }
    }

    private static func namesInSubqueries(of clause: Node, for relation: Relation) -> [String] {
        let subqueries = clause.messages(PgQuery__Node.self, pg_node_descriptor())
            .filter { $0.kind == PG_QUERY__NODE__NODE_SUB_LINK }
        let references = subqueries.flatMap { $0.messages(PgQuery__ColumnRef.self, pg_column_reference_descriptor()) }
        return references.compactMap { reference in
            let parts = strings(reference.pointee.fields, reference.pointee.n_fields)
            return parts.count == 1 || parts.dropLast().last == relation.name ? parts.last : nil
        }
    }
}
