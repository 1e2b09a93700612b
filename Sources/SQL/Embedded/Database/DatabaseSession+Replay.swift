import CSQLite
import SQLText

/// Transactions that a crash cut off, done again.
extension DatabaseSession {
    /// Has a row for each batch that was replayed, made in the same transaction: so none is done twice, whoever dies when.
    static let replayed = "kintsugi_replayed"

    /// Does each transaction, whole, where that changes the very rows that it changed, in the same way, and no constraint is broken at
    /// its end. The others are left alone. For a session that does nothing else: its triggers do not fire from now on.
    /// - Parameters:
    ///   - name: tells this batch from all others.
    ///   - isDry: nothing takes effect.
    ///   - prepare: called before the first one.
    ///   - check: after each; throws where a transaction may not end so.
    /// - Returns: how many were done, also where that was by an earlier call.
    package func replay(
        _ transactions: [KeptTransaction], as name: String, isDry: Bool, prepare: () throws -> Void,
        check: () throws -> Void
    ) throws -> Int {
        defer { self.abandon() }
        self.watchesRows = true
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
        try self.connection!.beginReplay()
        try prepare()
        let (schema, watcher) = (try self.connection!.schemaChecksum(), self.watcher!)
        var done: [[KeptTransaction.Change]] = []
        // Values were checked against types as they were then.
        for changes in transactions.filter({ $0.schema == schema }).compactMap(\.changes) {
            try self.savepoint("replay")
            if self.redo(changes, watcher), (try? check()) != nil {
                done.append(changes)
            } else {
                _ = try self.rollback(to: "replay")
            }
            _ = try self.release("replay")
        }
        try self.run("INSERT INTO \(Self.replayed) VALUES (?, ?)", [.text(name), .integer(Int64(done.count))])
        let all = KeptTransaction(changes: watcher.take().map { done.joined() + $0 }, schema: schema)
        if isDry { try self.rollback() } else { try self.commit(saying: all) }
        return done.count
    }

    /// Foreign keys act by themselves. What they do has to be among the changes that follow: a row that was written since would not be.
    private func redo(_ changes: [KeptTransaction.Change], _ watcher: RowWatcher) -> Bool {
        var cascaded: [KeptTransaction.Change: Int] = [:]
        for change in changes {
            if let count = cascaded[change] {
                cascaded[change] = count > 1 ? count - 1 : nil
                continue
            }
            guard (try? self.carryOut(change)) != nil, let did = watcher.take(), did.first == change else {
                return false
            }
            for other in did.dropFirst() { cascaded[other, default: 0] += 1 }
        }
        var (broken, most): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.connection!.handle, SQLITE_DBSTATUS_DEFERRED_FKS, &broken, &most, 0)
        return cascaded.isEmpty && broken == 0
    }

    private func carryOut(_ change: KeptTransaction.Change) throws {
        var values: [SQLValue] = []
        func parameter(_ value: SQLValue) -> String {
            values.append(value)
            return "?"
        }
        let text = change.statement(parameter) { name, value in "\(quoted(name)) IS \(parameter(value))" }
        // A table without a key may have the same row twice.
        try self.run(text + (change.old.isEmpty ? "" : " LIMIT 1"), values)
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
