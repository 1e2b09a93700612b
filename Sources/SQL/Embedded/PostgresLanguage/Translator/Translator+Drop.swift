import CPgQuery
import SQLText

/// DROP and TRUNCATE: what others depend on.
extension Translator {
    enum Kind: String {
        case table, view, index, sequence
        case materialized = "materialized view"

        var article: String { self == .index ? "an" : "a" }
    }

    func kind(of name: String) -> Kind? {
        if let table = self.schema.tables[name] {
            return table.isView ? .view : table.isSequence ? .sequence : table.isMaterialized ? .materialized : .table
        }
        return self.index(name) != nil ? .index : self.ownSequence(name) != nil ? .sequence : nil
    }

    /// - Returns: the table of an index, and what the index is; also of a key that has none in SQLite, or one without a name.
    func index(_ name: String) -> (table: String, index: Schema.Index)? {
        for (table, content) in self.schema.tables {
            if let index = content.indexes[name] { return (table, index) }
            guard name == content.keyName, content.hasInlineKey else { continue }
            var key = Schema.Index(isUnique: true, constraint: .primaryKey)
            key.columns = content.key
            return (table, key)
        }
        return nil
    }

    func drop(_ statement: PgQuery__DropStmt) throws -> Statement {
        let kind: Kind
        switch statement.remove_type {
        case PG_QUERY__OBJECT_TYPE__OBJECT_TABLE: kind = .table
        case PG_QUERY__OBJECT_TYPE__OBJECT_INDEX: kind = .index
        case PG_QUERY__OBJECT_TYPE__OBJECT_VIEW: kind = .view
        case PG_QUERY__OBJECT_TYPE__OBJECT_MATVIEW: kind = .materialized
        case PG_QUERY__OBJECT_TYPE__OBJECT_SEQUENCE: kind = .sequence
        case PG_QUERY__OBJECT_TYPE__OBJECT_TRIGGER:
            let names = list(statement.objects, statement.n_objects).map { node in
                strings(node.list.items, node.list.n_items).last ?? ""
            }
            let condition = statement.missing_ok != 0 ? "IF EXISTS " : ""
            return Statement(
                action: .run(writes: true), sql: names.map { "DROP TRIGGER \(condition)\(quoted($0))" },
                tag: "DROP TRIGGER", columns: [])
        case PG_QUERY__OBJECT_TYPE__OBJECT_TYPE: return try self.dropTypes(statement)
        // Like CREATE EXTENSION. `pg_dump --clean` writes it.
        case PG_QUERY__OBJECT_TYPE__OBJECT_EXTENSION where statement.behavior != PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE:
            return Statement(action: .nothing, tag: "DROP EXTENSION", columns: [])
        case PG_QUERY__OBJECT_TYPE__OBJECT_SCHEMA: return try self.dropSchemas(statement)
        default: throw LanguageError.unsupported("DROP of this kind of object")
        }
        var names: [String] = []
        for node in list(statement.objects, statement.n_objects) {
            let name = self.name(strings(node.list.items, node.list.n_items))
            guard let found = self.kind(of: name) else {
                if statement.missing_ok != 0 { continue }
                throw LanguageError(
                    kind == .index ? "42704" : "42P01", "\(kind.rawValue) \"\(name)\" does not exist")
            }
            guard found == kind else {
                throw LanguageError(
                    "42809", "\"\(name)\" is not \(kind.article) \(kind.rawValue)",
                    hint: "Use DROP \(found.rawValue.uppercased()) to remove \(found.article) \(found.rawValue).")
            }
            names.append(name)
        }
        var removal = Removal(self.schema)
        for name in names {
            let what = "\(kind.rawValue) \(name)"
            switch kind {
            case .table, .view, .materialized:
                removal.dropKeys(to: name, of: what, leaving: names)
                removal.dropDeadKeys(of: name)
                removal.dropViews(reading: name, of: what, leaving: names)
            case .sequence:
                guard self.schema.tables[name] != nil else {
                    throw LanguageError(
                        "2BP01", "cannot drop sequence \(name) because its table's primary key depends on it")
                }
                removal.dropDefaults(of: name)
            case .index:
                guard let (table, index) = self.index(name) else { continue }
                if index.constraint != nil {
                    throw LanguageError(
                        "2BP01", "cannot drop index \(name) because constraint \(name) on table \(table) requires it",
                        hint: "You can drop constraint \(name) on table \(table) instead.")
                }
                self.dropKeys(&removal, to: table, by: name, index)
            }
        }
        try removal.allow(
            statement.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE,
            dropping: names.count == 1 ? "\(kind.rawValue) \(names[0])" : nil)
        let word = kind == .sequence || kind == .materialized ? "TABLE" : kind.rawValue.uppercased()
        let sources = kind == .materialized ? names.map(MaterializedView.source) : []
        let owned = kind == .table ? names.flatMap(self.sequences) : []
        var result = Statement(
            action: .run(writes: true),
            sql: removal.views.flatMap(MaterializedView.drop) + sources.map { "DROP VIEW \(quoted($0))" }
                + names.map { "DROP \(word) \(quoted($0))" }
                + owned.map { "DROP TABLE \(quoted($0))" } + self.forgetComments(on: names),
            tag: "DROP \(kind.rawValue.uppercased())", columns: [])
        result.redefinitions = removal.redefinitions()
        return result
    }

    /// Takes out the foreign keys that need an index, unless there is another one of the same columns.
    func dropKeys(_ removal: inout Removal, to table: String, by name: String, _ index: Schema.Index) {
        let columns = Set(index.columns)
        guard index.isUnique, let content = self.schema.tables[table],
            index.constraint == .primaryKey || Set(content.key) != columns,
            !content.indexes.contains(where: {
                $0.key != name && $0.value.constraint != .primaryKey && $0.value.isUnique
                    && Set($0.value.columns) == columns
            }
            )
        else { return }
        removal.dropKeys(to: table, of: "index \(name)") { $0 == columns }
    }

    // MARK: TRUNCATE

    func truncate(_ statement: PgQuery__TruncateStmt) throws -> Statement {
        var names = list(statement.relations, statement.n_relations).map { self.name($0.rangeVariable) }
        func refers(_ table: String, to other: String) -> Bool {
            self.schema.tables[table]?.foreignKeys.contains { $0.target == other } ?? false
        }
        for name in names where self.schema.tables[name]?.isView ?? false {
            throw LanguageError("42809", "\"\(name)\" is not a table")
        }
        var place = 0
        while place < names.count {
            let name = names[place]
            place += 1
            for other in self.schema.tables.keys.sorted() where !names.contains(other) && refers(other, to: name) {
                guard statement.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE else {
                    throw LanguageError(
                        "0A000", "cannot truncate a table referenced in a foreign key constraint",
                        detail: "Table \"\(other)\" references \"\(name)\".",
                        hint: "Truncate table \"\(other)\" at the same time, or use TRUNCATE ... CASCADE.")
                }
                names.append(other)
            }
        }
        // Those that refer to others go first. Where they do so in a circle, they do without their foreign keys meanwhile.
        var (order, rest) = ([String](), names)
        while let next = rest.firstIndex(where: { name in !rest.contains { refers($0, to: name) } }) {
            order.append(rest.remove(at: next))
        }
        var removal = Removal(self.schema)
        for name in rest { removal.dropKeys(to: name, of: "") }
        let restarts = statement.restart_seqs == 0 ? [] : names.flatMap(self.restarts)
        var result = Statement(
            action: .run(writes: true), sql: (order + rest).map { "DELETE FROM \(quoted($0))" } + restarts,
            tag: "TRUNCATE TABLE", columns: [])
        result.disabledTriggers = [.user]
        result.redefinitions =
            removal.redefinitions()
            + removal.definitions.keys.sorted().map {
                .init(table: $0, definition: self.schema.tables[$0]!.definition, place: names.count)
            }
        return result
    }
}
