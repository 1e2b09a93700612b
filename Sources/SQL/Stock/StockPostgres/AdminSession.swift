import PostgresAccess
import PostgresMessages
import PostgresRelay
import Replication

/// A session of the node's own, as the superuser.
final class AdminSession {
    /// A server that takes longer for a trivial query is taken for hung.
    static let timeout = Nanoseconds.seconds(10)
    /// Overrides what `--set` or the owner may have changed.
    static let options = [
        "statement_timeout=0", "lock_timeout=0", "idle_session_timeout=0", "default_transaction_read_only=off",
        "default_transaction_isolation=read\\ committed", "search_path=public", "log_statement=none",
        "log_duration=off",
        "log_min_duration_statement=-1", "jit=off", "standard_conforming_strings=on", "client_encoding=UTF8",
        "role=none", "local_preload_libraries=", "synchronous_commit=on",
    ].map { "-c " + $0 }.joined(separator: " ")

    let wire: Wire

    init(
        _ wire: Wire, database: String = "postgres", isReplication: Bool = false,
        _ keepWaiting: KeepWaiting = within(AdminSession.timeout)
    ) throws {
        self.wire = wire
        let parameters = [
            "user": Role.superuser, "database": database, "options": Self.options, "replication": "\(isReplication)",
        ]
        try self.exchange(PostgresMessage.startup(parameters), keepWaiting) { _ in }
    }

    /// In the space's own database, where the owner's functions and operators must not be found.
    convenience init(_ wire: Wire, in space: PostgresSpace) throws {
        try self.init(wire, database: space.name)
        try self.run("SET search_path = pg_catalog, pg_temp")
    }

    deinit { try? self.wire.send(PostgresMessage(kind: "X", body: []).bytes) }

    /// Returns the last row, or nothing. After an error without an SQLSTATE the session is unusable.
    @discardableResult
    func run(_ sql: String, _ keepWaiting: KeepWaiting = within(AdminSession.timeout)) throws -> [String] {
        try self.rows(of: sql, keepWaiting).last ?? []
    }

    func rows(of sql: String, _ keepWaiting: KeepWaiting = within(AdminSession.timeout)) throws -> [[String]] {
        var rows: [[String]] = []
        try self.forEachRow(of: sql, keepWaiting) { rows.append($0) }
        return rows
    }

    func forEachRow(of sql: String, _ keepWaiting: KeepWaiting, _ take: ([String]) -> Void) throws {
        try self.exchange(PostgresMessage(kind: "Q", body: PostgresMessage.strings([sql])).bytes, keepWaiting, take)
    }

    /// Does not wait for the result, so the session is unusable afterwards.
    func begin(_ sql: String) throws {
        try self.wire.send(PostgresMessage(kind: "Q", body: PostgresMessage.strings([sql])).bytes)
    }

    private func exchange(_ request: [UInt8], _ keepWaiting: KeepWaiting, _ takeRow: ([String]) -> Void) throws {
        try self.wire.write(request, keepWaiting)
        while true {
            let message = try self.wire.readMessage(keepWaiting)
            switch message.kind {
            case "D": takeRow(message.body[...].columns)
            case "E":
                // Up to `ReadyForQuery`, unless the error has ended the session.
                while let next = try? self.wire.readMessage(keepWaiting), next.kind != "Z" {}
                throw message.failure
            case "Z": return
            default: break
            }
        }
    }
}

extension Failure {
    /// The server has answered, but its clients have used up its locks, memory or connections.
    var isShortage: Bool { self.code == "53200" || self.code == "53300" }
}
