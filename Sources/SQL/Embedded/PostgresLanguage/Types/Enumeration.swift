import CPgQuery
import SQLText

/// `CREATE TYPE … AS ENUM`. SQLite keeps it as a table without rows, whose text has the labels in their order; its values are texts.
package struct Enumeration: Hashable, Sendable {
    /// As SQLite has it, with its schema.
    package var name: String
    package var labels: [String]

    package static let mark = "/* ENUM */"

    package init(name: String, labels: [String]) {
        self.name = name
        self.labels = labels
    }

    /// Nil where the text is another relation's.
    package init?(_ name: String, definition: String) {
        guard SQLPiece.markers(of: definition).contains(Self.mark) else { return nil }
        self.init(name: name, labels: SQLPiece.all(in: definition).compactMap { content(ofLiteral: $0.text) })
    }

    func place(of label: String) -> Int? { self.labels.firstIndex { $0.isExactly(label) } }

    var definition: String {
        let list = self.labels.map(literal).joined(separator: ", ")
        return "CREATE TABLE \(quoted(self.name)) \(Self.mark) (label text CHECK (label IN (\(list))))"
    }

    package func wrong(_ label: String) -> LanguageError {
        LanguageError("22P02", "invalid input value for enum \(QualifiedName.plain(self.name)): \"\(label)\"")
    }

    /// A call of a function that knows the labels.
    func call(_ function: String, _ value: String) -> String {
        "\(function)(\(([value] + self.labels.map(literal)).joined(separator: ", ")))"
    }
}

extension Schema {
    /// The type of an enumeration's name, as SQLite has it.
    func enumeration(_ name: String) -> PostgresType? {
        guard let table = self.tables[name], let found = Enumeration(name, definition: table.definition) else {
            return nil
        }
        var type = PostgresType(.text)
        type.enumeration = found
        return type
    }

    fileprivate func users(of type: String) -> [(table: String, column: String)] {
        self.tables.sorted { $0.key < $1.key }.flatMap { name, table in
            table.isView
                ? [] : table.columns.filter { $0.type.enumeration?.name == type }.map { (name, $0.name) }
        }
    }
}

extension Translator {
    func createEnumeration(_ statement: PgQuery__CreateEnumStmt) throws -> Statement {
        let path = strings(statement.type_name, statement.n_type_name)
        let name = try self.newName(path.dropLast().last ?? "", path.last ?? "")
        guard self.schema.tables[name] == nil else {
            throw LanguageError("42710", "type \"\(path.last ?? "")\" already exists")
        }
        let type = Enumeration(name: name, labels: strings(statement.vals, statement.n_vals))
        guard Set(type.labels.map(ExactText.init)).count == type.labels.count else {
            throw LanguageError("23505", "an enum label is given twice")
        }
        guard !type.labels.isEmpty else { throw LanguageError.unsupported("an enum without labels") }
        return Statement(action: .run(writes: true), sql: [type.definition], tag: "CREATE TYPE", columns: [])
    }

    func alterEnumeration(_ statement: PgQuery__AlterEnumStmt) throws -> Statement {
        var type = try self.enumeration(strings(statement.type_name, statement.n_type_name))
        var result = Statement(action: .run(writes: true), tag: "ALTER TYPE", columns: [])
        let (old, new) = (text(statement.old_val), text(statement.new_val))
        func place(of label: String) throws -> Int {
            guard let place = type.place(of: label) else {
                throw LanguageError("22023", "\"\(label)\" is not an existing enum label")
            }
            return place
        }
        if type.place(of: new) != nil {
            guard statement.skip_if_new_val_exists == 0 else {
                return Statement(skipping: "ALTER TYPE")
            }
            throw LanguageError("42710", "enum label \"\(new)\" already exists")
        }
        let before = type
        if old.isEmpty {
            let neighbour = text(statement.new_val_neighbor)
            let isAfter = statement.new_val_is_after != 0
            let place = try neighbour.isEmpty ? type.labels.count : place(of: neighbour) + (isAfter ? 1 : 0)
            type.labels.insert(new, at: place)
        } else {
            type.labels[try place(of: old)] = new
            result.disabledTriggers = DisabledTriggers.allCases
            result.sql = self.schema.users(of: type.name).map { table, column in
                """
                UPDATE \(quoted(table)) SET \(quoted(column)) = \(literal(new)) WHERE \(quoted(column)) = \(literal(old))
                """
            }
        }
        result.redefinitions = [.init(table: type.name, definition: type.definition, place: 0)]
        try self.follow(from: before, to: type, renaming: old.isEmpty ? nil : (old, new), in: &result)
        return result
    }

    /// Definitions have labels as texts. Defaults and the calls of views are written anew; in all else a label cannot be told from
    /// another text.
    private func follow(
        from before: Enumeration, to type: Enumeration, renaming: (old: String, new: String)?,
        in result: inout Statement
    ) throws {
        // A table that is hidden may be among them.
        if !self.schema.hidden.isEmpty { self.namesHidden = true }
        let users = self.schema.users(of: type.name)
        // What a call has after its value.
        let (labels, newLabels) = (String(before.call("", "").dropFirst()), String(type.call("", "").dropFirst()))
        func refuse(_ name: String, _ text: String, isOfType: Bool) throws {
            let hasLabel = renaming.map { isOfType && text.containsExactly(literal($0.old)) } ?? false
            guard hasLabel || text.contains("pg_label") && text.containsExactly(labels) else { return }
            throw LanguageError(
                "0A000", "the definition of \"\(name)\" has labels of type \(QualifiedName.plain(type.name))",
                hint: "Drop that view, index or constraint first, and recreate it afterwards.")
        }
        for (name, table) in self.schema.tables.sorted(by: { $0.key < $1.key }) where name != type.name {
            let columns = users.filter { $0.table == name }.map(\.column)
            for (index, content) in table.indexes {
                try refuse(
                    index, content.definition,
                    isOfType: columns.contains { content.definition.containsExactly(quoted($0)) })
            }
            if table.isView {
                let isOfType = table.reads.contains { source, read in
                    read.contains { self.schema.tables[source]?.column($0)?.type.enumeration == before }
                }
                try refuse(name, table.definition.replacingExactly(labels, with: ")"), isOfType: isOfType)
                guard table.definition.contains("pg_label"), table.definition.containsExactly(labels) else { continue }
                let start = self.schema.temporary[name] == nil ? "CREATE" : "CREATE TEMP"
                result.sql += [
                    "DROP VIEW \(quoted(name))",
                    start + table.definition.replacingExactly(labels, with: newLabels).dropFirst("CREATE".count),
                ]
            } else if var definition = TableDefinition(table.definition) {
                for check in definition.listed(of: name) where check.kind == .check {
                    try refuse(check.name, check.definition, isOfType: check.columns.contains(where: columns.contains))
                }
                guard let renaming else { continue }
                var isChanged = false
                for at in definition.columns.indices where columns.contains(definition.columns[at].name) {
                    guard
                        let place = definition.columns[at].constraints.firstIndex(where: { $0.kind == .defaultValue }),
                        definition.columns[at].constraints[place].tokens.last?.isExactly("(\(literal(renaming.old)))")
                            ?? false
                    else { continue }
                    definition.columns[at].constraints[place].tokens = ["DEFAULT", "(\(literal(renaming.new)))"]
                    isChanged = true
                }
                // After the updates: rows that are older than their column read its default.
                if isChanged {
                    result.redefinitions.append(.init(table: name, definition: definition.sql, place: users.count))
                }
            }
        }
    }

    func dropTypes(_ statement: PgQuery__DropStmt) throws -> Statement {
        var types: [Enumeration] = []
        for node in list(statement.objects, statement.n_objects).map(\.typeName) {
            do {
                types.append(try self.enumeration(strings(node.names, node.n_names)))
            } catch {
                guard statement.missing_ok != 0 else { throw error }
            }
        }
        for type in types {
            guard let user = self.schema.users(of: type.name).first else { continue }
            let plain = QualifiedName.plain(type.name)
            throw LanguageError(
                "2BP01", "cannot drop type \(plain) because other objects depend on it",
                detail: "column \(user.column) of table \(user.table) depends on type \(plain)",
                hint: "Change the column's type first, or drop it.")
        }
        return Statement(
            action: .run(writes: true), sql: types.map { "DROP TABLE \(quoted($0.name))" }, tag: "DROP TYPE",
            columns: [])
    }

    private func enumeration(_ path: [String]) throws -> Enumeration {
        guard let type = self.schema.enumeration(self.name(path))?.enumeration else {
            throw LanguageError("42704", "type \"\(path.last ?? "")\" does not exist")
        }
        return type
    }
}
