import Database
import PostgresLanguage
import SQLText

/// Unique constraints that are DEFERRABLE: they hold when a statement, or the transaction, has ended, not for each row. Their
/// indexes are none that SQLite keeps unique; the rows that were changed are looked at here.
extension PostgresSession {
    /// Creates and drops the hidden indexes of the indexes that a statement has changed: see `EqualityIndex`.
    func updateEqualityIndexes(after statement: Statement, since before: Schema) throws {
        guard ["CREATE TABLE", "CREATE INDEX", "ALTER TABLE", "ALTER INDEX", "DROP INDEX"].contains(statement.tag),
            self.sql.isWriting
        else { return }
        for text in try self.currentSchema().1.equalityIndexChanges(since: before) {
            guard let change = try self.sql.statement(text) else { continue }
            defer { change.reset() }
            do { _ = try change.step() } catch {
                guard PostgresError(error).code == "23505" else { throw error }
                throw PostgresError("23505", "could not create unique index: some key is duplicated")
            }
        }
    }

    func watchUniqueness(in schema: Schema) {
        let tables = schema.deferrable.map(\.table)
        if !tables.isEmpty { self.sql.watch(tables) }
    }

    /// - Parameter isEnd: of the transaction.
    func checkUniqueness(isEnd: Bool) throws {
        guard self.sql.isWriting, self.sql.isWatching else { return }
        let schema = try self.currentSchema().1
        for constraint in schema.deferrable where isEnd || !self.constraintModes.isDeferred(constraint) {
            let rows = self.sql.changedRows(of: constraint.table)
            guard !rows.isEmpty else { continue }
            let table = SQLText.quoted(constraint.table)
            let hidden = schema.tables[constraint.table]?.equalityIndexes(of: constraint.table).first {
                $0.constraint == constraint.name
            }
            func keys(_ prefix: String) -> [String] {
                hidden?.keys(prefix: prefix) ?? constraint.columns.map { prefix + SQLText.quoted($0) }
            }
            let isSame = zip(keys("a."), keys("b.")).map { "\($0) = \($1)" }.joined(separator: " AND ")
            let query = """
                SELECT 1 FROM json_each(?1) r JOIN \(table) a ON a._rowid_ = r.value \
                WHERE EXISTS (SELECT 1 FROM \(table) b WHERE \(isSame) AND b._rowid_ <> a._rowid_) LIMIT 1
                """
            guard let statement = try self.sql.statement(query) else { continue }
            defer { statement.reset() }
            try statement.bind(.text("[" + rows.map { "\($0)" }.joined(separator: ",") + "]"), at: 1)
            guard try statement.step() else { continue }
            let name = QualifiedName.plain(constraint.name)
            var error = PostgresError("23505", "duplicate key value violates unique constraint \"\(name)\"")
            error.table = constraint.table
            error.constraint = name
            throw error
        }
    }
}
