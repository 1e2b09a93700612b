import PostgresMessages

/// What a session that is at rest has on its server, and what gives that to a new session. Texts are in the client's encoding.
package struct SessionState: Sendable {
    struct Setting: Sendable {
        var value: [UInt8]
        /// The session has set it itself. Others are set only if the new session has another value.
        var isOwn: Bool
    }

    struct Statement: Equatable, Sendable {
        var name: [UInt8]
        var text: [UInt8]
        /// The text is a `PREPARE`.
        var isFromSQL = false
        /// The bodies of its `ParameterDescription` and its `RowDescription`.
        var parameters: [UInt8] = []
        var columns: [UInt8] = []

        /// Stands in for a statement that the schema has outdated, so that the client can still deallocate it. Drivers keep
        /// such statements long after a migration, and mostly never use them again.
        static func outdated(named name: [UInt8]) -> Statement {
            let text = "DO $$BEGIN RAISE feature_not_supported USING MESSAGE = 'the statement is outdated'; END$$"
            return Statement(name: name, text: Array(text.utf8), parameters: [0, 0])
        }

        var isOutdated: Bool { self == .outdated(named: self.name) }

        /// A text with several statements fails, so none but the `PREPARE` can run again.
        var preparation: [PostgresMessage] {
            guard !self.isFromSQL else { return SessionState.executions(of: self.text, with: [[]]) }
            let body = [self.name, [0], self.text, [0], self.parameters].flatMap { $0 }
            return [PostgresMessage(kind: "P", body: body)]
        }
    }

    /// The name of the node's own statements. They leave the client's unnamed one alone.
    static let ownStatement = "kintsugi_move"
    static let role = "role"
    private static let encoding = "client_encoding"
    private static let setter = """
        SELECT CASE WHEN $3 OR (pg_catalog.current_setting($1, true) OPERATOR(pg_catalog.=) $2) IS NOT TRUE
          THEN pg_catalog.set_config($1, $2, false) END
        """

    /// Where the server's WAL ended. A server that lacks some of that may lack what the session has written or seen.
    package internal(set) var position = ""
    /// By their names, in lower case.
    var settings: [String: Setting] = [:]
    /// Sorted by name, and then the unnamed one.
    var statements: [Statement] = []
    /// The custom settings that the session was asked for, and the doubtful functions that it has not called.
    var askedNames: Set<String> = []
    var uncalledFunctions: [UInt32] = []
    /// Its `idle_session_timeout`, or 0.
    package internal(set) var idleLimitMilliseconds: UInt32 = 0

    var unnamed: SessionTrail.UnnamedStatement {
        guard let last = self.statements.last, last.name.isEmpty else { return .none }
        return .parsed([0] + last.text)
    }

    /// Such a name is safe as part of a question.
    static func isSettingName(_ name: some Sequence<UInt8>) -> Bool {
        name.allSatisfy { $0 < 0x80 && $0.isInName || $0 == UInt8(ascii: ".") }
    }

    func isEquivalent(to other: SessionState) -> Bool {
        self.settings.mapValues(\.value) == other.settings.mapValues(\.value) && self.statements == other.statements
    }

    /// The messages that give the new session the settings, without a `Sync`. The encoding comes first, because the other texts
    /// are in it. The role comes last, because it may lack the right to change them.
    var restoration: [PostgresMessage] {
        let others = self.settings.keys.filter { $0 != Self.encoding && $0 != Self.role }.sorted()
        let arguments = ([Self.encoding] + others + [Self.role]).compactMap { name in
            self.settings[name].map { [Array(name.utf8), $0.value, Array("\($0.isOwn)".utf8)] }
        }
        return Self.executions(of: Array(Self.setter.utf8), with: arguments)
    }

    /// Runs the statement once for each list of arguments.
    static func executions(of sql: [UInt8], with lists: [[[UInt8]]]) -> [PostgresMessage] {
        let name = PostgresMessage.strings([Self.ownStatement])
        let none: [UInt8] = [0, 0]
        let unnamedPortal: [UInt8] = [0]
        var messages = [PostgresMessage(kind: "P", body: name + sql + [0] + none)]
        for arguments in lists {
            let count: [UInt8] = [0, UInt8(arguments.count)]
            let values = arguments.flatMap { PostgresMessage.bytes(Int32($0.count)) + $0 }
            messages.append(
                PostgresMessage(kind: "B", body: [unnamedPortal, name, none, count, values, none].flatMap { $0 }))
            messages.append(PostgresMessage(kind: "E", body: unnamedPortal + PostgresMessage.bytes(0)))
        }
        return messages + [Self.closing]
    }

    /// Closes the node's own statement.
    static var closing: PostgresMessage {
        PostgresMessage(kind: "C", body: [UInt8(ascii: "S")] + PostgresMessage.strings([Self.ownStatement]))
    }
}
