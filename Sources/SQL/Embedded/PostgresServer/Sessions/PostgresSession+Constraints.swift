import Database
import PostgresLanguage
import SQLText

/// `SET CONSTRAINTS`. SQLite can only defer all foreign keys at once, also those that are not deferrable. So the session's
/// connection is shown definitions that have the transaction's modes, while the database keeps its own.
extension PostgresSession {
    struct LoadedModes: Equatable {
        /// Nil after a rollback to a savepoint, at which SQLite may have read its schema again.
        var modes: ConstraintModes?
        /// It does that after a change of the schema, too.
        var schema: SchemaVersion?
    }

    func setConstraints(_ names: [ConstraintModes.Name], isDeferred: Bool) throws {
        if self.block == .idle { self.notice("25P01", "SET CONSTRAINTS can only be used in transaction blocks") }
        self.beginUnit()
        // Another node may have created a constraint of that name just now.
        if !names.isEmpty { try self.sql.beginReading() }
        let schema = try self.currentSchema().1
        let former = self.constraintModes
        try self.constraintModes.set(names, isDeferred: isDeferred, in: schema)
        try self.checkUniqueness(isEnd: false)
        guard self.sql.hasDeferredViolations else { return }
        for due in self.constraintModes.keysDue(since: former, in: schema) { try self.check(due) }
    }

    /// Before a statement that writes.
    func loadConstraintModes(in schema: Schema) throws {
        guard self.constraintModes != ConstraintModes() || self.loadedModes != nil else { return }
        let wanted = LoadedModes(modes: self.constraintModes, schema: self.schema?.version)
        guard wanted != self.loadedModes else { return }
        let definitions = self.constraintModes.definitions(in: schema)
        guard !definitions.isEmpty || self.loadedModes != nil else { return }
        // From here on the connection's schema may differ from the database's.
        self.loadedModes = LoadedModes()
        try self.sql.pretend(definitions)
        self.loadedModes = wanted
    }

    func endConstraintModes() {
        self.constraintModes = ConstraintModes()
        if self.loadedModes.take() != nil { self.sql.stopPretending() }
    }

    private func check(_ due: ConstraintModes.ForeignKey) throws {
        let table = literal(due.table)
        let violations = try self.value(
            of: """
                SELECT EXISTS (SELECT 1 FROM pragma_foreign_key_check(\(table)) c, pragma_foreign_key_list(\(table)) k \
                WHERE k.id = c.fkid AND k.seq = 0 AND k."table" = \(literal(due.key.target ?? "")) \
                AND k."from" = \(literal(due.key.columns.first ?? "")))
                """)
        guard violations == .integer(1) else { return }
        let name = QualifiedName.plain(due.key.name)
        var error = PostgresError(
            "23503",
            "insert or update on table \"\(QualifiedName.plain(due.table))\" violates foreign key constraint \"\(name)\""
        )
        error.table = due.table
        error.constraint = name
        throw error
    }
}
