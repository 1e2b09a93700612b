package import PostgresMessages

/// Asks a session that is at rest for its state. For a new session, it first restores a state, and then expects that as the
/// answer. The caller sends what `takeRequest` gives, and passes the replies to `take` until there is a `state`.
///
/// On any doubt it throws, and the client's session has to be closed.
package struct SessionInquiry: Sendable {
    package enum Obstacle: Error, Equatable, CustomStringConvertible {
        case boundToServer
        case unknownSetting
        case calledDoubtfulFunction(String)
        case unknownStatement
        case tooLarge
        case refused
        case differs
        case unexpectedReply

        package var description: String {
            switch self {
            case .boundToServer: "it has an advisory lock, a LISTEN, a temporary object or a cursor"
            case .unknownSetting: "its SQL may have set a setting with a computed name"
            case .calledDoubtfulFunction(let name):
                "it has called \(name), which may set a setting with a computed name"
            case .unknownStatement: "the text of a prepared statement is unknown"
            case .tooLarge: "it has too much state"
            case .refused: "the server has answered with an error, or has ended the session"
            case .differs: "its state is not the same at the new primary"
            case .unexpectedReply: "the server gave an unexpected answer"
            }
        }
    }

    /// Each ends with a `Sync`.
    private enum Round {
        case restoring, preparing, listing, describing, describingUnnamed, done
    }

    /// A session with more state than this is closed at a handover, instead of being moved.
    private static let maxBytes = 4 << 20
    /// So is one with more newly outdated statements, because each costs a round.
    private static let maxOutdated = 64
    /// The classes of SQLSTATE by which a server says that a statement no longer fits the schema.
    private static let outdatedClasses = ["0A", "3F", "42"]
    /// These errors say nothing about a statement: a lock was not free in time, or the request was cancelled.
    private static let interruptions = ["55P03", "57014"]
    /// Describing a statement locks its tables, and the session's next request may be what their holder waits for.
    private static let lockLimit = "SELECT pg_catalog.set_config('lock_timeout', '50ms', true)"
    private static let millisecondsByUnit: [Substring: UInt32] = [
        "": 1, "ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000, "d": 86_400_000,
    ]

    /// Replies to the client's own last bytes, which it still has to get.
    package private(set) var clientsReplies: [UInt8] = []
    /// The `ParameterStatus` messages that have come meanwhile.
    package private(set) var reports: [PostgresMessage] = []
    package var state: SessionState? { self.round == .done ? self.found : nil }

    private let names: [String]
    private let doubtfulFunctions: [UInt32]
    private let waitsForLocks: Bool
    private var unnamed: SessionTrail.UnnamedStatement
    private var expected: SessionState?
    private var found = SessionState()
    private var round: Round
    private var isRequestDue = true
    private var hasFirstReply = false
    /// The indices of the statements whose preparation and description are next.
    private var prepared = 0
    private var described = 0
    private var outdated = 0
    /// The server skips the rest of this round, after an error about an outdated statement.
    private var isInterrupted = false
    private var receivedBytes = 0

    package init(of trail: SessionTrail, stored: StoredCode, waitsForLocks: Bool = true) throws(Obstacle) {
        var names = trail.names
        names.add(stored.names)
        guard names.isComplete else { throw .unknownSetting }
        self.names = names.names.sorted() + [SessionState.role]
        self.doubtfulFunctions = stored.doubtfulFunctions
        self.unnamed = trail.unnamed
        self.expected = nil
        self.round = .listing
        self.waitsForLocks = waitsForLocks
        self.found.askedNames = names.names
        self.found.uncalledFunctions = stored.doubtfulFunctions
    }

    package init(restoring state: SessionState) {
        self.names = state.settings.keys.sorted()
        self.doubtfulFunctions = []
        self.unnamed = state.unnamed
        self.expected = state
        self.round = .restoring
        self.waitsForLocks = true
        self.found.askedNames = state.askedNames
        self.found.uncalledFunctions = state.uncalledFunctions
    }

    // MARK: Requests

    /// Nil while replies are awaited.
    package mutating func takeRequest() -> [UInt8]? {
        guard exchange(&self.isRequestDue, with: false) else { return nil }
        let messages: [PostgresMessage]
        switch self.round {
        case .restoring: messages = self.expected?.restoration ?? []
        case .preparing: messages = self.unprepared.flatMap(\.preparation)
        case .listing: messages = SessionState.executions(of: Array(self.question.utf8), with: [[]])
        case .describing, .describingUnnamed:
            let limit = self.waitsForLocks ? [] : SessionState.executions(of: Array(Self.lockLimit.utf8), with: [[]])
            let descriptions = self.found.statements[self.described...].map {
                PostgresMessage(kind: "D", body: [UInt8(ascii: "S")] + $0.name + [0])
            }
            messages = limit + descriptions
        case .done: return nil
        }
        return (messages + [PostgresMessage(kind: "S", body: [])]).flatMap(\.bytes)
    }

    private var unprepared: ArraySlice<SessionState.Statement> { self.expected?.statements[self.prepared...] ?? [] }

    /// It runs under the session's `search_path`, so all its names and operators are qualified. Each row has a kind, a name
    /// and a value.
    private var question: String {
        let equals = "OPERATOR(pg_catalog.=)"
        let namespaces = "2615::pg_catalog.oid"
        return """
            SELECT 'bound', '', '' WHERE EXISTS (SELECT FROM pg_catalog.pg_lock_status()
                WHERE locktype \(equals) 'advisory' AND pid \(equals) pg_catalog.pg_backend_pid())
              OR EXISTS (SELECT FROM pg_catalog.pg_listening_channels())
              OR EXISTS (SELECT FROM pg_catalog.pg_cursor() WHERE is_holdable)
              OR EXISTS (SELECT FROM pg_catalog.pg_depend
                WHERE refclassid \(equals) \(namespaces) AND refobjid \(equals) pg_catalog.pg_my_temp_schema())
            UNION ALL SELECT CASE WHEN source \(equals) 'session' THEN 'own' ELSE 'setting' END, name, pg_catalog.current_setting(name)
              FROM pg_catalog.pg_show_all_settings()
              WHERE source \(equals) ANY ('{session, client, global, database, user, "database user"}')
                AND NOT name \(equals) ANY ('{transaction_isolation, transaction_read_only, transaction_deferrable}')
            UNION ALL SELECT 'setting', name, value
              FROM pg_catalog.unnest('{\(self.names.joined(separator: ","))}'::pg_catalog.text[]) name,
                pg_catalog.current_setting(name, true) value WHERE value IS NOT NULL
            UNION ALL SELECT CASE WHEN from_sql THEN 'prepare' ELSE 'parse' END, name, statement
              FROM pg_catalog.pg_prepared_statement() WHERE NOT name \(equals) '\(SessionState.ownStatement)'
            UNION ALL SELECT 'position', '', pg_catalog.pg_current_wal_insert_lsn()::pg_catalog.text
              WHERE NOT pg_catalog.pg_is_in_recovery()
            UNION ALL SELECT 'idle', '', pg_catalog.current_setting('idle_session_timeout')
            \(self.questionAboutCalls)
            """
    }

    /// `ServerSetup` creates that function.
    private var questionAboutCalls: String {
        guard !self.doubtfulFunctions.isEmpty else { return "" }
        let functions = self.doubtfulFunctions.map(String.init).joined(separator: ",")
        return "UNION ALL SELECT 'called', name, '' FROM pg_catalog.kintsugi_called_among('{\(functions)}') name"
    }

    // MARK: Replies

    package mutating func take(_ reply: PostgresMessage) throws(Obstacle) {
        self.receivedBytes += MessageScanner.headerBytes + reply.body.count
        guard self.receivedBytes <= Self.maxBytes else { throw .tooLarge }
        switch (reply.kind, self.round) {
        case ("N", _): break
        case ("S", _): self.reports.append(reply)
        case ("A", _): throw .boundToServer
        // A `Sync` with nothing before it leaves a session at rest, although its answer may not have come.
        case ("Z", _) where !self.hasFirstReply: self.clientsReplies += reply.bytes
        case ("1", .restoring), ("1", .listing): self.hasFirstReply = true
        case ("1", .preparing), ("3", .preparing): try self.takePreparation(reply)
        case ("2", _), ("3", _), ("C", _), ("D", .restoring): break
        case ("1", _) where self.isLimitingLocks, ("D", _) where self.isLimitingLocks: break
        case ("D", .listing): try self.takeRow(reply.body[...].rawColumns.map(Array.init))
        case ("t", _), ("T", _), ("n", _): try self.takeDescription(reply)
        case ("E", _) where Self.interruptions.contains(reply.field("C") ?? ""): throw .refused
        // It does not exist or is no longer valid, so using it fails on either server.
        case ("E", .describingUnnamed) where self.described < self.found.statements.count:
            self.found.statements.removeLast()
        case ("E", .preparing) where Self.tellsOfOutdatedStatement(reply): try self.replaceUnprepared()
        case ("E", .describing) where Self.tellsOfOutdatedStatement(reply): try self.replaceUndescribed()
        case ("E", _): throw .refused
        case ("Z", _) where reply.body == [UInt8(ascii: "I")]: try self.endRound()
        default: throw .unexpectedReply
        }
    }

    private var isLimitingLocks: Bool {
        !self.waitsForLocks && (self.round == .describing || self.round == .describingUnnamed)
    }

    private mutating func takeRow(_ fields: [[UInt8]]) throws(Obstacle) {
        guard fields.count == 3 else { throw .unexpectedReply }
        let (kind, name, value) = (String(decoding: fields[0], as: UTF8.self), fields[1], fields[2])
        switch kind {
        case "own", "setting":
            guard SessionState.isSettingName(name) else { throw .unknownSetting }
            let key = String(decoding: name.map(\.lowered), as: UTF8.self)
            let isOwn = kind == "own" || self.found.settings[key]?.isOwn == true
            self.found.settings[key] = SessionState.Setting(value: value, isOwn: isOwn)
        case "prepare" where !value.drop(while: \.isGap).prefix(while: \.isInName).spells("prepare"):
            throw .unknownStatement
        case "prepare", "parse":
            self.found.statements.append(SessionState.Statement(name: name, text: value, isFromSQL: kind == "prepare"))
        case "called": throw .calledDoubtfulFunction(String(decoding: name, as: UTF8.self))
        case "position": self.found.position = String(decoding: value, as: UTF8.self)
        case "idle": self.found.idleLimitMilliseconds = try Self.milliseconds(String(decoding: value, as: UTF8.self))
        default: throw .boundToServer
        }
    }

    /// Of a time as PostgreSQL shows it, such as `90s`.
    private static func milliseconds(_ text: String) throws(Obstacle) -> UInt32 {
        let digits = text.prefix(while: \.isNumber)
        guard let count = UInt32(digits), let unit = Self.millisecondsByUnit[text.dropFirst(digits.count)] else {
            throw .unexpectedReply
        }
        return UInt32(clamping: UInt64(count) * UInt64(unit))
    }

    /// A `PREPARE` is itself parsed, run and closed.
    private mutating func takePreparation(_ reply: PostgresMessage) throws(Obstacle) {
        guard let statement = self.unprepared.first else { throw .unexpectedReply }
        if reply.kind == (statement.isFromSQL ? "3" : "1") { self.prepared += 1 }
    }

    private mutating func takeDescription(_ reply: PostgresMessage) throws(Obstacle) {
        guard self.round != .listing, self.described < self.found.statements.count else { throw .unexpectedReply }
        if self.round == .describingUnnamed, self.unnamed == .unknown { throw .unknownStatement }
        guard reply.kind != "t" else { return self.found.statements[self.described].parameters = reply.body }
        self.found.statements[self.described].columns = reply.body
        self.described += 1
    }

    private mutating func endRound() throws(Obstacle) {
        self.isRequestDue = true
        guard !exchange(&self.isInterrupted, with: false) else { return }
        switch self.round {
        case .restoring: self.round = self.unprepared.isEmpty ? .listing : .preparing
        case .preparing: self.round = .listing
        case .listing where !self.found.statements.isEmpty:
            self.found.statements.sort { $0.name.lexicographicallyPrecedes($1.name) }
            self.round = .describing
        case .listing where self.unnamed != .none, .describing where self.unnamed != .none:
            self.found.statements.append(SessionState.Statement(name: [], text: self.unnamedText))
            self.round = .describingUnnamed
        case .listing, .describing, .describingUnnamed, .done:
            guard self.described == self.found.statements.count else { throw .unexpectedReply }
            guard self.expected?.isEquivalent(to: self.found) ?? true else { throw .differs }
            self.round = .done
        }
    }

    private var unnamedText: [UInt8] {
        guard case .parsed(let body) = self.unnamed else { return [] }
        return Array(body.dropFirst().prefix { $0 != 0 })
    }

    // MARK: Outdated statements

    private static func tellsOfOutdatedStatement(_ error: PostgresMessage) -> Bool {
        let code = error.failure.code ?? ""
        return Self.outdatedClasses.contains { code.hasPrefix($0) }
    }

    private mutating func replaceUndescribed() throws(Obstacle) {
        guard self.described < self.found.statements.count else { throw .refused }
        self.found.statements[self.described] = try self.standIn(for: self.found.statements[self.described])
        self.described += 1
    }

    /// The old server has not noticed it, because it describes a statement without a result as it was prepared.
    private mutating func replaceUnprepared() throws(Obstacle) {
        guard let statement = self.unprepared.first else { throw .refused }
        if statement.name.isEmpty {
            // The unnamed one is the last, and using it fails on either server.
            self.expected?.statements.removeLast()
            self.unnamed = .none
        } else {
            let standIn = try self.standIn(for: statement)
            self.expected?.statements[self.prepared] = standIn
        }
    }

    /// The trail cannot see the use of a statement that `PREPARE` has made, so that gets none.
    private mutating func standIn(for statement: SessionState.Statement) throws(Obstacle) -> SessionState.Statement {
        guard !statement.isFromSQL, !statement.isOutdated else { throw .refused }
        guard self.outdated < Self.maxOutdated else { throw .tooLarge }
        self.outdated += 1
        self.isInterrupted = true
        return .outdated(named: statement.name)
    }
}
