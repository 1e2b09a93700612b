import SQLText

/// A view, or the hidden one that makes the rows of a materialized view, with the source that it has kept.
struct StoredView {
    let name: String
    let definition: String

    /// The statement that would create it. Nil if it has no source.
    var source: String? {
        guard let query = ViewSource.taken(from: self.definition).source else { return nil }
        let list = TableDefinition.tokens(self.definition).dropFirst(3).prefix(1).filter { $0.startsExactly(with: "(") }
        let table = MaterializedView.table(of: self.name)
        let shown = QualifiedName.shown(table ?? self.name, path: [])
        return "CREATE \(table == nil ? "" : "MATERIALIZED ")VIEW \(shown) \(list.joined()) AS \(query)"
    }

    /// What its source gives today: SQLite's definition, and the gate's warnings.
    func translation(in schema: Schema) -> (definition: String, warnings: [String])? {
        guard let source, let statement = try? PostgresLanguage.translate(source, schema) else { return nil }
        let definition = statement.sql.first { $0.startsExactly(with: "CREATE VIEW \(quoted(self.name))") }
        return definition.map { ($0, statement.warnings) }
    }

    /// Whether its source gives the stored text. If not, the source may mean something else: its `*` may have more columns
    /// by now, or release 0.9.0 has dropped brackets from it, or read its constants in another time zone.
    func isTranslation(in schema: Schema) -> Bool {
        guard let translated = self.translation(in: schema)?.definition else { return false }
        return ViewSource.taken(from: translated).definition.isExactly(
            ViewSource.taken(from: self.definition).definition)
    }
}
