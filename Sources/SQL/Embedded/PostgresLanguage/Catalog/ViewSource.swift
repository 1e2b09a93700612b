import CPgQuery
import SQLText

/// A view's query as PostgreSQL has it, for dumps and `pg_get_viewdef`. SQLite keeps it in a comment, beside the text that it runs. It
/// holds as long as that is the same: where a table or a column is renamed SQLite writes the new name into its own text alone.
enum ViewSource {
    private static let mark = "/* SOURCE "

    static func hash(_ text: some StringProtocol) -> UInt64 {
        text.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }

    static func note(_ source: String, of query: String) -> String {
        let escaped = source.replacingExactly("%", with: "%25").replacingExactly("*", with: "%2A")
        return " \(self.mark)\(self.hash(Volatile.unmarked(query))) \(escaped) */"
    }

    /// - Returns: the definition without the note, and the query that this holds, if it is still the one that SQLite runs.
    static func taken(from definition: String) -> (definition: String, source: String?) {
        guard let marker = SQLPiece.markers(of: definition).first(where: { $0.startsExactly(with: self.mark) }),
            case let parts = definition.splitExactly(at: " " + marker, maxSplits: 1), parts.count == 2
        else { return (definition, nil) }
        let note = String(decoding: marker.utf8.dropFirst(self.mark.utf8.count).dropLast(3), as: UTF8.self)
            .splitExactly(at: " ", maxSplits: 1)
        guard note.count == 2, parts[1].startsExactly(with: " AS "), UInt64(note[0]) == self.hash(parts[1].dropFirst(4))
        else { return (parts.joined(), nil) }
        return (parts.joined(), note[1].replacingExactly("%2A", with: "*").replacingExactly("%25", with: "%"))
    }
}

extension TableDefinition {
    /// The expression of a generated column, which keeps its source as a view does. Without that, its translation.
    package func generation(of column: String) -> String? {
        let clauses = self.columns.first { $0.name == column }?.constraints ?? []
        let tokens = clauses.filter { $0.kind == .other }.flatMap(\.tokens)
        guard let stored = tokens.first(where: { $0.startsExactly(with: "(") }).map(Self.inner) else { return nil }
        let asView = stored.replacingExactly("*/", with: "*/ AS ", maxReplacements: 1)
        if let source = ViewSource.taken(from: asView).source { return "(\(source))" }
        let pieces = SQLPiece.all(in: QualifiedName.spread(stored)).filter { $0.kind != .comment }
        return unquoted(pieces.map(\.text).joined())
    }
}

extension Translator {
    func source(ofExpression node: Node) -> String? {
        self.source(of: node)?.splitExactly(at: "WHERE ", maxSplits: 1).last
    }

    /// The text of a query, with the schema of each table. Nil where PostgreSQL's own way back to text fails.
    func source(of query: Node) -> String? {
        final class Names {
            let translator: Translator
            var common: Set<String> = []
            init(_ translator: Translator) { self.translator = translator }
        }
        let names = Names(self)
        let context = Unmanaged.passUnretained(names).toOpaque()
        pg_visit_common_tables(
            query,
            { message, context in
                message!.withMemoryRebound(to: PgQuery__CommonTableExpr.self, capacity: 1) { table in
                    let names = Unmanaged<Names>.fromOpaque(context!).takeUnretainedValue()
                    _ = names.common.insert(text(table.pointee.ctename))
                }
            }, context)
        pg_visit_relations(
            query,
            { message, context in
                message!.withMemoryRebound(to: PgQuery__RangeVar.self, capacity: 1) { relation in
                    let names = Unmanaged<Names>.fromOpaque(context!).takeUnretainedValue()
                    let name = names.translator.name(relation.pointee)
                    guard text(relation.pointee.schemaname).isEmpty,
                        !names.common.contains(text(relation.pointee.relname)),
                        names.translator.schema.tables[name] != nil
                    else { return }
                    relation.pointee.schemaname = strdup(QualifiedName.parts(name).schema)
                }
            }, context)
        let result = pg_deparse(query)
        defer { pg_query_free_deparse_result(result) }
        return result.error == nil ? text(result.query) : nil
    }
}
