import Database
import PostgresLanguage
import SQLText

/// Tells one schema from another on the same session, and what else its statements are translated for.
struct SchemaVersion: Equatable {
    /// Counts SQLite connections of the session: what was dropped with one has numbers that come again.
    var connection: Int
    var cookie: SQLValue
    /// See `DatabaseSession.ownSchema`.
    var own: Int?
    /// The session's time zone.
    var zone: String
    /// Its `search_path`.
    var path: String
    /// See `Schema.isCurrent`.
    var isCurrent: Bool
    /// Of the session's own tables.
    var temporary = SQLValue.null
}

extension PostgresSession {
    func schemaVersion() throws -> SchemaVersion {
        var version = SchemaVersion(
            connection: self.sql.connections,
            cookie: try self.sql.committedSchema ?? self.value(of: "PRAGMA main.schema_version"),
            own: self.sql.ownSchema, zone: self.settings.zone.name, path: self.settings.searchPath,
            isCurrent: self.server.databases.hasSourcedDefinitions)
        if !self.temporary.isEmpty { version.temporary = try self.value(of: "PRAGMA temp.schema_version") }
        return version
    }

    func value(of query: String) throws -> SQLValue {
        guard let statement = try self.sql.statement(query) else { throw PostgresError("XX000", "no schema") }
        defer { statement.reset() }
        _ = try statement.step()
        return statement[column: 0]
    }

    /// What the translator has to know, read anew where tables have changed.
    func currentSchema() throws -> (SchemaVersion, Schema) {
        let version = try self.schemaVersion()
        if let known = self.schema, known.version == version { return known }
        // They tell the columns that they were compiled with.
        self.sql.forgetStatements()
        var schema = Schema(database: self.facts.database, user: self.user)
        schema.path = QualifiedName.path(version.path, user: self.user)
        // A table of the session's own hides one of the same name.
        for source in self.temporary.isEmpty ? ["main"] : ["main", "temp"] { try self.read(source, into: &schema) }
        schema.complete()
        if !version.isCurrent { schema.downgrade() }
        self.facts.sources = DefinitionSources(schema)
        self.facts.schemas = schema.schemas
        self.facts.temporary = schema.temporaryRelations
        self.schema = (version, schema)
        return (version, schema)
    }

    private func read(_ source: String, into schema: inout Schema) throws {
        var names: Set<String> = []
        try self.rows(of: "SELECT name, sql FROM \(source).sqlite_schema WHERE type IN ('table', 'view')") { row in
            guard case .text(let name) = row[column: 0], case .text(let sql) = row[column: 1] else { return }
            var table = Schema.Table(columns: [])
            // Parsing takes most of the time, and a migration changes one table at a time.
            if let former = self.schema?.1, former.temporary.isEmpty, let known = former.tables[name],
                known.definition.isExactly(sql)
            {
                table = known.bare
            } else {
                table.define(name, as: sql)
            }
            if source == "temp", !name.hasPrefix("sqlite_") {
                if schema.tables[name] != nil { schema.hidden.insert(name) }
                schema.temporary[name] = .init(of: name, sql)
            }
            schema.tables[name] = table
            names.insert(name)
        }
        try self.rows(of: "SELECT tbl_name, sql FROM \(source).sqlite_schema WHERE type = 'trigger'") { row in
            guard case .text(let table) = row[column: 0], case .text(let sql) = row[column: 1] else { return }
            let name = names.first { $0.lowercased() == table.lowercased() }
            if let name { schema.tables[name]?.triggers.append(sql) }
        }
        let columns = """
            SELECT t.name, c.name, c.type, c."notnull", c.dflt_value, c.pk, c.hidden FROM \(source).sqlite_schema t, pragma_table_xinfo(t.name) c \
            WHERE c.hidden <> 1 AND t.type = 'table'
            """
        func add(_ row: SQLiteStatement) {
            guard case .text(let table) = row[column: 0], var column = Self.column(row, of: schema.tables[table]) else {
                return
            }
            if let content = schema.tables[table], content.isView,
                let type = Schema.type(of: content.columns.count, in: content.definition)
            {
                column.type = PostgresType(viewDeclaration: type)
                column.isLoose = false
            }
            schema.tables[table]?.columns.append(column)
        }
        try self.rows(of: columns, add)
        if source == "temp" { for name in names { schema.hide(name) } }
        let views = names.filter { schema.tables[$0]!.isView }
        for view in views {
            // One whose tables are gone has no columns, and must not be in the way of the others.
            try? self.rows(of: columns.replacing("t.type = 'table'", with: "t.name = \(literal(view))"), add)
            for read in self.sql.reads(of: view) where read.within == view || !views.contains(read.within) {
                schema.tables[view]?.reads[read.table, default: []].insert(read.column)
            }
        }
        let indexes = """
            SELECT t.name, l.name, i.name, l."unique" AND NOT l.partial, l.origin, s.sql LIKE '%" /* PRIMARY KEY */ ON %', \
            s.sql LIKE '%" /* UNIQUE */ ON %', s.sql LIKE '% /* DEFERRED */)', s.sql FROM \(source).sqlite_schema t, pragma_index_list(t.name) l, pragma_index_info(l.name) i \
            LEFT JOIN \(source).sqlite_schema s ON s.name = l.name WHERE t.type = 'table'
            """
        try self.rows(of: indexes) { row in
            guard case .text(let table) = row[column: 0], case .text(let name) = row[column: 1] else { return }
            let constraint: Schema.Index.Constraint? =
                row[column: 4] == .text("pk") || row[column: 5] == .integer(1)
                ? .primaryKey : row[column: 4] == .text("u") || row[column: 6] == .integer(1) ? .unique : nil
            let column = if case .text(let name) = row[column: 2] { name } else { "" }
            var index = Schema.Index(isUnique: row[column: 3] == .integer(1), constraint: constraint)
            index.isDeferred = row[column: 7] == .integer(1)
            if case .text(let definition) = row[column: 8] { index.definition = definition }
            schema.tables[table]?.indexes[name, default: index].columns.append(column)
        }
    }

    private func rows(of query: String, _ body: (SQLiteStatement) -> Void) throws {
        guard let statement = try self.sql.statement(query) else { return }
        defer { statement.reset() }
        while try statement.step() { body(statement) }
    }

    /// - Parameter row: the column's name, type, whether it is NOT NULL, its default and its place in the key, from 1 on.
    private static func column(_ row: SQLiteStatement, of table: Schema.Table?) -> Schema.Column? {
        guard case .text(let name) = row[column: 1], case .text(let declared) = row[column: 2] else { return nil }
        let place = if case .integer(let place) = row[column: 5] { Int(place) } else { 0 }
        var type = PostgresType(declaration: declared)
        // SQLite's own key is called INTEGER, whatever it was: see the translator.
        if place > 0, declared == "INTEGER", let sql = table?.definition {
            if sql.contains("CONSTRAINT \"int8\" PRIMARY KEY") { type = .int8 }
            if sql.contains("CONSTRAINT \"int2\" PRIMARY KEY") { type = PostgresType(.int2) }
        }
        var column = Schema.Column(
            name: name, type: type, isNotNull: row[column: 3] != .integer(0), keyPlace: place)
        if case .text(let value) = row[column: 4] { column.defaultValue = value }
        column.isLoose = type.isLoose(declaredAs: declared)
        column.isGenerated = row[column: 6] != .integer(0)
        return column
    }
}
