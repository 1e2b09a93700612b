import CSQLite

/// Transactions that a crash cut off, done again.
extension DatabaseSession {
    /// Has a row for each batch that was replayed, made in the same transaction: so none is done twice, whoever dies when.
    private static let replayed = "kintsugi_replayed"

    /// Does each transaction, whole, where its rows are as it found them and no constraint is in its way; the others are left alone.
    /// - Parameters:
    ///   - name: tells this batch from all others.
    ///   - isDry: nothing takes effect.
    ///   - prepare: called before the first one.
    ///   - check: after each; throws where a transaction may not end so.
    /// - Returns: how many were done, also where that was by an earlier call.
    package func replay(
        _ transactions: [KeptTransaction], as name: String, isDry: Bool, prepare: () throws -> Void = {},
        check: () throws -> Void = {}
    ) throws -> Int {
        defer { self.abandon() }
        try self.beginWriting()
        try self.run("CREATE TABLE IF NOT EXISTS \(Self.replayed)(batch text PRIMARY KEY, transactions integer)")
        if !isDry {
            // By itself, or the rows that follow would not be kept in their turn.
            try self.commit()
            try self.beginWriting()
        }
        if case .integer(let done) = try self.run(
            "SELECT transactions FROM \(Self.replayed) WHERE batch = ?", [.text(name)])
        {
            try self.rollback()
            return Int(done)
        }
        try prepare()
        var done = 0
        for changes in transactions.compactMap(\.changes) {
            try self.savepoint("replay")
            if self.redo(changes), (try? check()) != nil { done += 1 } else { _ = try self.rollback(to: "replay") }
            _ = try self.release("replay")
        }
        try self.run("INSERT INTO \(Self.replayed) VALUES (?, ?)", [.text(name), .integer(Int64(done))])
        if isDry { try self.rollback() } else { try self.commit() }
        return done
    }

    private func redo(_ changes: [KeptTransaction.Change]) -> Bool {
        let connection = self.connection!
        for change in changes {
            guard let columns = try? connection.columns(of: change.table) else { return false }
            var values: [SQLValue] = []
            func parameter(_ value: SQLValue) -> String {
                values.append(value)
                return "?"
            }
            let text = change.statement(parameter) { name, value in
                // Of a row that is older than a column SQLite tells NULL there, where queries find the default.
                guard value == .null, let other = columns.first(where: { $0.name == name })?.defaultValue else {
                    return "\(quoted(name)) IS \(parameter(value))"
                }
                return "coalesce(\(quoted(name)), \(other)) IS (\(other))"
            }
            // A table without a key may have the same row twice.
            guard (try? self.run(text + (change.old.isEmpty ? "" : " LIMIT 1"), values)) != nil, connection.changes == 1
            else { return false }
        }
        var (broken, most): (Int32, Int32) = (0, 0)
        sqlite3_db_status(connection.handle, SQLITE_DBSTATUS_DEFERRED_FKS, &broken, &most, 0)
        return broken == 0
    }

    /// - Returns: the first value, if there is one.
    @discardableResult
    private func run(_ text: String, _ values: [SQLValue] = []) throws -> SQLValue {
        guard let statement = try self.statement(text) else { return .null }
        defer { statement.reset() }
        for (index, value) in values.enumerated() { try statement.bind(value, at: index + 1) }
        return try statement.step() ? statement[column: 0] : .null
    }
}
