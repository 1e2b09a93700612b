import CSQLite
import Formats
import Pages
import SQLText

/// What one transaction did, as rows. Where a crash may cut commits off (`Strategy.fateOfTail`) this goes along with the pages, which
/// mean nothing without those that they were made on: so people can see what was lost, and have it done again.
package struct KeptTransaction: Equatable, Sendable {
    /// One row. An insert has no old values, a delete no new ones.
    package struct Change: Hashable, Sendable {
        package var table: String
        /// But for those that are computed.
        package var columns: [String]
        package var old: [SQLValue]
        package var new: [SQLValue]
    }

    /// In their order, also those of triggers and foreign keys. Nil: they are not known, as there were too many, or the schema changed.
    package var changes: [Change]?
    /// The checksum of the schema that it ran under.
    var schema: UInt32 = 0

    /// Of one transaction's values, and of all that one entry has.
    static let maxBytes = 1 << 20
    static let maxEntryBytes = 4 << 20

    /// Those of a command of the log; none where it is no commit.
    package static func all(in command: [UInt8]) -> [KeptTransaction] {
        command.withUnsafeBytes { bytes in
            guard let command = try? DatabaseCommand(bytes), [.commit, .commitAndRelease].contains(command.action)
            else {
                return []
            }
            var reader = ByteReader(command.rows)
            var all: [KeptTransaction] = []
            // A commit has at least one, and bytes that do not read stand for one that is not known.
            repeat {
                guard let next = try? KeptTransaction(&reader) else { return all + [KeptTransaction(changes: nil)] }
                all.append(next)
            } while reader.remaining > 0
            return all
        }
    }
}

// MARK: Bytes

extension KeptTransaction {
    /// u32 schema; u32 changes, all ones where they are not known. Of each change three lists of values: the table and its columns, none where they are
    /// those of the change before; the old row; the new one.
    var bytes: [UInt8] {
        var out: [UInt8] = []
        out.append(littleEndian: self.schema)
        out.append(littleEndian: self.changes.map { UInt32($0.count) } ?? .max)
        var table: String?
        for change in self.changes ?? [] {
            let names = change.table == table ? [] : [change.table] + change.columns
            table = change.table
            for list in [names.map(SQLValue.text), change.old, change.new] {
                out.append(littleEndian: UInt16(list.count))
                for value in list { value.encode(to: &out) }
            }
        }
        return out
    }

    init(_ reader: inout ByteReader) throws {
        self.schema = try reader.read(UInt32.self)
        let count = try reader.read(UInt32.self)
        guard count != .max else { return }
        func list() throws -> [SQLValue] { try (0..<reader.read(UInt16.self)).map { _ in try SQLValue(&reader) } }
        var (changes, names) = ([Change](), [String]())
        for _ in 0..<count {
            let named = try list().compactMap { if case .text(let name) = $0 { name } else { nil } }
            if !named.isEmpty { names = named }
            let (old, new) = (try list(), try list())
            guard names.count > 1, Set([old.count, new.count]).subtracting([0]) == [names.count - 1] else {
                throw MalformedBytes("a row that does not fit its table")
            }
            changes.append(Change(table: names[0], columns: Array(names[1...]), old: old, new: new))
        }
        self.changes = changes
    }
}

extension SQLValue {
    /// u8 SQLite's number for the type, then eight bytes of a number, or u32 length and bytes.
    fileprivate func encode(to out: inout [UInt8]) {
        func put(_ type: Int32, _ bytes: some Collection<UInt8>) {
            out.append(UInt8(type))
            out.append(littleEndian: UInt32(bytes.count))
            out += bytes
        }
        switch self {
        case .null: out.append(UInt8(SQLITE_NULL))
        case .integer(let value):
            out.append(UInt8(SQLITE_INTEGER))
            out.append(littleEndian: value)
        case .real(let value):
            out.append(UInt8(SQLITE_FLOAT))
            out.append(littleEndian: value.bitPattern)
        case .text(let value): put(SQLITE_TEXT, value.utf8)
        case .blob(let value): put(SQLITE_BLOB, value)
        }
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        switch Int32(try reader.read(UInt8.self)) {
        case SQLITE_NULL: self = .null
        case SQLITE_INTEGER: self = .integer(try reader.read(Int64.self))
        case SQLITE_FLOAT: self = .real(Double(bitPattern: try reader.read(UInt64.self)))
        case SQLITE_TEXT: self = .text(String(decoding: try reader.take(Int(reader.read(UInt32.self))), as: UTF8.self))
        case SQLITE_BLOB: self = .blob(Array(try reader.take(Int(reader.read(UInt32.self)))))
        default: throw MalformedBytes("a value of no type")
        }
    }
}

// MARK: For people

extension KeptTransaction {
    /// A statement for each row, with the values as SQLite keeps them.
    package var statements: [String] {
        self.changes?.map {
            $0.statement(
                \.written, name: { printable(SQLText.quoted($0)) },
                isSame: { "\(printable(SQLText.quoted($0))) \($1 == .null ? "IS" : "=") \($1.written)" }) + ";"
        }
            ?? [
                "-- not kept: it changed the schema, or more than \(Self.maxBytes >> 20) MiB of rows, or the strategy is not primary-backup"
            ]
    }
}

extension KeptTransaction.Change {
    /// - Parameters:
    ///   - value: how a new one is written; asked in the order of the text.
    ///   - name: how a table or a column is written.
    ///   - isSame: the condition that a column has an old one.
    func statement(
        _ value: (SQLValue) -> String, name: (String) -> String = { SQLText.quoted($0) },
        isSame: (String, SQLValue) -> String
    ) -> String {
        let table = name(self.table)
        guard !self.old.isEmpty else {
            let (names, values) = (self.columns.map(name), self.new.map(value))
            return "INSERT INTO \(table) (\(names.joined(separator: ", "))) VALUES (\(values.joined(separator: ", ")))"
        }
        // In rows that were saved before 0.9.0, an old NULL may stand for the column's default.
        let changed = self.new.indices.filter { self.new[$0] != self.old[$0] || self.old[$0] == .null }
        let settings = (changed.isEmpty ? Array(self.new.indices.prefix(1)) : changed).map {
            "\(name(self.columns[$0])) = \(value(self.new[$0]))"
        }
        let head = self.new.isEmpty ? "DELETE FROM \(table)" : "UPDATE \(table) SET \(settings.joined(separator: ", "))"
        return head + " WHERE " + zip(self.columns, self.old).map(isSame).joined(separator: " AND ")
    }
}

extension SQLValue {
    fileprivate var written: String {
        switch self {
        case .null: "NULL"
        case .integer(let value): "\(value)"
        case .real(let value): value.isInfinite ? literal(value < 0 ? "-Infinity" : "Infinity") : "\(value)"
        case .text(let value): printable(literal(value))
        case .blob(let value): "'\\x" + value.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined() + "'"
        }
    }
}

/// A literal or a quoted name with its control characters written as Unicode escapes (`U&'\000a'`), so that a stored value cannot
/// start a new line of the output or send commands to a terminal.
private func printable(_ sql: String) -> String {
    func isControl(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.generalCategory == .control }
    guard sql.unicodeScalars.contains(where: isControl) else { return sql }
    return sql.unicodeScalars.reduce(into: "U&") { out, scalar in
        out +=
            isControl(scalar)
            ? "\\" + ("000" + String(scalar.value, radix: 16)).suffix(4) : scalar == "\\" ? "\\\\" : String(scalar)
    }
}
