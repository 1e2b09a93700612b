import CSQLite
import Formats
import SQLText

/// Writes down which rows the transactions of a connection change: see `KeptTransaction`.
final class RowWatcher {
    private let connection: SQLiteConnection
    /// With the values of the stored columns, and their bytes together with those of all before. Nil: the row is older than the column.
    private var changes: [(table: String, old: [SQLValue?], new: [SQLValue?], bytes: Int)] = []
    /// How many changes there were at each open savepoint.
    private var savepoints: [Int] = []
    /// SQLite's number for the schema that `checksum` and `columns` are of.
    private var schema: Int32?
    private var checksum: UInt32?
    private var columns: [String: [TableColumn]] = [:]

    /// Before any statement is compiled: one that empties a table would do so without a look at its rows.
    init(_ connection: SQLiteConnection) {
        self.connection = connection
        sqlite3_preupdate_hook(
            connection.handle,
            { context, _, action, database, table, _, _ in
                // Nobody else has the session's own tables, and SQLite keeps its own by itself.
                guard sqlite3_stricmp(database, "main") == 0,
                    sqlite3_strnicmp(table, "sqlite_", 7) != 0
                else { return }
                Unmanaged<RowWatcher>.fromOpaque(context!).takeUnretainedValue().note(action, of: table!)
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    deinit { sqlite3_preupdate_hook(self.connection.handle, nil, nil) }

    private var bytes: Int { self.changes.last?.bytes ?? 0 }

    private func note(_ action: Int32, of table: UnsafePointer<CChar>) {
        var bytes = self.bytes
        guard bytes <= KeptTransaction.maxBytes else { return }
        let handle = self.connection.handle
        func row(_ get: (OpaquePointer?, Int32, UnsafeMutablePointer<OpaquePointer?>?) -> Int32) -> [SQLValue?] {
            var values: [SQLValue?] = []
            for column in 0..<sqlite3_preupdate_count(handle) {
                var value: OpaquePointer?
                let result = get(handle, column, &value)
                // A virtual column, which comes last or in its place, depending on SQLite's version.
                if result == SQLITE_RANGE { continue }
                guard result == SQLITE_OK, let value else {
                    bytes += KeptTransaction.maxBytes + 1
                    break
                }
                let isLong = [SQLITE_TEXT, SQLITE_BLOB].contains(sqlite3_value_type(value))
                bytes += 9 + (isLong ? Int(sqlite3_value_bytes(value)) : 0)
                guard bytes <= KeptTransaction.maxBytes else { break }
                // SQLite hands out one shared NULL for all values that do not exist, and never for a stored one.
                values.append(value == sqlite3_column_value(nil, 0) ? nil : SQLValue(value))
            }
            return values
        }
        let old = action == SQLITE_INSERT ? [] : row(sqlite3_preupdate_old)
        let new = action == SQLITE_DELETE ? [] : row(sqlite3_preupdate_new)
        self.changes.append((String(cString: table), old, new, bytes))
    }

    /// A transaction begins to write, within so many savepoints.
    func begin(savepoints: Int) {
        self.changes = []
        self.savepoints = Array(repeating: 0, count: savepoints)
        let schema = self.connection.file.schema
        if schema != self.schema { (self.schema, self.checksum, self.columns) = (schema, nil, [:]) }
    }

    func savepoint() { self.savepoints.append(self.changes.count) }
    func release(_ savepoint: Int) { self.savepoints.removeSubrange(savepoint...) }

    func rollback(to savepoint: Int) {
        self.changes.removeSubrange(self.savepoints[savepoint]...)
        self.release(savepoint + 1)
    }

    /// After SQLite's COMMIT.
    func end() -> KeptTransaction {
        defer { self.changes = [] }
        guard self.connection.file.schema == self.schema, let changes = self.take(),
            let checksum = self.checksum ?? (try? self.connection.schemaChecksum())
        else { return KeptTransaction() }
        self.checksum = checksum
        return KeptTransaction(changes: changes, schema: checksum)
    }

    /// What was changed since the last call. Nil: it is not known. O(bytes).
    func take() -> [KeptTransaction.Change]? {
        defer { self.changes = [] }
        guard self.bytes <= KeptTransaction.maxBytes else { return nil }
        var kept: [KeptTransaction.Change] = []
        for (table, old, new, _) in self.changes {
            guard let all = self.columns[table] ?? (try? self.connection.columns(of: table)),
                // Some versions of SQLite misplace a key that follows a virtual column.
                !all.drop(while: { !$0.isVirtual }).contains(where: \.isKey)
            else { return nil }
            self.columns[table] = all
            let stored = all.filter { !$0.isVirtual }
            guard let old = self.given(old, in: stored), let new = self.given(new, in: stored) else { return nil }
            kept.append(.init(table: table, columns: stored.filter { !$0.isComputed }.map(\.name), old: old, new: new))
        }
        return kept
    }

    /// The values that are not computed, as a query reads them. Nil: they are not known.
    private func given(_ row: [SQLValue?], in columns: [TableColumn]) -> [SQLValue]? {
        guard row.isEmpty || row.count == columns.count else { return nil }
        var values: [SQLValue] = []
        for (value, column) in zip(row, columns) where !column.isComputed {
            guard let known = value ?? (try? self.valueInOlderRows(of: column)) else { return nil }
            values.append(known)
        }
        return values
    }

    /// A new default rewrites the rows, so this one is a constant, unless the column was made an identity.
    private func valueInOlderRows(of column: TableColumn) throws -> SQLValue {
        guard let sql = column.defaultValue, !sql.hasPrefix("nextval("),
            let query = try self.connection.prepare("SELECT \(sql)"), try query.step()
        else { return .null }
        return query[column: 0]
    }
}

struct TableColumn {
    var name: String
    /// As SQL.
    var defaultValue: String?
    var isComputed: Bool
    /// Computed whenever it is read.
    var isVirtual: Bool
    var isKey: Bool
}

extension SQLiteConnection {
    /// Of all definitions, but that of the table of replays. O(their bytes).
    func schemaChecksum() throws -> UInt32 {
        let query = try self.prepare(
            "SELECT sql FROM main.sqlite_schema WHERE sql NOTNULL AND name <> '\(DatabaseSession.replayed)' ORDER BY name"
        )
        var all: [UInt8] = []
        while let query, try query.step(), case .text(let text) = query[column: 0] { all += text.utf8 }
        return CRC32C.of(all[...])
    }

    /// None where there is no such table.
    func columns(of table: String) throws -> [TableColumn] {
        let query = try self.prepare("PRAGMA main.table_xinfo(\(literal(table)))")
        var columns: [TableColumn] = []
        while let query, try query.step(), case .text(let name) = query[column: 1] {
            let value: String? = if case .text(let value) = query[column: 4] { value } else { nil }
            let hidden = query[column: 6]
            columns.append(
                TableColumn(
                    name: name, defaultValue: value, isComputed: hidden != .integer(0),
                    isVirtual: hidden == .integer(2),
                    isKey: query[column: 5] != .integer(0)))
        }
        return columns
    }
}
