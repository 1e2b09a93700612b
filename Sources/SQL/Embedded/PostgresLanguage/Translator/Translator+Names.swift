import CPgQuery
import SQLText

/// Schemas. SQLite has none: what belongs to another one than "public" has it in its name, `app.account`, and that a schema is there
/// tells a table without rows, `app.`.
package enum QualifiedName {
    package static func parts(_ name: String) -> (schema: String, name: String) {
        let parts = name.splitExactly(at: ".", maxSplits: 1)
        return parts.count == 2 && !parts[0].isEmpty ? (parts[0], parts[1]) : ("public", name)
    }

    /// What the catalog calls the schema of the session's own tables.
    package static let temporarySchema = "pg_temp_1"

    /// As PostgreSQL prints it: with its schema, unless that is on the search path.
    package static func shown(_ name: String, path: [String]) -> String {
        let (schema, plain) = self.parts(name)
        return (path.contains(schema) ? "" : identifier(schema) + ".") + identifier(plain)
    }

    /// FNV-1a of the name: the same on every node, and after VACUUM.
    package static func oid(_ name: String) -> Int64 {
        let hash = name.utf8.reduce(UInt32(2_166_136_261)) { ($0 ^ UInt32($1)) &* 16_777_619 }
        return Int64(hash & 0x3fff_ffff) + 16_385
    }

    package static func plain(_ name: String) -> String { self.parts(name).name }

    /// - Parameter schema: one of PostgreSQL's own, which need no name, or another.
    static func full(_ schema: String, _ name: String) -> String {
        ["public", "pg_catalog", "pg_temp", self.temporarySchema, ""].contains(schema) ? name : "\(schema).\(name)"
    }

    /// The name of what belongs to a table, and so to its schema.
    static func beside(_ table: String, _ name: String) -> String { self.full(self.parts(table).schema, name) }

    /// SQL of a definition as PostgreSQL has it: `"app.account"` as `"app"."account"`, and without the orders that its types have
    /// themselves.
    package static func spread(_ sql: String) -> String {
        SQLPiece.all(in: StoredCheck.removed(from: sql)).map { piece in
            if piece.kind == .code {
                return piece.text.replacingExactly(" COLLATE \(DecimalOrder.name)", with: "")
                    .replacingExactly(Translator.binaryCollation, with: "")
                    .replacingExactly(" COLLATE NOCASE", with: "").replacingExactly(" AS REAL)", with: " AS float8)")
            }
            guard let (schema, name) = content(ofQuoted: piece.text).map(self.parts), schema != "public", !name.isEmpty
            else { return piece.text }
            return "\(quoted(schema)).\(quoted(name))"
        }.joined()
    }

    /// A relation as SQL has it, with its schema or without: `app."My_table"`.
    package static func read(_ text: String) -> (schema: String, name: String) {
        let names = self.names(in: text, separatedBy: ".")
        return (names.dropLast().last ?? "", names.last ?? "")
    }

    /// Names that are not quoted have their ASCII letters folded to lower case, as PostgreSQL does it.
    private static func names(in text: String, separatedBy separator: Unicode.Scalar) -> [String] {
        var (names, isQuoted, previous) = ([""], false, Unicode.Scalar?.none)
        for scalar in text.unicodeScalars {
            defer { previous = scalar }
            if scalar == "\"" {
                if !isQuoted, previous == "\"" { names[names.count - 1].unicodeScalars.append(scalar) }
                isQuoted.toggle()
            } else if scalar == separator, !isQuoted {
                names.append("")
            } else {
                names[names.count - 1] += isQuoted || !scalar.isASCII ? String(scalar) : String(scalar).lowercased()
            }
        }
        return names
    }

    /// The schemas in which names without one are looked for, from a `search_path`.
    package static func path(_ setting: String, user: String) -> [String] {
        setting.unicodeScalars.split(separator: ",").map { part in
            let name = String(scalars: part.drop { $0 == " " }.filter { $0 != "\"" && $0 != "'" })
            return name == "$user" ? user : name
        }
    }
}

extension Translator {
    /// A relation as it is called in SQLite. Those of `pg_catalog` are told by their names.
    func name(_ relation: PgQuery__RangeVar) -> String {
        self.name([text(relation.schemaname), text(relation.relname)])
    }

    func name(_ path: [String]) -> String {
        let (schema, name) = (path.dropLast().last ?? "", path.last ?? "")
        self.checkSpelling(schema, name)
        return self.name(schema, name)
    }

    func name(_ schema: String, _ name: String) -> String {
        let schema = schema.isEmpty ? self.home(of: name) : schema
        if schema == "public", self.schema.hidden.contains(name) { self.namesHidden = true }
        if schema == "pg_temp" { self.namesTemporary = true }
        let full = QualifiedName.full(schema, name)
        return ShortName.relation(shownAs: full, in: self.schema) ?? full
    }

    /// The first schema of the path that has a relation; the session's own come first, unless the path says where.
    private func home(of name: String) -> String {
        let (path, isTemporary) = (self.schema.path, self.schema.temporary[name] != nil)
        if isTemporary, !path.contains("pg_temp") { return "pg_temp" }
        guard isTemporary || path != ["public"] && !self.schema.schemas.isEmpty else { return "public" }
        let isPublic = isTemporary ? self.schema.hidden.contains(name) : self.kind(of: name) != nil
        let found = path.first { schema in
            switch schema {
            case "pg_temp": isTemporary
            case "public": isPublic
            case "pg_catalog", "": false
            default: self.kind(of: QualifiedName.full(schema, name)) != nil
            }
        }
        // That of "public" is not meant, and is not to be found. The catalog's relations are told by their bare names.
        return found ?? (isPublic ? self.schema.knownPath.first ?? "search_path" : "public")
    }

    /// For what is named after its table: with a number where one that was called so before has kept that name.
    func freeName(_ name: String, for table: String) -> String {
        let owner =
            self.index(name)?.table
            ?? self.schema.tables[name].flatMap { NumberSequence.owner(in: $0.definition)?.table }
        guard let owner, owner != table else { return name }
        return (1...).lazy.map { "\(name)\($0)" }.first { self.kind(of: $0) == nil }!
    }

    /// What a relation is called that is to be made: in the first schema that is there.
    func newName(_ relation: PgQuery__RangeVar) throws -> String {
        self.checkSpelling(text(relation.schemaname), text(relation.relname))
        guard text(relation.relpersistence) != "t" else { return text(relation.relname) }
        return try self.newName(text(relation.schemaname), text(relation.relname))
    }

    func newName(_ schema: String, _ name: String) throws -> String {
        let schema = schema.isEmpty ? self.schema.knownPath.first ?? "public" : schema
        // Its indexes and rows would go to the temporary one.
        if schema == "public", self.schema.temporary[name] != nil { self.namesHidden = true }
        guard ["public", "pg_temp"].contains(schema) || self.schema.schemas.contains(schema) else {
            throw LanguageError("3F000", "schema \"\(schema)\" does not exist")
        }
        return QualifiedName.full(schema, name)
    }

    /// The query behind a relation of the catalog.
    /// - Parameter column: names the only rows that are wanted, if it is a column of the catalog.
    func catalog(_ name: String, about column: Node? = nil) -> String {
        let sql = Catalog.relations[name]!.sql
        return self.withTemporary(
            column.flatMap(self.focus(ofColumn:)).map { CatalogFocus.narrowed(sql, to: $0) } ?? sql)
    }

    /// Lets a query of the catalog see the session's own tables, in place of those that they hide.
    func withTemporary(_ sql: String) -> String {
        guard !self.schema.temporary.isEmpty, !self.definesSchema, !self.storesQuery else { return sql }
        return sql.replacingExactly("main.sqlite_schema", with: Catalog.schemaWithTemporary)
            .replacingExactly(Catalog.wholeSchema, with: Catalog.schemaWithTemporary)
    }

    /// A relation that a text names, as a constant of SQL.
    func named(_ text: String) -> String {
        let (schema, name) = QualifiedName.read(text)
        return literal(quoted(self.name(schema, name)))
    }

    var currentSchema: Expression {
        Expression(self.schema.knownPath.first.map(literal) ?? "NULL", PostgresType(.name))
    }

    // MARK: Statements

    func createSchema(_ statement: PgQuery__CreateSchemaStmt) throws -> Statement {
        guard statement.n_schema_elts == 0 else { throw LanguageError.unsupported("CREATE SCHEMA with its tables") }
        let role = statement.authrole.map { text($0.pointee.rolename) } ?? ""
        let name = text(statement.schemaname).isEmpty ? role : text(statement.schemaname)
        let tag = "CREATE SCHEMA"
        if name == "public" || self.schema.schemas.contains(name) {
            guard statement.if_not_exists == 0 else { return Statement(skipping: tag) }
            throw LanguageError("42P06", "schema \"\(name)\" already exists")
        }
        guard !name.hasPrefix("pg_"), name != "information_schema", !name.isEmpty else {
            throw LanguageError("42939", "unacceptable schema name \"\(name)\"")
        }
        guard !name.containsExactly(".") else { throw LanguageError.unsupported("a point in the name of a schema") }
        return Statement(
            action: .run(writes: true), sql: ["CREATE TABLE \(quoted(name + ".")) (name text)"], tag: tag, columns: [])
    }

    func dropSchemas(_ statement: PgQuery__DropStmt) throws -> Statement {
        var schemas: [String] = []
        for name in list(statement.objects, statement.n_objects).compactMap(\.string) {
            if self.schema.schemas.contains(name) {
                schemas.append(name)
            } else if name == "public" {
                throw LanguageError.unsupported("DROP SCHEMA of \"public\"")
            } else if statement.missing_ok == 0 {
                throw LanguageError("3F000", "schema \"\(name)\" does not exist")
            }
        }
        let relations = self.schema.tables.keys.filter {
            schemas.contains(QualifiedName.parts($0).schema) && !$0.hasSuffix(".")
        }.sorted()
        guard statement.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE || relations.isEmpty else {
            throw LanguageError(
                "2BP01", "cannot drop schema \(schemas[0]) because other objects depend on it",
                detail: relations.map { "\($0) depends on schema \(QualifiedName.parts($0).schema)" }
                    .joined(separator: "\n"),
                hint: "Use DROP ... CASCADE to drop the dependent objects too.")
        }
        var removal = Removal(self.schema)
        for name in relations {
            removal.dropKeys(to: name, of: "schema", leaving: relations)
            removal.dropDeadKeys(of: name)
            removal.dropViews(reading: name, of: "schema", leaving: relations)
        }
        func isView(_ name: String) -> Bool { self.schema.tables[name]?.isView ?? false }
        let sources = relations.filter { self.kind(of: $0) == .materialized }.map(MaterializedView.source)
        let views = relations.filter(isView) + sources
        let tables = relations.filter { !isView($0) } + schemas.map { $0 + "." }
        var result = Statement(
            action: .run(writes: true),
            sql: removal.views.flatMap(MaterializedView.drop) + views.map { "DROP VIEW \(quoted($0))" }
                + tables.map { "DROP TABLE \(quoted($0))" },
            tag: "DROP SCHEMA", columns: [])
        result.redefinitions = removal.redefinitions()
        return result
    }
}
