import SQLText

/// The line of JSON before a dump. It has what `pg_dump` leaves out: roles, their memberships and settings, the grants on the
/// database, and the names of the promised slots. The backup format page describes it.
package struct DumpHeader: Sendable {
    /// The restore is refused if the backup's roles, memberships and settings take more.
    package static let maxBytes = 16 << 20
    /// The SQLSTATE of an import that has failed without storing anything.
    package static let refusalCode = "55000"
    /// That of a restore that has stored all but the objects that failed.
    package static let partialCode = "22000"
    /// That of a dump that was ended because its locks kept clients waiting.
    package static let yieldCode = "55P03"

    private let json: String

    init(json: String) { self.json = json }

    /// Before protocol version 8 it was only the array of settings.
    package var hasRoles: Bool { self.json.utf8.first != UInt8(ascii: "[") }

    /// As an expression of SQL.
    var value: String {
        self.hasRoles ? "\(literal(self.json))::jsonb" : "jsonb_build_object('settings', \(literal(self.json))::jsonb)"
    }

    /// Its rows, joined, are the line. It runs in the database that is dumped, for any role, and from PostgreSQL 10 on.
    package static func query(withRoles: Bool = true) -> String {
        """
        WITH header AS (SELECT (\(withRoles ? Self.whole : Self.settings))::text AS line OFFSET 0)
        SELECT substr(line, start, 10000) FROM header, generate_series(1, length(line), 10000) start ORDER BY start
        """
    }

    private static func list(_ query: String) -> String {
        "(SELECT coalesce(jsonb_agg(item), '[]') FROM (\(query)) item)"
    }

    private static let whole = """
        jsonb_build_object('roles', \(Self.roles), 'members', \(Self.members), 'settings', \(Self.settings),
          'grants', \(Self.grants), 'tables', \(Self.tables), 'writers', \(Self.writers),
          'extensions', (SELECT jsonb_object_agg(extname, nspname) FROM pg_extension JOIN pg_namespace n ON n.oid = extnamespace),
          'extension_versions', (SELECT jsonb_object_agg(extname, extversion) FROM pg_extension),
          'parameters', \(Self.parameters), 'function_grants', \(Self.functionGrants),
          'owner', (SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = current_database()),
          'slots', shobj_description(to_regrole('\(Role.decoder)'), 'pg_authid'))
        """

    private static let roles = Self.list(
        """
        SELECT rolname AS name, rolsuper AS superuser, rolcanlogin AS login, rolinherit AS inherit,
          rolcreaterole AS createrole, rolbypassrls AS bypassrls, rolconnlimit AS connections
        FROM pg_roles WHERE rolname !~ '^(pg|kintsugi)_' ORDER BY rolname
        """)

    /// Those that stand for a user's right are left out: they follow the users of the cluster that restores.
    private static let members = Self.list(
        """
        SELECT r.rolname AS role, m.rolname AS member, bool_or(a.admin_option) AS admin,
          bool_or(coalesce((to_jsonb(a) ->> 'inherit_option')::bool, m.rolinherit)) AS inherit,
          bool_or(coalesce((to_jsonb(a) ->> 'set_option')::bool, true)) AS "set"
        FROM pg_auth_members a JOIN pg_roles r ON r.oid = a.roleid JOIN pg_roles m ON m.oid = a.member
        WHERE (m.rolname !~ '^(pg|kintsugi)_' OR m.rolname IN ('\(Role.owner)', '\(Role.reader)'))
          AND NOT (r.rolname ~ '^kintsugi_' AND m.rolcanlogin)
        GROUP BY 1, 2 ORDER BY 1, 2
        """)

    private static let writers = Self.list(
        """
        SELECT rolname AS name FROM pg_auth_members JOIN pg_roles r ON r.oid = member
        WHERE roleid = to_regrole('\(Role.owner)') AND rolcanlogin AND rolname !~ '^kintsugi_' GROUP BY 1 ORDER BY 1
        """)

    private static let settings = Self.list(
        """
        SELECT setdatabase <> 0 AS is_local, setrole::regrole AS role, setconfig AS settings FROM pg_db_role_setting
        WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
          AND setrole::regrole::text NOT IN ('\(Role.superuser)', '\(Role.decoder)', '\(Role.restorer)', '\(Role.operators)') ORDER BY 2, 1
        """)

    private static let grants = Self.list(
        """
        SELECT CASE grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(grantee) END AS role, privilege_type AS privilege,
          is_grantable AS grantable
        FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) WHERE datname = current_database()
        """)

    /// The applications' own, which functions set.
    private static let parameters = Self.list(
        "SELECT DISTINCT split_part(s, '=', 1) AS name FROM pg_proc, unnest(proconfig) s WHERE s ~ '^[^=]*[.]' ORDER BY 1"
    )

    /// The OIDs of the catalog's functions that PostgreSQL itself grants to `pg_monitor`.
    package static let monitoringFunctions = """
        SELECT objoid FROM pg_init_privs WHERE classoid = 'pg_proc'::regclass AND objoid < 16384
          AND initprivs::text ~ '[{,]pg_(monitor|read_all_stats|read_all_settings)=X'
        """

    private static let functionGrants = Self.list(
        """
        SELECT p.oid::regprocedure::text AS name, coalesce(rolname, 'public') AS role, is_grantable AS grantable
        FROM pg_proc p, aclexplode(proacl) LEFT JOIN pg_roles r ON r.oid = grantee
        WHERE p.oid IN (\(Self.monitoringFunctions)) AND grantee <> proowner AND coalesce(rolname, '') !~ '^pg_' ORDER BY 1, 2
        """)

    /// How many, apart from those of extensions.
    package static let tables = "(SELECT count(*) FROM \(Self.ownTables))"
    package static let ownTables = """
        pg_class c WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND oid >= 16384
          AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
        """
}
