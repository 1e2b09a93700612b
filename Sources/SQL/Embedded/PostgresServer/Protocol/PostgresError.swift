import Database
import Platform
import PostgresLanguage
import SQLText

/// What a client is told: the fields of ErrorResponse.
struct PostgresError: Error {
    /// SQLSTATE.
    var code: String
    var message: String
    var detail: String?
    var hint: String?
    /// In characters of the statement's text, from 1.
    var position: Int?
    /// Where it happened: the line of a COPY.
    var context: String?
    var table: String?
    var column: String?
    var constraint: String?

    init(_ code: String, _ message: String, detail: String? = nil, hint: String? = nil, position: Int? = nil) {
        self.code = code
        self.message = message
        self.detail = detail
        self.hint = hint
        self.position = position
    }

    init(_ error: any Error) {
        switch error {
        case let error as PostgresError: self = error
        case let error as LanguageError:
            self.init(
                error.code, error.message, detail: error.detail, hint: error.hint, position: error.position)
        case let error as SQLiteError: self.init(error)
        case let ban as BannedRequest: self.init("XX000", ban.reason)
        case let error as DatabaseError: self.init(error)
        case is LocksLost:
            self.init(
                "57P01",
                "terminating connection: its advisory locks were given away while this node was cut off from the others"
            )
        case is DatabaseSession.HasTables:
            self.init(
                "55006", "the database has tables: a file can be imported only into an empty database",
                hint: "`kintsugi space create NAME --kind database` makes one.")
        case is DatabaseSession.NotAFile:
            self.init(
                "22P04", "these bytes are no SQLite database with pages of 4096 bytes, a rollback journal and UTF-8",
                hint: "`kintsugi database import` brings any SQLite file into that form.")
        case let error as ProtocolViolation: self.init("08P01", error.message)
        case let error as FunctionError:
            self.init(error.code, error.message, hint: error.code == "0A000" ? LanguageError.otherKindHint : nil)
        default: self.init("XX000", "\(error)")
        }
    }

    private init(_ error: DatabaseError) {
        switch error {
        case .undone:
            self.init(
                "40001",
                "the transaction was cut by a fail-over, or another one changed what it had read; nothing of it took effect",
                hint: "Run it again.")
        case .unreachable:
            self.init(
                "57P03",
                "nothing was written: no majority of the nodes could be reached in time, or this node's copy is behind or halted",
                hint: "`kintsugi status` shows which nodes are up, unhealthy or catching up.")
        case .diskFull:
            self.init(
                "53100",
                "nothing was written: too many of the space's disks are full or failing, "
                    + "or the database has reached its `max-disk`; reads still work",
                hint:
                    "DELETE or DROP makes room, unless other programs have filled the disks. "
                    + "VACUUM, or a change of many rows at once, needs room for twice what it rewrites. "
                    + "See `kintsugi status` and `kintsugi space list`."
            )
        case .memoryFull:
            self.init(
                "53200",
                "nothing was written: the database has reached its quota or its share of `max-memory`; reads still work, and DELETE makes room",
                hint: "`kintsugi space list` shows what each space takes.")
        case .tooFewCopies:
            self.init(
                "53000", "nothing was written: fewer copies are available than the space's `min-copies`",
                hint: "`kintsugi space list` shows which nodes have a copy.")
        case .unknown:
            self.init(
                "08007", "the transaction may have taken effect, or not: its outcome did not arrive in time",
                hint: "Check whether it did before you run it again.")
        case .tooLarge:
            self.init(
                "54000", "the transaction changes more than one entry of the log can hold",
                hint: LanguageError.otherKindHint)
        case .lockTimeout: self.init("55P03", "canceling statement due to lock timeout")
        case .deadlock:
            self.init(
                "40P01", "deadlock detected: this transaction writes, and the lock's holder waits to write",
                hint: "Take advisory locks before the first write.")
        case .cancelled: self.init("57014", "canceling statement due to user request")
        case .stopped: self.init("57P01", "terminating connection due to administrator command")
        case .moved:
            self.init(
                "57P01", "terminating connection because the database moves to other nodes", hint: "Connect again.")
        case .dropped: self.init("57P01", "terminating connection: the database was dropped")
        case .denied: self.init("42501", "permission denied: this user may only read this database")
        case .frozen:
            self.init(
                "25006", "the database takes no writes: `kintsugi space convert` is copying it, or has replaced it",
                hint: "If `kintsugi space list` shows an unfinished conversion, dropping its space allows writes again."
            )
        case .readOnly:
            self.init(
                "25006", "the database \"postgres\" holds nothing of its own",
                hint: "CREATE DATABASE makes one that does; connect to that.")
        case .unreadable:
            self.init(
                "58030", "a page of the database is bad on this node's disk, and no other node has sent it in time",
                hint:
                    "Connect to another node. `kintsugi incidents` shows the repair. If no node has the page, DROP TABLE outside a transaction block still works."
            )
        case .damaged:
            self.init(
                "58030", "this node's copy of the database is damaged; it is being repaired",
                hint: "Connect to another node.")
        }
    }

    /// SQLite does not say which constraint it was, or only its columns. Where the tables leave no doubt its name is told: programs
    /// tell by that what to say to their users.
    init(_ error: SQLiteError, _ tag: String, _ table: String, _ schema: Schema) {
        self.init(error as any Error)
        self.table = table
        switch self.code {
        case "23505":
            let hidden = schema.tables[table]?.equalityIndexes(of: table) ?? []
            if let index = hidden.first(where: { error.message.hasSuffix("index " + SQLText.literal($0.name)) }) {
                let name = QualifiedName.plain(index.constraint)
                self.constraint = name
                self.message = "duplicate key value violates unique constraint \"\(name)\""
                self.detail = "Key (\(index.columns.joined(separator: ", "))) already exists."
                return
            }
            let found = (schema.tables[table]?.indexes ?? [:]).filter { name, index in
                let columns = index.columns.map { "\(table).\($0)" }.joined(separator: ", ")
                return error.message.hasSuffix("index '\(name)'")
                    || error.message == "UNIQUE constraint failed: " + columns
            }
            // Else a partial one.
            let index = found.first(where: \.value.isUnique) ?? found.first
            // SQLITE_CONSTRAINT_PRIMARYKEY, which may also be that of a table that a trigger writes to.
            let isKey = error.code == 1555 && error.message.containsExactly(": \(table).")
            guard let name = isKey ? schema.tables[table]?.keyName : index?.key, !name.hasPrefix("sqlite_") else {
                return
            }
            self.constraint = QualifiedName.plain(name)
            self.message = "duplicate key value violates unique constraint \"\(QualifiedName.plain(name))\""
        case "23503":
            let own = tag == "DELETE" ? [] : schema.tables[table]?.foreignKeys ?? []
            let others =
                tag.hasPrefix("INSERT")
                ? []
                : schema.tables.flatMap { name, other in
                    other.foreignKeys.filter { $0.target == table }.map { (name, $0) }
                }
            guard own.count + others.count == 1 else { return }
            let name = QualifiedName.plain(own.first?.name ?? others[0].1.name)
            let plain = QualifiedName.plain(table)
            self.constraint = name
            self.message =
                own.isEmpty
                ? "update or delete on table \"\(plain)\" violates foreign key constraint \"\(name)\" on table \"\(QualifiedName.plain(others[0].0))\""
                : "insert or update on table \"\(plain)\" violates foreign key constraint \"\(name)\""
        default: break
        }
    }

    /// SQLite's words in PostgreSQL's.
    private init(_ error: SQLiteError) {
        if let cause = error.cause {
            self.init(cause)
            return
        }
        let text = error.message
        if let own = FunctionError(text) {
            self.init(own)
            return
        }
        func rest(after prefix: String) -> String? {
            text.hasPrefix(prefix) ? String(text.dropFirst(prefix.count)) : nil
        }
        switch error.code {
        case 1555, 2067, 2579:
            // "UNIQUE constraint failed: account.name, account.city"
            let columns = (rest(after: "UNIQUE constraint failed: ") ?? "").split(separator: ",").map {
                $0.split(separator: ".").map { String($0.drop { $0 == " " }) }
            }
            let table = columns.first?.dropLast().last ?? ""
            let names = columns.compactMap(\.last)
            let constraint =
                error.code == 2067 ? ([table] + names + ["key"]).joined(separator: "_") : "\(table)_pkey"
            self.init(
                "23505", "duplicate key value violates unique constraint \"\(constraint)\"",
                detail: "Key (\(names.joined(separator: ", "))) already exists.")
            self.constraint = constraint
        case 1299:
            let name = rest(after: "NOT NULL constraint failed: ")?.split(separator: ".").last ?? ""
            self.init("23502", "null value in column \"\(name)\" violates not-null constraint")
            self.column = String(name)
        // The second where it says ON DELETE RESTRICT.
        case 787,
            1811 where text.hasPrefix("FOREIGN KEY"):
            self.init("23503", "a foreign key is violated: the row that is referred to is not there, or is in use")
        case 275:
            let name = SourceNote.removed(from: rest(after: "CHECK constraint failed: ") ?? "")
            if let type = name.hasPrefix("type ") ? name.dropFirst(5) : nil {
                if type.hasPrefix("character") {
                    self.init("22001", "value too long for type \(type)")
                } else {
                    self.init("22003", "value out of range, or of another type than \(type)")
                }
            } else {
                self.init("23514", "new row violates check constraint \"\(name)\"")
                self.constraint = name
            }
        case 9: self.init("57014", "canceling statement due to user request")
        case 8: self.init("25006", "cannot write in a read-only transaction")
        case 13:
            self.init(
                "54000", "a transaction may change 256 MiB of the database at most", hint: LanguageError.otherKindHint)
        case 7: self.init("53200", "out of memory")
        case 18: self.init("54000", "a value or a statement is too large")
        case 23: self.init("42501", "permission denied: \(text)")
        default:
            let prefixes: [(String, String, (String) -> String)] = [
                ("no such table: main.", "42P01", { "relation \"\($0)\" does not exist" }),
                ("no such table: ", "42P01", { "relation \"\($0)\" does not exist" }),
                ("no such column: ", "42703", { "column \"\($0)\" does not exist" }),
                ("no such function: ", "42883", { "function \($0) does not exist" }),
                ("no such index: ", "42704", { "index \"\($0)\" does not exist" }),
                ("ambiguous column name: ", "42702", { "column reference \"\($0)\" is ambiguous" }),
            ]
            for (prefix, code, message) in prefixes {
                guard let name = rest(after: prefix) else { continue }
                let plain = name.split(separator: "\"").joined()
                self.init(code, message(plain))
                return
            }
            if text.hasPrefix("ON CONFLICT clause does not match") {
                self.init(
                    "42P10", "there is no unique or exclusion constraint matching the ON CONFLICT specification")
            } else if text == "integer overflow" {
                self.init("22003", "integer out of range")
            } else if text.hasSuffix("because it is a view") {
                let hint = "Change the table that it reads, or give it an INSTEAD OF trigger. "
                self.init("0A000", "writing to a view is not supported", hint: hint + LanguageError.otherKindHint)
            } else if text == "parser stack overflow" || text.hasPrefix("Expression tree is too large") {
                self.init("54001", "the statement is nested too deeply", hint: LanguageError.otherKindHint)
            } else if text.hasPrefix("there is already ") || text.hasSuffix(" already exists") {
                self.init("42P07", text.hasPrefix("table ") ? "relation \(text.dropFirst(6))" : text)
            } else if error.isOfCompilation {
                self.init(uncompiled: text)
            } else if text.contains("syntax error") || text.contains("incomplete input") {
                self.init("42601", text, position: error.offset >= 0 ? Int(error.offset) + 1 : nil)
            } else {
                self.init("42000", text)
            }
        }
    }

    /// SQLite gives these mistakes one code, so only its words tell them apart. PostgreSQL refuses them too.
    private static let mistakes: [(words: String, code: String)] = [
        ("misuse of aggregate", "42803"), ("misuse of aliased aggregate", "42803"),
        ("aggregate functions are not allowed", "42803"), ("misuse of window function", "42P20"),
        ("wrong number of arguments", "42883"), ("may not be used as a window function", "42809"),
        ("may not be used with non-aggregate", "42809"), ("term out of range", "42P10"),
        ("duplicate column name", "42701"), ("more than one primary key", "42P16"),
        ("the same number of", "42601"), ("sub-select returns", "42601"), ("duplicate WITH table name", "42712"),
        ("generated column", "428C9"), ("no such trigger", "42704"), ("unknown column", "42703"),
    ]

    /// PostgreSQL's grammar has accepted the statement, and SQLite does not accept its translation.
    private init(uncompiled reason: String) {
        if let mistake = Self.mistakes.first(where: { reason.containsExactly($0.words) }) {
            self.init(mistake.code, reason)
        } else {
            self.init(LanguageError.unsupported("this form of the statement"))
            self.detail = "SQLite says: \(reason)."
        }
    }

    func write(to buffer: inout MessageBuffer, severity: String = "ERROR", as kind: Unicode.Scalar = "E") {
        buffer.message(kind) { buffer in
            func field(_ letter: Character, _ text: String?) {
                guard let text else { return }
                buffer.byte(letter.asciiValue!)
                buffer.string(text)
            }
            field("S", severity)
            field("V", severity)
            field("C", self.code)
            field("M", self.message)
            field("D", self.detail)
            field("H", self.hint)
            field("P", self.position.map { "\($0)" })
            field("W", self.context)
            let table = self.table.map(QualifiedName.parts)
            field("s", table?.schema)
            field("t", table?.name)
            field("c", self.column)
            field("n", self.constraint)
            // Some clients cannot do without these.
            field("F", "kintsugi")
            field("L", "0")
            field("R", "run")
            buffer.byte(0)
        }
    }
}
