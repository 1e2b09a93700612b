import SQLText

/// Brings a fix to a definition from before `Feature.sourcedDefinitions` (docs/decisions/0095-a-fixed-dialect.md).
package struct Renewal {
    private enum Subject {
        case index(String, of: String)
        case generatedColumns(of: String)
        case checks(of: String)
        case addressIndex(EqualityIndex, of: String)
        case view(StoredView, isTranslatedAgain: Bool)
    }

    private let subject: Subject

    /// In the order in which they have to run. Empty if no definition would change.
    package static func all(in schema: Schema) -> [Renewal] {
        let tables = schema.tables.sorted { $0.key < $1.key }.filter { !$0.value.isView }
        let ofTables = tables.flatMap { self.candidates(of: $0.key, $0.value) }.map(Renewal.init)
        return ofTables.filter { $0.statement(in: schema) != nil } + self.outdatedViews(in: schema).map(Renewal.init)
    }

    /// - Parameter schema: as the earlier renewals have left it, any of which may have failed.
    package func statement(in schema: Schema) -> Statement? {
        switch self.subject {
        case .index(let name, let table):
            let definition = schema.tables[table]?.indexes[name]?.definition
            guard let corrected = definition.flatMap(JSONContainment.corrected) else { return nil }
            return Self.writing(["DROP INDEX \(quoted(name))", corrected], tag: "CREATE INDEX")
        case .generatedColumns(let name): return schema.tables[name].flatMap { Self.regeneration(of: name, $0) }
        case .checks(let name): return schema.tables[name].flatMap { Self.correctionOfChecks(of: name, $0) }
        case .addressIndex(let index, let table):
            guard
                schema.tables[table]?.missingAddressIndexes(of: table).contains(where: { $0.name == index.name })
                    == true
            else { return nil }
            return Self.writing([index.definition], tag: "CREATE INDEX")
        case .view(let view, let isTranslatedAgain):
            let translated = isTranslatedAgain ? view.translation(in: schema)?.definition : nil
            guard let definition = translated ?? Self.correction(ofView: view.definition) else { return nil }
            let probe = "SELECT 1 FROM \(quoted(view.name)) LIMIT 0"
            return Self.writing(["DROP VIEW \(quoted(view.name))", definition, probe], tag: "CREATE VIEW")
        }
    }

    private static func writing(_ sql: [String], tag: String) -> Statement {
        Statement(action: .run(writes: true), sql: sql, tag: tag, columns: [])
    }

    // MARK: Tables

    private static func candidates(of name: String, _ table: Schema.Table) -> [Subject] {
        let addressIndexes = table.missingAddressIndexes(of: name).map { Subject.addressIndex($0, of: name) }
        let indexes = table.indexes.keys.sorted().map { Subject.index($0, of: name) }
        guard JSONContainment.corrected(table.definition) != nil else { return addressIndexes + indexes }
        return addressIndexes + indexes + [.generatedColumns(of: name), .checks(of: name)]
    }

    /// A check holds in its new form for the rows that are written from now on.
    private static func correctionOfChecks(of name: String, _ table: Schema.Table) -> Statement? {
        guard var definition = TableDefinition(table.definition) else { return nil }
        let before = definition.sql
        definition.change(of: name, where: { $0.kind == .check }) { check in
            var check = check
            check.tokens = check.tokens.map { JSONContainment.corrected($0) ?? $0 }
            return check
        }
        guard definition.sql != before else { return nil }
        var statement = self.writing([], tag: "ALTER TABLE")
        statement.redefinitions = [.init(table: name, definition: definition.sql, place: 0)]
        return statement
    }

    /// Rewrites only the rows whose generated values change, and fires no trigger.
    private static func regeneration(of name: String, _ table: Schema.Table) -> Statement? {
        guard var definition = TableDefinition(table.definition) else { return nil }
        var differences: [String] = []
        for column in table.columns where column.isGenerated {
            // SQLite would not update an index on a generated constant.
            guard let stored = definition.generation(of: column.name), !quotedNames(in: stored).isEmpty,
                let corrected = JSONContainment.corrected(stored)
            else { continue }
            definition.setGeneration(of: column.name, to: ViewSource.keepingNote(of: stored, in: corrected))
            differences.append("\(quoted(column.name)) IS NOT (\(corrected))")
        }
        guard !differences.isEmpty else { return nil }
        // An added column is computed when it is read, so its indexes are out of date as soon as it is redefined.
        let reindex = "REINDEX \(quoted(name))"
        let assignments = table.columns.filter { !$0.isGenerated }.map { "\(quoted($0.name)) = \(quoted($0.name))" }
        let update = """
            UPDATE \(quoted(name)) SET \(assignments.joined(separator: ", ")) \
            WHERE \(differences.joined(separator: " OR "))
            """
        var statement = self.writing([reindex, update], tag: "ALTER TABLE")
        statement.redefinitions = [.init(table: name, definition: definition.sql, place: 0)]
        statement.disabledTriggers = [.user]
        return statement
    }

    // MARK: Views

    /// A view is translated again only if its source still gives the stored text in the old way. Otherwise only
    /// its calls of functions are corrected. A materialized view keeps its rows until it is refreshed.
    private static func outdatedViews(in schema: Schema) -> [Subject] {
        var legacy = schema
        legacy.downgrade()
        var waiting = schema.tables.filter { name, table in
            let isHidden = name.hasSuffix(".") && MaterializedView.table(of: name) == nil
            return table.isView && table.triggers.isEmpty && !isHidden
        }
        var (subjects, renewed) = ([Subject](), Set<String>())
        while let (name, view) = waiting.filter({ !$0.value.reads.keys.contains { waiting[$0] != nil } })
            .min(by: { $0.key < $1.key })
        {
            waiting[name] = nil
            let stored = StoredView(name: name, definition: view.definition)
            if stored.isTranslation(in: legacy),
                !stored.isTranslation(in: schema) || !renewed.isDisjoint(with: view.reads.keys)
            {
                subjects.append(.view(stored, isTranslatedAgain: true))
                renewed.insert(name)
            } else if self.correction(ofView: view.definition) != nil {
                subjects.append(.view(stored, isTranslatedAgain: false))
            }
        }
        return subjects
    }

    private static func correction(ofView definition: String) -> String? {
        JSONContainment.corrected(definition).map { ViewSource.keepingNote(of: definition, in: $0) }
    }
}
