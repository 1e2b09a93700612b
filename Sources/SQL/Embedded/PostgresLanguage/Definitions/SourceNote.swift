import CPgQuery
import SQLText

/// The source of a check, a default, a generated column or an index's expression, in a comment after its translation.
///
/// SQLite renames a column only in the translation. So the source has `"$3"` for a column, which means the translation's
/// fourth quoted name. A hash of the rest of the translation tells whether the note still applies.
package enum SourceNote {
    private static let mark = "/* WRITTEN "

    fileprivate static func note(_ template: String, of sql: String) -> String {
        let escaped = template.replacingExactly("%", with: "%25").replacingExactly("*", with: "%2A")
        return " \(self.mark)\(self.hash(sql)) \(escaped) */"
    }

    /// Nil if there is no note, or the translation has changed in more than its names.
    static func source(in stored: String) -> String? {
        guard let comment = SQLPiece.all(in: stored).last(where: self.isNote) else { return nil }
        let content = String(decoding: comment.text.utf8.dropFirst(self.mark.utf8.count).dropLast(3), as: UTF8.self)
        let parts = content.splitExactly(at: " ", maxSplits: 1)
        guard parts.count == 2, UInt64(parts[0]) == self.hash(stored) else { return nil }
        let names = quotedNames(in: stored)
        let template = parts[1].replacingExactly("%2A", with: "*").replacingExactly("%25", with: "%")
        return SQLPiece.all(in: template).map { piece in
            guard piece.kind == .name, piece.text.startsExactly(with: "\"$"),
                let position = Int(piece.text.dropFirst(2).dropLast()), names.indices.contains(position)
            else { return piece.text }
            return identifier(names[position])
        }.joined()
    }

    package static func removed(from stored: String) -> String {
        guard stored.containsExactly(self.mark) else { return stored }
        let notes = SQLPiece.all(in: stored).filter(self.isNote)
        return notes.reduce(stored) { $0.replacingExactly(" " + $1.text, with: "") }
    }

    private static func isNote(_ piece: SQLPiece) -> Bool {
        piece.kind == .comment && piece.text.startsExactly(with: self.mark)
    }

    private static func hash(_ sql: String) -> UInt64 {
        let pieces = SQLPiece.all(in: sql).filter { $0.kind == .code || $0.kind == .literal }
        return ViewSource.hash(pieces.map { $0.kind == .code ? $0.text.filter { $0 != " " } : $0.text }.joined())
    }
}

extension Translator {
    /// A translation for a table's or an index's definition, with its source.
    func sourced(_ sql: String, from node: Node) -> String {
        // A sequence is named by a text, which its renaming changes. Such an expression is translated back instead.
        guard self.schema.isCurrent, !SQLPiece.code(of: sql, contains: "nextval("),
            let template = self.template(of: node, names: quotedNames(in: sql))
        else { return sql }
        return sql + SourceNote.note(template, of: sql)
    }

    /// Writes the placeholders into the tree for as long as it takes to turn that into text.
    private func template(of node: Node, names: [String]) -> String? {
        var undo: [() -> Void] = []
        defer { for step in undo { step() } }
        for reference in node.messages(PgQuery__ColumnRef.self, pg_column_reference_descriptor()) {
            let original = reference.pointee
            guard let last = list(original.fields, original.n_fields).last, let name = last.string,
                let position = names.firstIndex(where: { $0.isSameToSQLite(as: name) })
            else { return nil }
            let field = last.pointee.string!
            let (given, placeholder) = (field.pointee.sval, strdup("$\(position)"))
            field.pointee.sval = placeholder
            // The table may be renamed too, so its name is left out.
            reference.pointee.fields = original.fields + (original.n_fields - 1)
            reference.pointee.n_fields = 1
            undo.append {
                field.pointee.sval = given
                reference.pointee = original
                free(placeholder)
            }
        }
        return self.source(ofExpression: node)
    }
}
