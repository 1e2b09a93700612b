import CPgQuery
import SQLText

/// A query that groups by a table's primary key may read the table's other columns. A dump creates its views before any
/// key, so the catalog shows those columns among what the view groups by, which means the same.
package enum DependentColumns {
    /// By the list of a GROUP BY: the qualified names that it lacks.
    typealias Names = [UnsafeMutablePointer<Node?>: Set<String>]

    /// Returns the query as it is if it has none.
    package static func listed(in query: String, of schema: Schema) -> String {
        guard query.containsExactly(" GROUP BY ") else { return query }
        let completed = try? PostgresLanguage.parse(query) { root -> String? in
            let translator = Translator(schema, in: .utc)
            translator.root = root
            translator.dependentColumns = [:]
            _ = try translator.select(root.asSelect)
            guard let names = translator.dependentColumns, !names.isEmpty else { return nil }
            return try self.text(of: root, adding: names)
        }
        return completed ?? query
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
        guard self.dependentColumns != nil, let keys = statement.group_clause, !self.hasGroupingSets(statement) else {
            return
        }
        let stars = list(statement.target_list, statement.n_target_list).map(\.target.val.columnReference)
            .filter { list($0.fields, $0.n_fields).last?.kind == PG_QUERY__NODE__NODE_A_STAR }
            .map { strings($0.fields, $0.n_fields).last }
        for relation in self.scopes.last ?? [] where self.groupsByKey(of: relation) {
            let isStarred = stars.contains { $0 == nil || $0 == relation.name }
            let named = self.grouping.columns.filter { $0.relation.name == relation.name }.map(\.name)
            for (place, column) in (relation.columns ?? []).enumerated() where isStarred || named.contains(column.name)
            {
                guard !self.grouping.keys.contains(relation.sql(of: place)) else { continue }
                self.dependentColumns?[keys, default: []].insert("\(quoted(relation.name)).\(quoted(column.name))")
            }
        }
    }
}
