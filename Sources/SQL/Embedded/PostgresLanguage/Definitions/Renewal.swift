import SQLText

/// Brings a fix to a definition from before `Feature.sourcedDefinitions` (docs/decisions/0095-a-fixed-dialect.md).
package enum Renewal {
    /// In PostgreSQL's SQL. It is translated when the views that it reads have been renewed.
    case view(String)
    case translated(Statement)

    /// In the order in which they have to run. Empty if no definition would change.
    package static func all(in schema: Schema) -> [Renewal] {
        let tables = schema.tables.sorted { $0.key < $1.key }.filter { !$0.value.isView }
        let statements = tables.flatMap { self.renewals(of: $0.key, $0.value) }
        return statements.map(Renewal.translated) + self.outdatedViews(in: schema).map(Renewal.view)
    }

    /// An index is rebuilt. A check holds in its new form for the rows that are written from now on.
    private static func renewals(of name: String, _ table: Schema.Table) -> [Statement] {
        var statements: [Statement] = []
        for (indexName, index) in table.indexes.sorted(by: { $0.key < $1.key }) {
            guard let corrected = JSONContainment.corrected(index.definition) else { continue }
            let sql = ["DROP INDEX \(quoted(indexName))", corrected]
            statements.append(Statement(action: .run(writes: true), sql: sql, tag: "CREATE INDEX", columns: []))
        }
        guard JSONContainment.corrected(table.definition) != nil, var definition = TableDefinition(table.definition)
        else {
            return statements
        }
        let before = definition.sql
        definition.change(of: name, where: { $0.kind == .check }) { check in
            var check = check
            check.tokens = check.tokens.map { JSONContainment.corrected($0) ?? $0 }
            return check
        }
        guard definition.sql != before else { return statements }
        var statement = Statement(action: .run(writes: true), tag: "ALTER TABLE", columns: [])
        statement.redefinitions = [.init(table: name, definition: definition.sql, place: 0)]
        return statements + [statement]
    }

    /// A view is translated again only if its source still gives the stored text in the old way. Otherwise the source may
    /// mean something else by now: its `*` may have more columns, or its constants were read in another time zone.
    private static func outdatedViews(in schema: Schema) -> [String] {
        var legacy = schema
        legacy.downgrade()
        var waiting = schema.tables.filter { $0.value.isView && $0.value.triggers.isEmpty && !$0.key.hasSuffix(".") }
        var (statements, renewed) = ([String](), Set<String>())
        while let (name, view) = waiting.filter({ !$0.value.reads.keys.contains { waiting[$0] != nil } })
            .min(by: { $0.key < $1.key })
        {
            waiting[name] = nil
            guard let statement = self.statement(of: name, view), self.translates(statement, to: view, in: legacy),
                !self.translates(statement, to: view, in: schema) || !renewed.isDisjoint(with: view.reads.keys)
            else { continue }
            statements.append(statement)
            renewed.insert(name)
        }
        return statements
    }

    private static func statement(of name: String, _ view: Schema.Table) -> String? {
        guard let source = ViewSource.taken(from: view.definition).source else { return nil }
        let columns = TableDefinition.tokens(view.definition).dropFirst(3).prefix(1).filter {
            $0.startsExactly(with: "(")
        }
        return "CREATE OR REPLACE VIEW \(QualifiedName.shown(name, path: [])) \(columns.joined()) AS \(source)"
    }

    private static func translates(_ statement: String, to view: Schema.Table, in schema: Schema) -> Bool {
        let texts = (try? PostgresLanguage.translate(statement, schema))?.sql ?? []
        let stored = ViewSource.taken(from: view.definition).definition
        return texts.contains { ViewSource.taken(from: $0).definition.isExactly(stored) }
    }
}
