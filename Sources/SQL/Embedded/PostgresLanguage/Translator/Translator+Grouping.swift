import CPgQuery

/// Columns that a query names outside its aggregates. SQLite would take them from any row of a group.
struct Grouping {
    /// Within the select list, HAVING or ORDER BY, and no aggregate.
    var isOpen = false
    /// There is an aggregate.
    var isGathered = false
    /// SQL of what is grouped by.
    var keys: Set<String> = []
    var columns: [(relation: Translator.Relation, name: String)] = []
}

extension Translator {
    /// What comes now is to be one of the keys, or within an aggregate, where rows are grouped.
    func openGrouping(_ keys: [Node], _ targets: [Node]) throws {
        // A function that gives rows is there once.
        let before = (self.hoisted, self.unnested)
        defer { (self.hoisted, self.unnested) = before }
        self.grouping.keys = Set(try keys.map { try self.expression(self.groupedValue($0, targets)).sql })
        // SQLite would compute it once to group the rows, and again to show it.
        guard !self.grouping.keys.contains(where: self.isVolatile) else {
            throw LanguageError(
                "0A000", "GROUP BY a volatile expression is not supported",
                hint: "Compute the value in a subquery, and use its column.")
        }
        self.grouping.isOpen = true
    }

    /// What a key of GROUP BY stands for. A name means a column first, then one of the result.
    func groupedValue(_ key: Node, _ targets: [Node]) -> Node {
        let name = strings(key.columnReference.fields, key.columnReference.n_fields).last
        if let name, self.isInputColumn(name) { return key }
        return Self.meant(key, targets)
    }

    /// Whether a relation of the innermost query has the column, or may have it.
    func isInputColumn(_ name: String) -> Bool {
        (self.scopes.last ?? []).contains { $0.columns?.contains { $0.name == name } ?? true }
    }

    /// With a table's primary key all its columns are known.
    func groupsByKey(of relation: Relation) -> Bool {
        let key = self.schema.tables[relation.table]?.key ?? []
        let places = key.map { column in relation.columns?.firstIndex { $0.name == column } }
        return !key.isEmpty
            && places.allSatisfy { $0.map { self.grouping.keys.contains(relation.sql(of: $0)) } ?? false }
    }

    func checkGrouping(_ statement: PgQuery__SelectStmt) throws {
        guard statement.n_group_clause > 0 || statement.having_clause != nil || self.grouping.isGathered else { return }
        self.noteDependentColumns(of: statement)
        for (relation, name) in self.grouping.columns where !self.groupsByKey(of: relation) {
            throw LanguageError(
                "42803",
                "column \"\(relation.name).\(name)\" must appear in the GROUP BY clause or be used in an aggregate function"
            )
        }
    }
}

/// GROUPING SETS, ROLLUP and CUBE: one query for each set, with NULL for the keys that are not in it.
extension Translator {
    /// What is grouped by in one of several queries.
    struct GroupingSet {
        var keys: [Node]
        /// Those of all sets.
        var others: [Node]
    }

    func hasGroupingSets(_ statement: PgQuery__SelectStmt) -> Bool {
        list(statement.group_clause, statement.n_group_clause).contains { $0.kind == PG_QUERY__NODE__NODE_GROUPING_SET }
    }

    func grouped(_ statement: PgQuery__SelectStmt, _ isRecursive: Bool) throws -> Query {
        guard statement.group_distinct == 0 else { throw LanguageError.unsupported("GROUP BY DISTINCT") }
        let targets = list(statement.target_list, statement.n_target_list).map(\.target)
        let sets = try list(statement.group_clause, statement.n_group_clause).map(Self.sets).reduce([[]]) { all, more in
            guard all.count * more.count <= 64 else { throw Self.tooManySets }
            return all.flatMap { one in more.map { one + $0 } }
        }.map { $0.map { Self.key($0, targets) } }

        var part = statement
        part.n_sort_clause = 0
        part.sort_clause = nil
        let queries = try sets.map {
            try self.simple(part, isRecursive, GroupingSet(keys: $0, others: sets.flatMap { $0 }))
        }

        var columns = queries[0].columns
        for query in queries.dropFirst() {
            guard let others = query.columns, columns?.count == others.count else { continue }
            for index in others.indices { columns![index].type = Self.common(columns![index].type, others[index].type) }
        }
        let parts = queries.map { query in
            let query = columns.map { self.aligned(query, to: $0) } ?? query
            return query.isPlain ? query.sql : "SELECT * FROM (\(query.sql))"
        }
        let order = list(statement.sort_clause, statement.n_sort_clause)
        let isDistinct = statement.n_distinct_clause > 0
        if isDistinct, let columns, Self.haveSeveralForms(columns) {
            return try self.union(parts.joined(separator: " UNION ALL "), columns, sortedBy: order)
        }
        return try self.sorted(parts.joined(separator: isDistinct ? " UNION " : " UNION ALL "), columns, by: order)
    }

    /// A `GROUP BY` may stand for 64 sets, each of which is translated into a query of its own. More fail with `54001`.
    private static var tooManySets: LanguageError {
        LanguageError("54001", "more than 64 grouping sets are not supported")
    }

    /// The sets of keys that one part of GROUP BY stands for.
    private static func sets(_ node: Node) throws -> [[Node]] {
        guard node.kind == PG_QUERY__NODE__NODE_GROUPING_SET else { return [self.keys(node)] }
        let set = node.pointee.grouping_set.pointee
        let content = list(set.content, set.n_content)
        switch set.kind {
        case PG_QUERY__GROUPING_SET_KIND__GROUPING_SET_EMPTY: return [[]]
        case PG_QUERY__GROUPING_SET_KIND__GROUPING_SET_ROLLUP:
            guard content.count < 64 else { throw self.tooManySets }
            return (0...content.count).reversed().map { content.prefix($0).flatMap(self.keys) }
        case PG_QUERY__GROUPING_SET_KIND__GROUPING_SET_CUBE:
            guard content.count <= 6 else { throw LanguageError("54001", "CUBE of more than 6 keys is not supported") }
            return (0..<1 << content.count).reversed().map { bits in
                content.indices.filter { bits & 1 << (content.count - 1 - $0) != 0 }.flatMap { self.keys(content[$0]) }
            }
        default: return try content.flatMap(self.sets)
        }
    }

    /// `(a, b)` is two keys that go together.
    private static func keys(_ node: Node) -> [Node] {
        guard node.kind == PG_QUERY__NODE__NODE_ROW_EXPR else { return [node] }
        let row = node.pointee.row_expr.pointee
        return list(row.args, row.n_args)
    }

    /// A number is the place of a result's column.
    private static func key(_ node: Node, _ targets: [PgQuery__ResTarget]) -> Node {
        guard let place = node.constantInteger, targets.indices.contains(place - 1) else { return node }
        return targets[place - 1].val
    }

    /// `GROUPING(a, b)`: a bit for each, 1 where it is not grouped by.
    func groupingBits(_ call: PgQuery__GroupingFunc) throws -> Expression {
        let ungrouped = self.ungrouped ?? []
        self.ungrouped = []
        defer { self.ungrouped = ungrouped }
        let bits = try list(call.args, call.n_args).reduce(0) { bits, node in
            bits << 1 | (ungrouped.contains(try self.expression(node).sql) ? 1 : 0)
        }
        return Expression("\(bits)", .int4)
    }
}
