import SQLText

/// What a dump of the database would lose, or PostgreSQL would refuse. Clients read it as `kintsugi.obstacles`.
struct Obstacles {
    static let relation = "kintsugi.obstacles"
    static let columns = [OutputColumn(name: "object", type: .text), OutputColumn(name: "reason", type: .text)]

    private let schema: Schema
    private var found: [(object: String, reason: String)] = []

    init(in schema: Schema) {
        self.schema = schema
        for (name, table) in schema.tables.sorted(by: { $0.key < $1.key }) where schema.temporary[name] == nil {
            for trigger in table.triggers {
                let words = TableDefinition.tokens(trigger).drop { $0.uppercased() != "TRIGGER" }.dropFirst()
                self.add("trigger \(TableDefinition.plain(words.first ?? "")) on \(name)", "it is in SQLite's dialect")
            }
            if table.isView {
                self.examine(view: name, table)
            } else if table.isVirtual {
                self.add("table \(name)", "it is a virtual table of SQLite's")
            } else if !name.hasPrefix("sqlite_"), !name.hasSuffix("."), !table.isSequence,
                schema.enumeration(name) == nil
            {
                self.examine(table: name, table)
            }
        }
    }

    /// A query in SQLite's SQL.
    var sql: String {
        let rows = self.found.map { "(\(literal($0.object)), \(literal($0.reason)))" }
        let source = rows.isEmpty ? "(VALUES ('', '')) WHERE 0" : "(VALUES \(rows.joined(separator: ", ")))"
        return "SELECT column1 AS object, column2 AS reason FROM \(source)"
    }

    private mutating func add(_ object: String, _ reason: String?) {
        if let reason { self.found.append((object, reason)) }
    }

    private mutating func examine(table name: String, _ table: Schema.Table) {
        guard let definition = TableDefinition(table.definition) else { return }
        for column in table.columns {
            let stored = definition.columns.first { $0.name == column.name }
            self.add("column \(column.name) of \(name)", stored.flatMap { Self.obstacle(in: $0, column, of: table) })
            if let value = column.defaultValue, Catalog.isComputed(default: value) {
                let expression = StoredExpression(value, as: .defaultValue(column.type), of: name)
                self.add("default of \(name).\(column.name)", expression.obstacle(in: self.schema))
            }
            if column.isGenerated, let value = definition.generation(of: column.name) {
                let expression = StoredExpression(value, as: .generated(column.type), of: name)
                self.add("generated column \(name).\(column.name)", expression.obstacle(in: self.schema))
            }
        }
        for check in definition.listed(of: name) {
            self.add("check \(check.name) of \(name)", check.condition?.obstacle(in: self.schema))
        }
        for (indexName, index) in table.indexes.sorted(by: { $0.key < $1.key }) {
            let expressions = IndexDefinition(index.definition, of: name)?.expressions ?? []
            self.add("index \(indexName)", expressions.compactMap { $0.obstacle(in: self.schema) }.first)
        }
    }

    /// What only a definition in SQLite's dialect can say.
    private static func obstacle(in stored: TableDefinition.Column, _ column: Schema.Column, of table: Schema.Table)
        -> String?
    {
        let words = stored.constraints.flatMap(\.tokens).map { $0.uppercased() }
        if words.contains("COLLATE"), column.type.order == nil { return "it has a collation of SQLite's" }
        if words.contains("CONFLICT") { return "it has an ON CONFLICT clause of SQLite's" }
        if column.isLoose, !column.type.isMoment { return "it has no type that PostgreSQL knows" }
        let isRowNumber = table.key == [column.name] && stored.type.uppercased() == "INTEGER" && table.hasRowID
        // The catalog knows the keyword only in upper case, so a dump would lose the numbering. A change of type rewrites it.
        let isInCatalog = SQLPiece.code(of: table.definition, contains: "AUTOINCREMENT")
        if isRowNumber, table.isAutoIncrement, !isInCatalog {
            return "a dump lacks its AUTOINCREMENT, which is not in upper case: change its type to bigint"
        }
        guard isRowNumber, table.givenKey == nil, !table.isAutoIncrement else { return nil }
        return """
            SQLite numbers it without a sequence: change its type to bigint, and add an identity that starts after its \
            highest value
            """
    }

    private mutating func examine(view name: String, _ view: Schema.Table) {
        let materialized = MaterializedView.table(of: name)
        guard materialized != nil || !name.hasSuffix(".") else { return }
        let object = "view \(materialized ?? name)"
        let stored = StoredView(name: name, definition: view.definition)
        guard let translation = stored.translation(in: self.schema) else {
            let reason = "it is in SQLite's dialect, or has lost its source when what it reads was renamed"
            return self.add(object, "\(reason): create it again")
        }
        var legacy = self.schema
        legacy.downgrade()
        guard stored.isTranslation(in: self.schema) || stored.isTranslation(in: legacy) else {
            return self.add(object, "its stored source may no longer mean what it runs: create it again")
        }
        self.add(object, translation.warnings.first)
        self.add(object, DependentColumns.obstacle(in: Schema.query(ofView: view.definition), of: self.schema))
    }
}
