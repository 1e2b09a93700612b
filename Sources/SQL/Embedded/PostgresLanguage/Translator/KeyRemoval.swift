import SQLText

/// Takes a primary key out of a table's definition. SQLite stores the rows by that key, so the table is made again.
struct KeyRemoval {
    /// Come before `sql`, and take out all foreign keys to the table. Dropping it would otherwise delete other rows.
    var redefinitions: [Statement.Redefinition]
    var sql: [String] = []
    /// Without the key, and with all its foreign keys.
    var definition: TableDefinition

    init(of name: String, _ table: Schema.Table, _ definition: TableDefinition, in schema: Schema) throws {
        guard table.hasRowID, schema.hidden.isEmpty,
            schema.temporary[name] == nil, !Self.isReferredToByOtherSpelling(name, in: schema)
        else { throw LanguageError.unsupported("dropping the primary key of this table") }
        var removal = Removal(schema)
        removal.dropKeys(to: name, of: "")
        self.redefinitions = removal.redefinitions()
        self.definition = definition
        self.definition.setMarker(KeyName.mark, to: nil)
        self.definition.constraints.removeAll { $0.kind == .primaryKey }
        for place in definition.columns.indices {
            guard let column = table.column(definition.columns[place].name), column.keyPlace > 0 else { continue }
            try self.makeOrdinary(place, column, of: name, table, in: schema)
        }
        var unreferred = self.definition
        _ = unreferred.remove(of: name) { $0.target == name }
        let columns = table.columns.filter { !$0.isGenerated }.map { quoted($0.name) }.joined(separator: ", ")
        let copy = quoted("$copy.")
        self.sql += [
            "CREATE TABLE \(copy) (\(columns))", "INSERT INTO \(copy) SELECT \(columns) FROM \(quoted(name))",
            "DROP TABLE \(quoted(name))", unreferred.sql,
            "INSERT INTO \(quoted(name)) (\(columns)) SELECT * FROM \(copy)", "DROP TABLE \(copy)",
        ]
        self.sql += table.indexes.values.map(\.definition).filter { !$0.isEmpty }.sorted() + table.triggers
    }

    /// In a file from SQLite, names and keywords may have any case, and `Removal` would miss such a foreign key.
    private static func isReferredToByOtherSpelling(_ name: String, in schema: Schema) -> Bool {
        schema.tables.contains { other, table in
            let all = TableDefinition(table.definition)?.listed(of: other) ?? []
            return all.count { $0.target?.lowercased() == name.lowercased() }
                != table.foreignKeys.count { $0.target == name }
        }
    }

    private mutating func makeOrdinary(
        _ place: Int, _ column: Schema.Column, of name: String, _ table: Schema.Table, in schema: Schema
    ) throws {
        var clauses = ["NOT NULL"]
        if table.integerKey != nil {
            self.definition.columns[place].type = column.type.declaration
            self.definition.columns[place].constraints.removeAll { $0.isTypeCheck }
            clauses.append(Translator.check(quoted(column.name), column.type) ?? "")
        }
        if table.isAutoIncrement {
            let sequence = NumberSequence(NumberSequence.name(name, column.name), of: (name, column.name))
            self.sql += try sequence.sql(continuingKeyOf: name, in: schema)
            clauses.append("DEFAULT (nextval(\(literal(quoted(sequence.name)))))")
        }
        self.definition.columns[place].constraints.removeAll { $0.kind == .primaryKey }
        self.definition.columns[place].constraints += TableDefinition.clauses(clauses.joined(separator: " "))
    }
}
