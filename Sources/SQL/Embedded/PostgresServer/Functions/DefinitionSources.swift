import PostgresLanguage

/// Shows stored expressions to the catalog's functions. Translating one back is slow, so it remembers them for as long
/// as the schema stays the same.
final class DefinitionSources {
    private let schema: Schema
    private var known: [StoredExpression: String] = [:]

    init(_ schema: Schema) { self.schema = schema }

    func shown(_ expression: StoredExpression) -> String {
        if let text = self.known[expression] { return text }
        let text = expression.shown(in: self.schema)
        self.known[expression] = text
        return text
    }

    func query(ofView definition: String) -> String {
        DependentColumns.listed(in: Schema.query(ofView: definition), of: self.schema)
    }

    func method(ofIndex name: String, on table: String) -> String {
        IndexNotes.method(of: name, on: table, in: self.schema)
    }

    func type(of column: String, in table: String) -> PostgresType {
        self.schema.tables[table]?.columns.first { $0.name == column }?.type ?? .text
    }
}
