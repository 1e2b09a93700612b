import CPgQuery

/// The way back from a tree to PostgreSQL's SQL.
///
/// The library leaves out brackets that matter: `(a OR b) IS TRUE` becomes `a OR b IS TRUE`. So a text counts only if it is
/// parsed to the same tree again.
enum TreeText {
    private static let operations = [
        PG_QUERY__NODE__NODE_A_EXPR, PG_QUERY__NODE__NODE_BOOL_EXPR, PG_QUERY__NODE__NODE_NULL_TEST,
        PG_QUERY__NODE__NODE_BOOLEAN_TEST, PG_QUERY__NODE__NODE_SUB_LINK, PG_QUERY__NODE__NODE_COLLATE_CLAUSE,
    ]

    /// An expression becomes the query `SELECT WHERE expression`. Nil if no text is found that means the same.
    static func of(_ root: Node) -> String? {
        if let plain = self.deparsed(root), self.means(plain, root) { return plain }
        guard let bracketed = self.withBrackets(in: root, { self.deparsed(root) }) else { return nil }
        return self.means(bracketed, root) ? bracketed : nil
    }

    private static func deparsed(_ root: Node) -> String? {
        let result = pg_deparse(root)
        defer { pg_query_free_deparse_result(result) }
        return result.error == nil ? text(result.query) : nil
    }

    private static func means(_ text: String, _ root: Node) -> Bool {
        let isSame = try? PostgresLanguage.parse(text) { parsed -> Bool? in
            let isQuery = root.kind == PG_QUERY__NODE__NODE_SELECT_STMT
            return pg_is_same_node(root, isQuery ? parsed : try parsed.asSelect.where_clause)
        }
        return isSame ?? false
    }

    /// Puts each part that may need them in brackets while `body` runs.
    private static func withBrackets(in root: Node, _ body: () -> String?) -> String? {
        let nodes = root.messages(PgQuery__Node.self, pg_node_descriptor())
        let subscripted = nodes.filter { $0.kind == PG_QUERY__NODE__NODE_A_INDIRECTION }
            .compactMap { $0.pointee.a_indirection.pointee.arg }
        let parts = Set(nodes.filter { $0 != root && self.isOperation($0) } + subscripted)
        let removals = parts.map(self.bracket)
        defer { for remove in removals { remove() } }
        return body()
    }

    private static func isOperation(_ node: Node) -> Bool {
        if self.operations.contains(node.kind) { return true }
        // These are operators to the grammar, and calls in the tree.
        let call = node.call
        return call.funcformat == PG_QUERY__COERCION_FORM__COERCE_SQL_SYNTAX
            && ["timezone", "overlaps"].contains(strings(call.funcname, call.n_funcname).last)
    }

    /// - Returns: what undoes it.
    private static func bracket(_ node: Node) -> () -> Void {
        let content = Node.allocate(capacity: 1)
        content.initialize(to: node.pointee)
        let fields = UnsafeMutablePointer<Node?>.allocate(capacity: 1)
        fields.initialize(to: content)
        let row = UnsafeMutablePointer<PgQuery__RowExpr>.allocate(capacity: 1)
        row.initialize(to: pg_brackets(fields))
        node.pointee.node_case = PG_QUERY__NODE__NODE_ROW_EXPR
        node.pointee.row_expr = row
        return {
            node.pointee = content.pointee
            content.deallocate()
            fields.deallocate()
            row.deallocate()
        }
    }
}
