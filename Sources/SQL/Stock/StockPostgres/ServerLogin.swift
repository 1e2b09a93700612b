import PostgresAccess
import PostgresFailover
import PostgresMessages
import PostgresRelay
import SQLText

/// A client's login at this node's server, with what the node does for it in PostgreSQL's place.
struct ServerLogin {
    /// Up to `ReadyForQuery`, or an error. It reports the keepalive settings, for the client's node.
    private(set) var greeting: [PostgresMessage]
    /// To be kept for as long as the session lasts.
    private(set) var address: ClientAddress?

    init(_ parameters: [String: String], at server: Wire, of space: PostgresSpace, _ keepWaiting: KeepWaiting) throws {
        self.greeting = try server.startSession(parameters, keepWaiting)
        guard self.greeting.last?.kind == "Z" else { return }
        // A server that is too short of something to answer still has its clients.
        let row = (try? space.roles.ask(Self.query(for: parameters["user", default: ""], of: space), at: space)) ?? []
        guard row.first != "t" else {
            let reason = "remaining connection slots are reserved for administrators"
            self.greeting = [.fatal("53300", reason, hint: "Close idle sessions, or raise max_connections.")]
            return
        }
        let reports = KeepaliveSettings(login: parameters, stored: row.last ?? "").given.map {
            PostgresMessage(kind: "S", body: PostgresMessage.strings([$0.key, $0.value]))
        }
        self.greeting.insert(contentsOf: reports, at: self.greeting.count - 1)
        self.address = ClientAddress(login: parameters, greeting: self.greeting, in: space.directory)
    }

    /// Whether the session has taken a connection that PostgreSQL 15 cannot reserve, and its stored keepalive settings. The
    /// session is counted itself, so logins at the same time cannot overlook each other.
    private static func query(for user: String, of space: PostgresSpace) -> String {
        let role = "to_regrole(\(literal(quoted(user))))"
        return """
            SELECT current_setting('reserved_connections', true) IS NULL
                AND NOT pg_has_role(\(role), to_regrole('\(Role.operators)'), 'MEMBER')
                AND current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
                  - (SELECT count(*) FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend')
                  < \(Specification.reservedConnections),
              string_agg(replace(item, ' ', ''), ' ' ORDER BY setrole, setdatabase)
            FROM pg_db_role_setting, unnest(setconfig) item WHERE starts_with(item, 'tcp_') AND setrole IN (0, \(role))
              AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = \(literal(space.name))))
            """
    }
}
