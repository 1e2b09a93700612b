import CSQLite
import Pages
import SQLText

/// What SQLite refused, with its extended code.
package struct SQLiteError: Error, CustomStringConvertible {
    package var code: Int32
    package var message: String
    /// Of the place in the statement's text, in bytes; -1 where there is none.
    package var offset: Int32
    /// Where a page could not be read: why.
    package var cause: DatabaseError?
    /// SQLite could not compile the statement.
    package var isOfCompilation = false

    package init(code: Int32, message: String, offset: Int32 = -1) {
        self.code = code
        self.message = message
        self.offset = offset
    }

    package var description: String { self.message }
}

/// A value as SQLite keeps it.
package enum SQLValue: Hashable, Sendable {
    case null
    case integer(Int64)
    case real(Double)
    case text(String)
    case blob([UInt8])

    /// Texts are equal if their bytes are, as in SQLite.
    package static func == (one: SQLValue, other: SQLValue) -> Bool {
        switch (one, other) {
        case (.null, .null): true
        case (.integer(let one), .integer(let other)): one == other
        case (.real(let one), .real(let other)): one == other
        case (.text(let one), .text(let other)): one.isExactly(other)
        case (.blob(let one), .blob(let other)): one == other
        default: false
        }
    }
}

/// One SQLite connection on a page file. Used by one thread at a time.
package final class SQLiteConnection {
    package let file: PageFile
    package private(set) var handle: OpaquePointer?
    /// Asked every few thousand steps whether what runs is to end, with `SQLITE_INTERRUPT`.
    package var limit: (() -> Bool)? {
        didSet {
            guard self.limit != nil else { return sqlite3_progress_handler(self.handle, 0, nil, nil) }
            sqlite3_progress_handler(
                self.handle, 8192,
                { Unmanaged<SQLiteConnection>.fromOpaque($0!).takeUnretainedValue().limit!() ? 1 : 0 },
                Unmanaged.passUnretained(self).toOpaque())
        }
    }
    /// What the server itself runs may attach (VACUUM does) and change the schema's text; no client's statement may.
    private var isTrusted = false
    /// The queries that `prepare` has come across so far; nil while it is not running.
    private var compiledQueries: Int?
    /// What is read, while `reads` asks.
    private var reads: [Read]?
    private var changed: (table: String, rows: Set<Int64>) = ("", [])
    /// Counts what has run that may have changed a definition, whether or not that was rolled back since.
    private(set) var definitions = 0
    /// By table, the rows that the transaction has changed.
    package var watched: [String: Set<Int64>] = [:] {
        didSet { if oldValue.isEmpty != self.watched.isEmpty { self.listen() } }
    }

    /// By table, the rows that were inserted, changed or deleted since `track` named the table.
    package private(set) var touched: [String: Set<Int64>] = [:]

    package init(_ file: PageFile) throws(SQLiteError) {
        self.file = file
        let result = sqlite3_open_v2(
            PageFileSystem.offer(file), &self.handle, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
            PageFileSystem.name)
        guard result == SQLITE_OK, sqlite_defend(self.handle) == SQLITE_OK else { throw self.error(result) }
        sqlite3_extended_result_codes(self.handle, 1)
        sqlite3_limit(self.handle, SQLITE_LIMIT_LENGTH, 64 << 20)
        // Freed bytes that are overwritten by zeros would go through the log.
        try self.run(
            """
            PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF; PRAGMA temp_store = MEMORY; PRAGMA secure_delete = OFF;
            PRAGMA foreign_keys = ON; PRAGMA mmap_size = 1099511627776; PRAGMA trusted_schema = ON;
            PRAGMA case_sensitive_like = ON;
            """)
        sqlite3_set_authorizer(
            self.handle,
            { context, action, first, second, _, source in
                let connection = Unmanaged<SQLiteConnection>.fromOpaque(context!).takeUnretainedValue()
                if action == SQLITE_READ, connection.reads != nil, let first, let second, let source {
                    connection.reads!.append(
                        Read(
                            table: String(cString: first), column: String(cString: second),
                            within: String(cString: source)))
                }
                return connection.authorize(action, first.map { String(cString: $0) }, second)
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// Of all connections of the process together: sorts, temporary tables, plans. Beyond it a statement fails, and not the node.
    package static func limitMemory(to bytes: Int) { sqlite3_hard_heap_limit64(Int64(bytes)) }

    deinit { sqlite3_close_v2(self.handle) }

    /// Pragmas that tell, and take a table's or an index's name at most.
    private static let openPragmas: Set<String> = [
        "table_info", "table_xinfo", "table_list", "index_list", "index_info", "index_xinfo", "foreign_key_list",
        "integrity_check", "quick_check", "foreign_key_check", "function_list", "pragma_list", "collation_list",
        "optimize",
    ]

    private func authorize(_ action: Int32, _ name: String?, _ argument: UnsafePointer<CChar>?) -> Int32 {
        switch action {
        case SQLITE_ATTACH, SQLITE_DETACH: self.isTrusted ? SQLITE_OK : SQLITE_DENY
        case SQLITE_PRAGMA:
            self.isTrusted || Self.openPragmas.contains(name?.lowercased() ?? "") || argument == nil
                ? SQLITE_OK : SQLITE_DENY
        // It takes an address from whoever calls it, and SQLite would jump there.
        case SQLITE_FUNCTION where argument.map { sqlite3_stricmp($0, "fts3_tokenizer") } == 0: SQLITE_DENY
        // SQLite does not ask `limit` while it compiles, and merging nested queries can take exponential time. The server's own
        // statements have few queries, and are not held up.
        case SQLITE_SELECT: self.isCompilingTooLong() ? SQLITE_DENY : SQLITE_OK
        default: SQLITE_OK
        }
    }

    private func isCompilingTooLong() -> Bool {
        self.compiledQueries? += 1
        return self.compiledQueries ?? 0 > 8 && self.limit?() ?? false
    }

    package func error(_ code: Int32) -> SQLiteError {
        var error = SQLiteError(
            code: self.handle == nil ? code : sqlite3_extended_errcode(self.handle),
            message: self.handle.map { String(cString: sqlite3_errmsg($0)) } ?? "no memory for a connection",
            offset: self.handle.map { sqlite3_error_offset($0) } ?? -1)
        if error.code == SQLITE_IOERR { error.cause = self.file.failure }
        return error
    }

    /// Runs statements whose rows nobody wants. They are not counted among `definitions`.
    package func run(_ text: String) throws(SQLiteError) {
        let result = sqlite3_exec(self.handle, text, nil, nil, nil)
        guard result == SQLITE_OK else { throw self.error(result) }
    }

    /// VACUUM has the database in memory twice, and writes it in one transaction.
    package static var maxVacuumedBytes: Int {
        let limit = Int(sqlite3_hard_heap_limit64(-1))
        return min(limit > 0 ? limit / 3 : .max, PageFile.maxWritten * Page.size)
    }

    package func vacuum() throws(SQLiteError) {
        self.isTrusted = true
        defer { self.isTrusted = false }
        try self.run("VACUUM")
    }

    /// No trigger fires from now on, and until the transaction's end broken foreign keys are only counted.
    func beginReplay() throws(SQLiteError) {
        self.isTrusted = true
        defer { self.isTrusted = false }
        guard sqlite_stop_triggers(self.handle) == SQLITE_OK else { throw self.error(SQLITE_ERROR) }
        try self.run("PRAGMA defer_foreign_keys = ON")
    }

    /// What holds for the statements that run from now on. Temporary triggers always fire.
    func enforce(triggers: Bool, foreignKeys: Bool) {
        sqlite_enforce(self.handle, triggers ? 1 : 0, foreignKeys ? 1 : 0)
    }

    /// Copies another connection's temporary tables; neither has a transaction open. O(their bytes).
    func takeTemporary(of other: SQLiteConnection) throws(SQLiteError) {
        // One that never had any has no such database.
        guard sqlite3_db_readonly(other.handle, "temp") >= 0 else { return }
        guard let backup = sqlite3_backup_init(self.handle, "temp", other.handle, "temp") else {
            throw self.error(SQLITE_ERROR)
        }
        let result = sqlite3_backup_step(backup, -1)
        guard sqlite3_backup_finish(backup) == SQLITE_OK, result == SQLITE_DONE else { throw self.error(result) }
    }

    /// Whether all pages are as they have to be. Rows may be older than a constraint, which was added `NOT VALID`. O(bytes).
    package func isWell() throws(SQLiteError) -> Bool {
        self.isTrusted = true
        defer { self.isTrusted = false }
        try self.run("PRAGMA ignore_check_constraints = ON")
        let check = try self.prepare("PRAGMA quick_check(1)")
        return try check?.step() == true && check?[column: 0] == .text("ok")
    }

    /// Exchanges a table's text in the schema, within a transaction: for what says nothing of how rows lie, as constraints
    /// and defaults do. A text that does not parse ends with an error, and the transaction has to be rolled back.
    package func redefine(_ table: String, as definition: String) throws(SQLiteError) {
        guard let query = try self.prepare("PRAGMA schema_version"), try query.step(),
            case .integer(let version) = query[column: 0]
        else { return }
        query.reset()
        self.noteDefinition()
        self.isTrusted = true
        sqlite_guard_schema(self.handle, 0)
        defer {
            sqlite_guard_schema(self.handle, 1)
            self.isTrusted = false
        }
        try self.run(
            """
            PRAGMA writable_schema = ON;
            UPDATE main.sqlite_schema SET sql = \(literal(definition)) WHERE type = 'table' AND name = \(literal(table));
            PRAGMA schema_version = \(version + 1);
            PRAGMA writable_schema = RESET;
            SELECT 1 FROM \(SQLText.quoted(table)) LIMIT 0;
            """)
    }

    /// Makes this connection work with other texts for some tables, until it next reads its schema. The stored texts are
    /// put back at once, and the schema's number stays, so no other connection notices.
    func pretend(_ definitions: [(table: String, definition: String)]) throws(SQLiteError) {
        self.isTrusted = true
        sqlite_guard_schema(self.handle, 0)
        defer {
            sqlite_guard_schema(self.handle, 1)
            self.isTrusted = false
        }
        var (changes, restorations) = ("", "")
        for (table, definition) in definitions {
            let row = "WHERE type = 'table' AND name = \(literal(table))"
            guard let query = try self.prepare("SELECT sql FROM main.sqlite_schema \(row)"), try query.step(),
                case .text(let stored) = query[column: 0]
            else { continue }
            query.reset()
            changes += "UPDATE main.sqlite_schema SET sql = \(literal(definition)) \(row);"
            restorations += "UPDATE main.sqlite_schema SET sql = \(literal(stored)) \(row);"
        }
        guard !changes.isEmpty else { return try self.run("PRAGMA writable_schema = RESET") }
        try self.run(
            """
            PRAGMA writable_schema = ON; \(changes) PRAGMA writable_schema = RESET;
            SELECT 1 FROM main.sqlite_schema LIMIT 0;
            PRAGMA writable_schema = ON; \(restorations) PRAGMA writable_schema = OFF;
            """)
    }

    var hasDeferredViolations: Bool {
        var (current, highest): (Int32, Int32) = (0, 0)
        sqlite3_db_status(self.handle, SQLITE_DBSTATUS_DEFERRED_FKS, &current, &highest, 0)
        return current != 0
    }

    fileprivate func noteDefinition() { self.definitions += 1 }

    /// A column that a view reads.
    package struct Read {
        package var table: String
        /// Empty where no column of the table is used, but its rows are.
        package var column: String
        /// The view, one that this one reads, or a name of its WITH.
        package var within: String
    }

    /// What a view reads, and what those that it reads do. Nothing where it does not compile.
    package func reads(of view: String) -> [Read] {
        self.reads = []
        defer { self.reads = nil }
        _ = try? self.prepare("SELECT * FROM \(SQLText.quoted(view))")
        return self.reads ?? []
    }

    /// - Returns: nil where there is nothing but blanks and comments.
    package func prepare(_ text: String) throws(SQLiteError) -> SQLiteStatement? {
        var statement: OpaquePointer?
        self.compiledQueries = 0
        defer { self.compiledQueries = nil }
        let result = sqlite3_prepare_v3(
            self.handle, text, -1, UInt32(SQLITE_PREPARE_PERSISTENT), &statement, nil)
        if result != SQLITE_OK, self.isCompilingTooLong() {
            throw SQLiteError(code: SQLITE_INTERRUPT, message: "interrupted")
        }
        guard result == SQLITE_OK else {
            var error = self.error(result)
            error.isOfCompilation = error.code == SQLITE_ERROR
            throw error
        }
        return statement.map { SQLiteStatement($0, of: self) }
    }

    /// False while a transaction is open.
    package var isIdle: Bool { sqlite3_get_autocommit(self.handle) != 0 }
    /// No statement is under way either.
    var isAtRest: Bool { self.isIdle && sqlite3_txn_state(self.handle, nil) == SQLITE_TXN_NONE }
    package var changes: Int { Int(sqlite3_changes64(self.handle)) }
    package var lastKey: Int64 {
        get { sqlite3_last_insert_rowid(self.handle) }
        set { sqlite3_set_last_insert_rowid(self.handle, newValue) }
    }

    /// The rows of a table that `body` inserted or changed, so far.
    package func noteChanges(of table: String, _ body: () throws -> Void) rethrows {
        self.changed = (table, [])
        self.listen()
        defer {
            self.changed = ("", [])
            self.listen()
        }
        try body()
    }

    package func hasChanged(_ row: Int64) -> Bool { self.changed.rows.contains(row) }

    /// Forgets `touched`, and keeps it for these tables from now on.
    package func track(_ tables: [String]) {
        self.touched = Dictionary(uniqueKeysWithValues: tables.map { ($0, []) })
        self.listen()
    }

    /// Counts a row that is about to change as `touched`.
    /// - Returns: false if it was already.
    package func touch(_ row: Int64, of table: String) -> Bool { self.touched[table]?.insert(row).inserted ?? false }

    private func listen() {
        guard !self.changed.table.isEmpty || !self.watched.isEmpty || !self.touched.isEmpty else {
            sqlite3_update_hook(self.handle, nil, nil)
            return
        }
        sqlite3_update_hook(
            self.handle,
            { context, _, _, table, row in
                let connection = Unmanaged<SQLiteConnection>.fromOpaque(context!).takeUnretainedValue()
                let table = String(cString: table!)
                if table == connection.changed.table { connection.changed.rows.insert(row) }
                connection.watched[table]?.insert(row)
                connection.touched[table]?.insert(row)
            }, Unmanaged.passUnretained(self).toOpaque())
    }
}

package final class SQLiteStatement {
    package let handle: OpaquePointer
    // Its connection lives at least as long.
    package let connection: SQLiteConnection
    /// It writes, and its first word does not say that it changes rows alone. The triggers that the server makes for the length of
    /// one statement do not count.
    private let mayDefine: Bool

    fileprivate init(_ handle: OpaquePointer, of connection: SQLiteConnection) {
        self.handle = handle
        self.connection = connection
        self.mayDefine =
            sqlite3_stmt_readonly(handle) == 0
            && !["INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "CREATE TEMP TRIGGER \"$", "DROP TRIGGER temp.\"$"]
                .contains { (word: String) in
                    sqlite3_strnicmp(sqlite3_sql(handle), word, Int32(word.utf8.count)) == 0
                }
    }

    deinit { sqlite3_finalize(self.handle) }

    /// Whether nothing comes after it in the text that it was compiled from: SQLite takes the first statement alone.
    package func isAll(of text: String) -> Bool {
        let count = sqlite3_sql(self.handle).map { String(cString: $0).utf8.count } ?? 0
        return text.utf8.dropFirst(count).allSatisfy { [UInt8(ascii: ";"), 9, 10, 13, 32].contains($0) }
    }

    package var isReadOnly: Bool { sqlite3_stmt_readonly(self.handle) != 0 }
    package var parameterCount: Int { Int(sqlite3_bind_parameter_count(self.handle)) }
    package var columnCount: Int { Int(sqlite3_column_count(self.handle)) }
    package func columnName(_ column: Int) -> String {
        sqlite3_column_name(self.handle, Int32(column)).map { String(cString: $0) } ?? "?column?"
    }
    /// As the table's definition says, also through subqueries; nil for an expression.
    package func declaredType(_ column: Int) -> String? {
        sqlite3_column_decltype(self.handle, Int32(column)).map { String(cString: $0) }
    }

    /// The stored column that a result column shows; nil for an expression.
    package func origin(_ column: Int) -> (table: String, column: String)? {
        guard let table = sqlite3_column_table_name(self.handle, Int32(column)),
            let name = sqlite3_column_origin_name(self.handle, Int32(column))
        else { return nil }
        return (String(cString: table), String(cString: name))
    }

    package func bind(_ value: SQLValue, at index: Int) throws(SQLiteError) {
        let index = Int32(index)
        let result =
            switch value {
            case .null: sqlite3_bind_null(self.handle, index)
            case .integer(let value): sqlite3_bind_int64(self.handle, index, value)
            case .real(let value): sqlite3_bind_double(self.handle, index, value)
            case .text(let value):
                value.utf8.withContiguousStorageIfAvailable {
                    sqlite3_bind_text64(
                        self.handle, index, UnsafeRawPointer($0.baseAddress)?.assumingMemoryBound(to: CChar.self),
                        UInt64($0.count), sqlite_transient(), UInt8(SQLITE_UTF8))
                } ?? sqlite3_bind_text(self.handle, index, value, -1, sqlite_transient())
            case .blob(let value):
                value.isEmpty
                    ? sqlite3_bind_zeroblob(self.handle, index, 0)
                    : sqlite3_bind_blob64(self.handle, index, value, UInt64(value.count), sqlite_transient())
            }
        guard result == SQLITE_OK else { throw self.connection.error(result) }
    }

    /// - Returns: whether there is a row.
    package func step() throws(SQLiteError) -> Bool {
        if self.mayDefine { self.connection.noteDefinition() }
        let result = sqlite3_step(self.handle)
        switch result {
        case SQLITE_ROW: return true
        case SQLITE_DONE: return false
        default: throw self.connection.error(result)
        }
    }

    package func reset() { sqlite3_reset(self.handle) }

    package subscript(column column: Int) -> SQLValue {
        let column = Int32(column)
        switch sqlite3_column_type(self.handle, column) {
        case SQLITE_INTEGER: return .integer(sqlite3_column_int64(self.handle, column))
        case SQLITE_FLOAT: return .real(sqlite3_column_double(self.handle, column))
        case SQLITE_TEXT:
            guard let start = sqlite3_column_text(self.handle, column) else { return .null }
            let bytes = UnsafeBufferPointer(start: start, count: Int(sqlite3_column_bytes(self.handle, column)))
            return .text(String(decoding: bytes, as: UTF8.self))
        case SQLITE_BLOB:
            guard let start = sqlite3_column_blob(self.handle, column) else { return .blob([]) }
            return .blob(
                Array(UnsafeRawBufferPointer(start: start, count: Int(sqlite3_column_bytes(self.handle, column)))))
        default: return .null
        }
    }
}
