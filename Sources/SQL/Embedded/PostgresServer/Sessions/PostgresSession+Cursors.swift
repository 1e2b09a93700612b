import Database
import PostgresLanguage
import SQLText

/// A query's result that a client takes in pieces, by FETCH.
struct Cursor {
    var columns: [(name: String, type: PostgresType)]
    var rows: ArraySlice<[SQLValue]>
    /// It outlives its transaction.
    var isHeld: Bool
    /// That is committed.
    var isKept = false
    var bytes = 0
}

/// DECLARE, FETCH, MOVE, CLOSE. The whole result is made by DECLARE, so that no statement is left half-way while others run.
extension PostgresSession {
    private static let maxCursors = 100

    func declare(
        _ name: String, _ text: String, isHeld: Bool, types: [Int: PostgresType], _ values: [SQLValue]
    ) throws {
        guard isHeld || self.block == .open else {
            throw PostgresError("25P01", "DECLARE CURSOR can only be used in transaction blocks")
        }
        guard self.cursors[exactly: name] == nil else {
            throw PostgresError("42P03", "cursor \"\(name)\" already exists")
        }
        guard self.cursors.count < Self.maxCursors else { throw PostgresError("53400", "too many cursors") }
        guard let query = try self.prepare(text, types: types) else { return }
        var cursor = Cursor(columns: [], rows: [], isHeld: isHeld)
        try self.run(
            query, values, begin: { cursor.columns = $0 },
            row: { row, columns in
                let values = columns.indices.map { row[column: $0] }
                cursor.bytes += values.reduce(48) { $0 + $1.size }
                guard cursor.bytes < Self.maxHeldBytes else {
                    throw PostgresError("54000", "a cursor's result has \(Self.maxHeldBytes >> 20) MiB at most")
                }
                cursor.rows.append(values)
            })
        try self.checkRoom(for: cursor.bytes)
        self.cursors[exactly: name] = cursor
        self.complete("DECLARE CURSOR")
    }

    /// For one more cursor, portal or long statement. O(those that there are).
    func checkRoom(for bytes: Int) throws {
        let held =
            self.cursors.values.reduce(0) { $0 + $1.bytes } + self.portals.values.reduce(0) { $0 + $1.bytes }
            + self.statements.values.reduce(0) { $0 + $1.text.utf8.count }
        guard held + bytes <= 4 * Self.maxHeldBytes, self.portals.count < 10_000 else {
            throw PostgresError(
                "53400", "a session's cursors, portals and statements have \((4 * Self.maxHeldBytes) >> 20) MiB at most"
            )
        }
    }

    /// Short ones are only counted: their sum is not taken for each Parse.
    func checkRoom(forStatement text: String) throws {
        guard self.statements.count < 10_000 else { throw PostgresError("53400", "too many prepared statements") }
        if text.utf8.count > 16 << 10 { try self.checkRoom(for: text.utf8.count) }
    }

    func fetch(_ name: String, _ count: Int?, isMove: Bool, _ formats: [Int16], describes: Bool) throws {
        guard var cursor = self.cursors[exactly: name] else {
            throw PostgresError("34000", "cursor \"\(name)\" does not exist")
        }
        let rows = cursor.rows.prefix(count ?? .max)
        cursor.rows = cursor.rows.dropFirst(rows.count)
        self.cursors[exactly: name] = cursor
        if !isMove {
            if describes { self.describe(cursor.columns, formats) }
            for row in rows {
                try self.row(cursor.columns, formats) { row[$0] }
                try self.flushIfLong()
            }
        }
        self.complete("\(isMove ? "MOVE" : "FETCH") \(rows.count)")
    }

    func endCursors(isCommit: Bool) {
        for (name, cursor) in self.cursors where !cursor.isKept {
            if isCommit, cursor.isHeld { self.cursors[name]?.isKept = true } else { self.cursors[name] = nil }
        }
    }

    /// - Parameter name: nil: all.
    func close(_ name: String?) throws {
        if let name {
            guard self.cursors.removeValue(forKey: ExactText(name)) != nil else {
                throw PostgresError("34000", "cursor \"\(name)\" does not exist")
            }
        } else {
            self.cursors = [:]
        }
        self.complete(name == nil ? "CLOSE CURSOR ALL" : "CLOSE CURSOR")
    }
}

extension SQLValue {
    /// Bytes in memory, roughly.
    var size: Int {
        switch self {
        case .text(let text): 24 + text.utf8.count
        case .blob(let bytes): 24 + bytes.count
        default: 24
        }
    }
}
