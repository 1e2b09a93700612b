import CSQLite
import Glibc
import SQLText

/// A SQLite database outside the cluster.
package enum SQLiteFile {
    /// Writes what it holds to `copy`, in the form that a cluster takes: pages of 4096 bytes, no write-ahead log. A file that has
    /// it is copied as it is, also where indexes and constraints of it need functions that are a cluster's. Nobody has to stop
    /// writing meanwhile. O(bytes).
    /// - Throws: `SQLiteError`, also where the file is damaged.
    package static func rewrite(_ path: String, to copy: String) throws(SQLiteError) {
        var handle: OpaquePointer?
        defer { sqlite3_close_v2(handle) }
        func check(_ result: Int32) throws(SQLiteError) {
            guard result != SQLITE_OK else { return }
            throw SQLiteError(
                code: result,
                message: handle.map { String(cString: sqlite3_errmsg($0)) } ?? "no memory for a connection")
        }
        try check(sqlite3_open_v2(path, &handle, SQLITE_OPEN_READWRITE, nil))
        sqlite3_busy_timeout(handle, 10_000)
        // As long as this reads, nobody writes to a file without a write-ahead log.
        try check(sqlite3_exec(handle, "BEGIN; SELECT count(*) FROM sqlite_schema", nil, nil, nil))
        if self.copy(path, to: copy) { return }
        try check(sqlite3_exec(handle, "COMMIT", nil, nil, nil))
        // The page size does not change while there is a write-ahead log: so the copy is rewritten, not the original.
        try check(sqlite3_exec(handle, "VACUUM INTO \(literal(copy))", nil, nil, nil))
        sqlite3_close_v2(handle)
        handle = nil
        try check(sqlite3_open_v2(copy, &handle, SQLITE_OPEN_READWRITE, nil))
        try check(
            sqlite3_exec(handle, "PRAGMA journal_mode = DELETE; PRAGMA page_size = 4096; VACUUM", nil, nil, nil))
        var encoding: OpaquePointer?
        defer { sqlite3_finalize(encoding) }
        try check(sqlite3_prepare_v2(handle, "PRAGMA encoding", -1, &encoding, nil))
        guard sqlite3_step(encoding) == SQLITE_ROW, let name = sqlite3_column_text(encoding, 0),
            String(cString: name) == "UTF-8"
        else {
            throw SQLiteError(
                code: SQLITE_MISMATCH,
                message: "its texts are in UTF-16: bring them over with `sqlite3 OLD .dump | sqlite3 NEW`")
        }
    }

    /// - Returns: false where the file has another form, or the copy does not come about.
    private static func copy(_ path: String, to copy: String) -> Bool {
        guard let from = fopen(path, "r") else { return false }
        defer { fclose(from) }
        guard let to = fopen(copy, "wx") else { return false }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        var count = fread(&bytes, 1, bytes.count, from)
        // The page size, the format's versions, the encoding of texts.
        let isPlain =
            count >= 100 && bytes[16] == 0x10 && bytes[17] == 0 && bytes[18] == 1 && bytes[19] == 1 && bytes[59] == 1
        while isPlain, count > 0, fwrite(bytes, 1, count, to) == count { count = fread(&bytes, 1, bytes.count, from) }
        let isDone = isPlain && count == 0 && ferror(from) == 0
        guard fclose(to) == 0, isDone else {
            unlink(copy)
            return false
        }
        return true
    }

    /// Looks whether all of it is well.
    /// - Throws: `SQLiteError` with the first thing that is not.
    package static func check(_ path: String) throws(SQLiteError) {
        var handle: OpaquePointer?
        defer { sqlite3_close_v2(handle) }
        var statement: OpaquePointer?
        defer { sqlite3_finalize(statement) }
        guard sqlite3_open_v2(path, &handle, SQLITE_OPEN_READONLY, nil) == SQLITE_OK,
            // The check opens each index, which needs its collation, but compares no entries.
            sqlite3_create_collation(handle, "decimal", SQLITE_UTF8, nil, { _, _, _, _, _ in 0 }) == SQLITE_OK,
            sqlite3_exec(handle, "PRAGMA ignore_check_constraints = ON", nil, nil, nil) == SQLITE_OK,
            sqlite3_prepare_v2(handle, "PRAGMA quick_check(1)", -1, &statement, nil) == SQLITE_OK,
            sqlite3_step(statement) == SQLITE_ROW, let text = sqlite3_column_text(statement, 0)
        else {
            throw SQLiteError(
                code: SQLITE_CORRUPT, message: handle.map { String(cString: sqlite3_errmsg($0)) } ?? "it does not open")
        }
        let word = String(cString: text)
        // What an index computes may be a function of a cluster's.
        guard word == "ok" || word.contains("no such function") else {
            throw SQLiteError(code: SQLITE_CORRUPT, message: word)
        }
    }
}
