import CPgQuery
import SQLText

/// `ALTER … RENAME`. SQLite renames tables and columns; indexes and views are made anew under their new names.
extension Translator {
    func rename(_ statement: PgQuery__RenameStmt) throws -> Statement {
        let name = self.name(statement.relation.pointee)
        let new = text(statement.newname)
        let isOfTable = [PG_QUERY__OBJECT_TYPE__OBJECT_COLUMN, PG_QUERY__OBJECT_TYPE__OBJECT_TABCONSTRAINT]
            .contains(statement.rename_type)
        if isOfTable, statement.missing_ok != 0, self.kind(of: name) == nil {
            return Statement(skipping: "ALTER TABLE")
        }
        switch statement.rename_type {
        case PG_QUERY__OBJECT_TYPE__OBJECT_TABLE, PG_QUERY__OBJECT_TYPE__OBJECT_SEQUENCE,
            PG_QUERY__OBJECT_TYPE__OBJECT_VIEW, PG_QUERY__OBJECT_TYPE__OBJECT_INDEX:
            let tag = statement.rename_type == PG_QUERY__OBJECT_TYPE__OBJECT_INDEX ? "ALTER INDEX" : "ALTER TABLE"
            let target = QualifiedName.beside(name, new)
            guard let kind = self.kind(of: name) else {
                if statement.missing_ok != 0 { return Statement(skipping: tag) }
                throw LanguageError("42P01", "relation \"\(QualifiedName.plain(name))\" does not exist")
            }
            guard self.kind(of: target) == nil else {
                throw LanguageError("42P07", "relation \"\(new)\" already exists")
            }
            switch kind {
            case .index: return try self.renameIndex(name, to: target, tag: tag)
            case .materialized: throw LanguageError.unsupported("RENAME of a materialized view")
            case .view: return try self.renameView(name, to: target)
            case .table, .sequence:
                var result = self.renamed(
                    "ALTER TABLE \(quoted(name)) RENAME TO \(quoted(target))",
                    self.renameComments(on: name, to: target), sequencesOf: name
                ) { (target, $0) }
                if let table = self.schema.tables[name], table.hasInlineKey, self.schema.temporary[name] == nil {
                    result.redefinitions += self.namingKey(of: name, table.keyName)
                } else {
                    result.redefinitions += self.storingNames(of: name)
                }
                // Defaults name their sequence by a text; also those of a table that is hidden.
                if kind == .sequence, !self.schema.hidden.isEmpty { self.namesHidden = true }
                let (old, new) = ("nextval(\(literal(quoted(name))))", "nextval(\(literal(quoted(target))))")
                for (user, table) in self.schema.tables.sorted(by: { $0.key < $1.key })
                where kind == .sequence && !table.isView && table.definition.containsExactly(old) {
                    result.redefinitions.append(
                        .init(table: user, definition: table.definition.replacingExactly(old, with: new), place: 1))
                }
                return result
            }
        case PG_QUERY__OBJECT_TYPE__OBJECT_COLUMN:
            let column = text(statement.subname)
            var result = self.renamed(
                "ALTER TABLE \(quoted(name)) RENAME COLUMN \(quoted(column)) TO \(quoted(new))",
                self.renameComments(on: name, to: new, column: column), sequencesOf: name
            ) { (name, $0 == column ? new : $0) }
            result.redefinitions += self.storingNames(of: name)
            return result
        case PG_QUERY__OBJECT_TYPE__OBJECT_TABCONSTRAINT:
            let old = QualifiedName.beside(name, text(statement.subname))
            if self.index(old)?.table == name {
                return try self.renameIndex(old, to: QualifiedName.beside(name, new), tag: "ALTER TABLE")
            }
            return try self.renameConstraint(text(statement.subname), to: new, of: name)
        default: throw LanguageError.unsupported("RENAME of this kind of object")
        }
    }

    /// - Parameter owner: whose its sequences are after it, by their column.
    private func renamed(
        _ change: String, _ comments: [String], sequencesOf name: String,
        owner: (String) -> (table: String, column: String)
    ) -> Statement {
        var result = Statement(action: .run(writes: true), sql: [change] + comments, tag: "ALTER TABLE", columns: [])
        result.redefinitions = self.sequences(of: name).compactMap { sequence in
            guard let old = NumberSequence.owner(in: self.schema.tables[sequence]!.definition) else { return nil }
            return .init(
                table: sequence, definition: NumberSequence.definition(sequence, of: owner(old.column)), place: 1)
        }
        return result
    }

    private func renameIndex(_ name: String, to new: String, tag: String) throws -> Statement {
        guard let (table, index) = self.index(name) else { throw LanguageError.unsupported("RENAME of this index") }
        let definition = index.definition
        guard !definition.isEmpty else {
            guard index.constraint == .primaryKey else { throw LanguageError.unsupported("RENAME of this index") }
            var result = Statement(
                action: .run(writes: true), sql: self.renameComments(on: name, to: new), tag: tag, columns: [])
            result.redefinitions = self.namingKey(of: table, new)
            return result
        }
        let text = definition.replacingExactly(quoted(name), with: quoted(new), maxReplacements: 1)
        return Statement(
            action: .run(writes: true),
            sql: ["DROP INDEX \(quoted(name))", text] + self.renameComments(on: name, to: new), tag: tag, columns: [])
    }

    /// For a table of an earlier release, or of SQLite's dialect, whose constraints must keep their names.
    private func storingNames(of table: String) -> [Statement.Redefinition] {
        guard self.schema.temporary[table] == nil,
            var definition = TableDefinition(self.schema.tables[table]?.definition ?? ""),
            definition.storeNames(of: table)
        else { return [] }
        return [.init(table: table, definition: definition.sql, place: 0)]
    }

    private func namingKey(of table: String, _ name: String) -> [Statement.Redefinition] {
        guard var definition = TableDefinition(self.schema.tables[table]?.definition ?? "") else { return [] }
        definition.storeNames(of: table)
        definition.setMarker(KeyName.mark, to: KeyName.marker(name))
        return [.init(table: table, definition: definition.sql, place: 0)]
    }

    private func renameView(_ name: String, to new: String) throws -> Statement {
        var steps = ["DROP VIEW \(quoted(name))"]
        if self.schema.tables.values.contains(where: { $0.reads[name] != nil }) {
            guard self.schema.temporary[name] == nil else {
                throw LanguageError.unsupported("RENAME of a temporary view that others read")
            }
            // SQLite writes a table's new name into the views that read it, so a table stands in for a moment.
            let columns = self.schema.tables[name]!.columns.map { quoted($0.name) }.joined(separator: ", ")
            steps += [
                "CREATE TABLE \(quoted(name)) (\(columns))", "ALTER TABLE \(quoted(name)) RENAME TO \(quoted(new))",
                "DROP TABLE \(quoted(new))",
            ]
        }
        let text = self.schema.tables[name]!.definition.replacingExactly(
            quoted(name), with: quoted(new), maxReplacements: 1)
        return Statement(
            action: .run(writes: true),
            sql: steps + [text] + self.renameComments(on: name, to: new), tag: "ALTER VIEW",
            columns: [])
    }

    /// Of a check or a foreign key.
    private func renameConstraint(_ old: String, to new: String, of table: String) throws -> Statement {
        let own = QualifiedName.beside(table, old)
        var stored = self.schema.tables[table].flatMap { TableDefinition($0.definition) }
        stored?.storeNames(of: table)
        guard var definition = stored, definition.rename(of: table, from: [old, own], to: new) else {
            throw LanguageError(
                "42704", "constraint \"\(old)\" for table \"\(QualifiedName.plain(table))\" does not exist")
        }
        var result = Statement(action: .run(writes: true), tag: "ALTER TABLE", columns: [])
        result.redefinitions = [.init(table: table, definition: definition.sql, place: 0)]
        return result
    }
}
