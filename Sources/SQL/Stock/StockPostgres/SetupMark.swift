import AdminAPI
import PostgresAccess
import PostgresFailover
import SQLText

/// What a server was last set up for. It is the comment on the superuser, so the WAL replicates it with the set-up itself.
struct SetupMark: Codable, Equatable {
    private var version = ServerSetup.version
    let allowsRoles: Bool?
    /// Of the settings in effect, on which the grants for extensions depend.
    private var settingsVersion: Int?
    let lastBreak: Int?

    init(_ record: FailoverRecord) {
        self.allowsRoles = record.specification?.rolesRule
        self.settingsVersion = record.nodes[record.primary]?.settingsVersion
        self.lastBreak = record.lastBreak
    }

    static let query = "SELECT shobj_description('\(Role.superuser)'::regrole, 'pg_authid')"

    static func stored(in sql: AdminSession) throws -> SetupMark? { Self.stored(in: try sql.run(Self.query)) }
    static func stored(in row: [String]) -> SetupMark? { AdminJSON.decode(SetupMark.self, from: row.first ?? "") }

    func store(in sql: AdminSession) throws {
        let text = String(decoding: AdminJSON.encode(self), as: UTF8.self)
        try sql.run("COMMENT ON ROLE \(Role.superuser) IS \(literal(text))")
    }
}
