import Database
import PostgresLanguage

/// What SET changes and SHOW tells.
struct Settings {
    var user = ""
    private var values: [String: String] = [:] {
        didSet { self.limits = Limits(self) }
    }
    /// What every statement asks for.
    private var limits = Limits()
    /// Of the session's start: what RESET goes back to.
    private var initial: [String: String] = [:]
    private(set) var zone = (name: "UTC", zone: Zone.utc)

    private struct Limits {
        // In milliseconds; 0: none.
        var statement = 0
        var idle = 0
        var lock = 0
        var isPinned = false
        var isReadOnly = false
        var styles = OutputStyles()
        var searchPath = Settings.defaults["search_path"]!

        init() {}

        init(_ settings: Settings) {
            func limit(_ name: String) -> Int { settings.value(name).flatMap(Settings.milliseconds) ?? 0 }
            self.statement = limit("statement_timeout")
            self.idle = limit("idle_in_transaction_session_timeout")
            self.lock = limit("lock_timeout")
            self.styles.hasISOIntervals = settings.value("intervalstyle")?.lowercased() == "iso_8601"
            self.styles.escapesBytes = settings.value("bytea_output")?.lowercased() == "escape"
            self.searchPath = settings.value("search_path") ?? ""
            self.isPinned = PostgresLanguage.isPinned(settings.value("transaction_isolation") ?? "")
            self.isReadOnly = ["on", "true", "yes", "1"].contains(
                settings.value("transaction_read_only")?.lowercased() ?? "")
        }
    }

    static let spelling = [
        "datestyle": "DateStyle", "timezone": "TimeZone", "intervalstyle": "IntervalStyle",
    ]

    /// Sent at the start, and whenever they change.
    static let reported = [
        "server_version", "server_encoding", "client_encoding", "application_name", "is_superuser",
        "session_authorization", "datestyle", "intervalstyle", "timezone", "integer_datetimes",
        "standard_conforming_strings", "in_hot_standby", "default_transaction_read_only",
    ]

    /// `psql` decides by `server_version` what it asks the catalog.
    private static let defaults = [
        "server_version": "15.0", "server_version_num": "150000", "server_encoding": "UTF8", "client_encoding": "UTF8",
        "application_name": "", "is_superuser": "on", "datestyle": "ISO, MDY", "intervalstyle": "postgres",
        "timezone": "UTC", "integer_datetimes": "on", "standard_conforming_strings": "on", "in_hot_standby": "off",
        "default_transaction_read_only": "off", "default_transaction_isolation": "read committed",
        "transaction_isolation": "", "transaction_read_only": "", "statement_timeout": "0",
        "lock_timeout": "0", "idle_in_transaction_session_timeout": "0", "search_path": "\"$user\", public",
        "extra_float_digits": "1", "bytea_output": "hex", "client_min_messages": "notice", "synchronous_commit": "on",
        "max_identifier_length": "63", "lc_collate": "C", "lc_ctype": "C", "lc_monetary": "C", "row_security": "on",
        "escape_string_warning": "on", "default_table_access_method": "heap", "jit": "off", "geqo": "on",
        "max_index_keys": "32", "synchronize_seqscans": "on", "quote_all_identifiers": "off", "block_size": "4096",
        // What dumps begin with.
        "check_function_bodies": "on", "xmloption": "content", "default_tablespace": "", "work_mem": "4MB",
        "maintenance_work_mem": "64MB", "default_toast_compression": "pglz", "transaction_timeout": "0",
        "kintsugi.read": "linearizable",
    ]
    private static let fixed: Set<String> = [
        "server_version", "server_version_num", "server_encoding", "is_superuser", "integer_datetimes",
        "in_hot_standby",
        "max_identifier_length", "lc_collate", "lc_ctype", "block_size", "max_index_keys",
    ]

    /// A name with a dot is a custom setting, which a client may invent.
    static func isKnown(_ name: String) -> Bool {
        let name = name.lowercased()
        return Self.defaults[name] != nil || Self.fixed.contains(name) || name.contains(".")
    }

    func value(_ name: String) -> String? {
        switch name {
        case "session_authorization": self.user
        // Of a transaction that says nothing.
        case "transaction_isolation", "transaction_read_only": self.values[name] ?? self.value("default_" + name)
        default: self.values[name] ?? Self.defaults[name]
        }
    }

    /// - Parameter value: nil: the one of the session's start.
    mutating func set(_ name: String, _ value: String?) throws {
        let name = name.lowercased()
        guard !Self.fixed.contains(name) else {
            throw PostgresError("55P02", "parameter \"\(name)\" cannot be changed")
        }
        guard Self.isKnown(name) else { throw PostgresError(LanguageError.noSetting(name)) }
        func refuse(_ reason: String) -> PostgresError {
            PostgresError("22023", "invalid value for parameter \"\(name)\": \"\(value ?? "")\"", hint: reason)
        }
        /// For a value that PostgreSQL takes.
        func lack(_ reason: String) -> PostgresError {
            var error = PostgresError(LanguageError.unsupported("the value \"\(value ?? "")\" of \"\(name)\""))
            error.detail = reason
            return error
        }
        guard
            self.values.reduce(value?.utf8.count ?? 0, { $0 + $1.key.utf8.count + $1.value.utf8.count + 64 }) <= 1 << 20
                || value == nil
        else {
            throw PostgresError("53400", "a session's settings have 1 MiB at most")
        }
        var value = value ?? self.initial[name]
        if name == "timezone" {
            guard let zone = TimeZones.session(value ?? "UTC") else {
                throw refuse("Names are those of the system's database, in /usr/share/zoneinfo of each node.")
            }
            self.zone = zone
            value = zone.name
        }
        if let value {
            switch name {
            // As PostgreSQL reads it, by its letters and digits: asyncpg says "'utf-8'".
            case "client_encoding"
            where !["utf8", "unicode", "sqlascii"].contains(value.lowercased().filter { $0.isLetter || $0.isNumber }):
                throw refuse("The server speaks UTF8 alone.")
            case "datestyle" where !["ISO", "ISO, MDY", "ISO,MDY", "ISO, US", "MDY"].contains(value.uppercased()):
                let reason = "Dates go out as ISO has them, and come in with the month before the day: ISO, MDY."
                let words = value.lowercased().split { $0 == "," || $0 == " " }
                throw words.allSatisfy(Self.dateStyles.contains) ? lack(reason) : refuse(reason)
            // A client that is told "off" escapes backslashes and quotes in a way that the parser does not undo.
            case "standard_conforming_strings" where Constant.bool(value) != true:
                let reason = "Backslashes are escapes in E'…' literals only."
                throw Constant.bool(value) == false ? lack(reason) : refuse(reason)
            case "bytea_output" where !["hex", "escape"].contains(value.lowercased()): throw refuse("hex, or escape")
            case "intervalstyle" where ["postgres_verbose", "sql_standard"].contains(value.lowercased()):
                throw lack("Intervals go out in the style postgres, or iso_8601.")
            case "intervalstyle" where !["postgres", "iso_8601"].contains(value.lowercased()):
                throw refuse("postgres, or iso_8601")
            case "kintsugi.read" where !["linearizable", "stale"].contains(value):
                throw refuse("linearizable, or stale")
            case "statement_timeout", "lock_timeout", "idle_in_transaction_session_timeout":
                guard Self.milliseconds(value) != nil else { throw refuse("A number of milliseconds, or 5s, 1min.") }
            default: break
            }
        }
        self.values[name] =
            value == nil ? nil : ["client_encoding": "UTF8", "standard_conforming_strings": "on"][name] ?? value
    }

    private static let dateStyles: Set<Substring> = [
        "iso", "sql", "postgres", "german", "dmy", "mdy", "ymd", "european", "us",
    ]

    /// Those that the login or the session has set, sorted by name.
    var changed: [(name: String, value: String)] { self.values.sorted { $0.key < $1.key }.map { ($0.key, $0.value) } }

    /// What is set by now holds from the session's start on.
    mutating func begin() { self.initial = self.values }

    mutating func reset() {
        let zone = TimeZones.session(self.initial["timezone"] ?? "UTC")
        self.values = self.initial
        self.zone = zone ?? ("UTC", .utc)
    }

    static func milliseconds(_ text: String) -> Int? {
        let digits = text.prefix { $0.isNumber }
        guard let number = Int(digits), number < 1 << 31 else { return nil }
        switch text.dropFirst(digits.count).filter({ $0 != " " }) {
        case "", "ms": return number
        case "s": return number * 1000
        case "min": return number * 60_000
        case "h": return number * 3_600_000
        default: return nil
        }
    }

    private static func deadline(_ limit: Int) -> Deadline { limit == 0 ? .never : .after(milliseconds: limit) }

    var statementDeadline: Deadline { Self.deadline(self.limits.statement) }
    var idleDeadline: Deadline { Self.deadline(self.limits.idle) }
    /// Nobody waits for ever for a turn to write.
    var lockDeadline: Deadline { Self.deadline(self.limits.lock == 0 ? 30_000 : self.limits.lock) }
    var advisoryDeadline: Deadline { Self.deadline(self.limits.lock) }
    var styles: OutputStyles { self.limits.styles }
    var isPinned: Bool { self.limits.isPinned }
    var isReadOnly: Bool { self.limits.isReadOnly }
    var searchPath: String { self.limits.searchPath }
    var readsStale: Bool { self.value("kintsugi.read") == "stale" }
}
