import Database
import PostgresLanguage
import SQLText

/// Unique constraints that are DEFERRABLE: they hold when a statement, or the transaction, has ended, not for each row. Their
/// indexes are none that SQLite keeps unique; the rows that were changed are looked at here.
extension PostgresSession {
    func watchUniqueness(in schema: Schema) {
        let tables = schema.deferrable.map(\.table)
        if !tables.isEmpty { self.sql.watch(tables) }
    }

    /// - Parameter isEnd: of the transaction.
    func checkUniqueness(isEnd: Bool) throws {
        guard self.sql.isWriting, self.sql.isWatching else { return }
        for constraint in try self.currentSchema().1.deferrable where isEnd || !constraint.isDeferred {
            let rows = self.sql.changedRows(of: constraint.table)
            guard !rows.isEmpty else { continue }
            let table = SQLText.quoted(constraint.table)
            let isSame = constraint.columns.map { "a.\(SQLText.quoted($0)) = b.\(SQLText.quoted($0))" }.joined(
                separator: " AND ")
            let query = """
                SELECT 1 FROM json_each(?1) r JOIN \(table) a ON a.rowid = r.value \
                WHERE EXISTS (SELECT 1 FROM \(table) b WHERE \(isSame) AND b.rowid <> a.rowid) LIMIT 1
                """
            guard let statement = try self.sql.statement(query) else { continue }
            defer { statement.reset() }
            try statement.bind(.text("[" + rows.map { "\($0)" }.joined(separator: ",") + "]"), at: 1)
            guard try statement.step() else { continue }
            let name = QualifiedName.plain(constraint.name)
            var error = PostgresError("23505", "duplicate key value violates unique constraint \"\(name)\"")
            (error.table, error.constraint) = (constraint.table, name)
            throw error
        }
    }
}
