import AdminAPI
import PostgresAccess
import PostgresFailover
import SQLText

/// What a server was last set up for. It is the comment on the superuser, so the WAL replicates it with the set-up itself.
struct SetupMark: Codable, Equatable {
    /// A node of 0.8.0 waits for exactly this value, whichever release the primary has.
    private var version = 1
    private var scriptsVersion: Int? = ServerSetup.version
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

    static func stored(in sql: AdminSession) throws -> SetupMark? {
        AdminJSON.decode(SetupMark.self, from: try sql.run(Self.query).first ?? "")
    }

    /// For a node that waits for the primary. That may be of another release, so its scripts count as this node's.
    static func stored(in row: [String]) -> SetupMark? {
        var mark: SetupMark? = AdminJSON.decode(SetupMark.self, from: row.first ?? "")
        mark?.scriptsVersion = ServerSetup.version
        return mark
    }

    func store(in sql: AdminSession) throws {
        let text = String(decoding: AdminJSON.encode(self), as: UTF8.self)
        try sql.run("COMMENT ON ROLE \(Role.superuser) IS \(literal(text))")
    }
}
