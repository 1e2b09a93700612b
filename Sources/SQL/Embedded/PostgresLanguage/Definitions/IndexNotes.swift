import CPgQuery
import SQLText

/// What SQLite ignores of an index, and PostgreSQL needs: its B-trees take no large values, and serve `LIKE` only with an
/// operator class. Comments before the keys keep these for the catalog.
package enum IndexNotes {
    private static let methodMark = "/* USING "
    static let optionsMark = "/* WITH "
    private static let usualMethod = "btree"

    /// - Parameter types: of the keys.
    static func note(method: String, for types: [PostgresType]) -> String {
        guard method != self.usualMethod || types.contains(where: self.isContainer) else { return "" }
        return self.comment(self.methodMark, identifier(method))
    }

    /// All that follows the key, unless that is only a direction.
    static func note(options key: PgQuery__IndexElem) -> String {
        let operatorClass = strings(key.opclass, key.n_opclass).map(identifier).joined(separator: ".")
        let nulls =
            switch key.nulls_ordering {
            case PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_FIRST: "NULLS FIRST"
            case PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_LAST: "NULLS LAST"
            default: ""
            }
        guard !operatorClass.isEmpty || !nulls.isEmpty else { return "" }
        let direction = key.ordering == PG_QUERY__SORT_BY_DIR__SORTBY_DESC ? "DESC" : ""
        let words = [operatorClass, direction, nulls].filter { !$0.isEmpty }
        return self.comment(self.optionsMark, words.joined(separator: " "))
    }

    /// Release 0.9.0 kept no method. Its indexes on documents and arrays are shown as GIN, which takes values of any size.
    package static func method(of name: String, on tableName: String, in schema: Schema) -> String {
        guard let index = schema.tables[tableName]?.indexes[name] else { return self.usualMethod }
        if index.definition.containsExactly(self.methodMark) {
            let comments = SQLPiece.all(in: index.definition).filter { $0.kind == .comment }.map(\.text)
            if let method = self.content(after: self.methodMark, among: comments) { return method }
        }
        let types = IndexDefinition(index.definition, of: tableName)?.keyTypes(in: schema) ?? [nil]
        let areContainers = types.allSatisfy { $0.map(self.isContainer) ?? false }
        let isSorted =
            index.definition.hasPrefix("CREATE UNIQUE ") || SQLPiece.code(of: index.definition, contains: " DESC")
        return areContainers && !isSorted && index.constraint == nil ? "gin" : self.usualMethod
    }

    /// - Parameter tokens: of one key.
    static func options(among tokens: [String]) -> String? { self.content(after: self.optionsMark, among: tokens) }

    private static func isContainer(_ type: PostgresType) -> Bool { type.isArray || type.kind == .jsonb }

    private static func comment(_ mark: String, _ content: String) -> String {
        "\(mark)\(CommentText.escaped(content)) */ "
    }

    private static func content(after mark: String, among tokens: [String]) -> String? {
        guard let comment = tokens.first(where: { $0.startsExactly(with: mark) }) else { return nil }
        let content = comment.utf8.dropFirst(mark.utf8.count).dropLast(" */".utf8.count)
        return CommentText.unescaped(String(decoding: content, as: UTF8.self))
    }
}
