import SQLText

/// What a role keeps when its user gets the right to write, and so begins to act as the common owner.
///
/// PostgreSQL ties objects, default privileges and `"$user"` to the current role. Without these steps, an application
/// that has moved in would miss its tables, and its new functions would be open to all.
package enum RoleTakeover {
    /// For the superuser, in the space's database.
    package static func script(for role: String) -> String { "DO \(literal(Self.block(for: literal(role))))" }

    /// - Parameter role: an expression for the role's name.
    static func block(for role: String) -> String {
        """
        DECLARE writer name := \(role); writer_id oid := to_regrole(quote_ident(writer)); rule record;
        BEGIN
          IF EXISTS (SELECT FROM pg_namespace WHERE nspname = writer AND nspowner = writer_id) THEN
            \(Self.nameOwnSchema(of: "writer"))
          END IF;
          \(Self.passDefaultPrivileges)
          EXECUTE format('REASSIGN OWNED BY %I TO \(Role.owner)', writer);
        END;
        """
    }

    /// Gives the role the search path that it has now, with its name in the place of `"$user"`. The stored path is a
    /// user's text, so each of its names is quoted anew.
    static func nameOwnSchema(of role: String) -> String {
        #"""
        DECLARE stored record; path text; names text;
        BEGIN
          SELECT substr(setting, length('search_path=') + 1) AS path, setrole <> 0 AND setdatabase <> 0 AS is_local
            INTO stored FROM pg_db_role_setting, unnest(setconfig) setting
            WHERE starts_with(setting, 'search_path=')
              AND setrole IN (0, to_regrole(quote_ident(\#(role))), '\#(Role.owner)'::regrole)
              AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
            ORDER BY pg_get_userbyid(setrole) = \#(role) DESC, setrole <> 0 DESC, setdatabase DESC LIMIT 1;
          path := coalesce(stored.path, '"$user", public');
          SELECT string_agg(quote_literal(CASE schema WHEN '$user' THEN \#(role) ELSE schema END), ', ' ORDER BY place)
            INTO names FROM regexp_matches(path, '"((?:[^"]|"")*)"|([^,[:space:]]+)', 'g') WITH ORDINALITY m (part, place),
              coalesce(replace(part[1], '""', '"'), lower(part[2])) schema;
          IF strpos(path, '$user') > 0 THEN
            EXECUTE format('ALTER ROLE %I %s SET search_path = %s', \#(role),
              CASE WHEN stored.is_local THEN 'IN DATABASE ' || quote_ident(current_database()) END, names);
          END IF;
        END;
        """#
    }

    /// The common owner's defaults apply to what any writer creates. So it takes the role's revocations in any case, and
    /// its grants only if no other role has tables, whose successors those grants would open to strangers. The grants
    /// leave the role, or a restore would bring back those that the owner has revoked since.
    private static let passDefaultPrivileges = """
        FOR rule IN
          SELECT is_grant, privilege_type, is_grantable,
            CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END AS receiver,
            CASE WHEN defaclnamespace <> 0 THEN 'IN SCHEMA ' || defaclnamespace::regnamespace END AS scope,
            CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'FUNCTIONS'
              WHEN 'T' THEN 'TYPES' WHEN 'n' THEN 'SCHEMAS' WHEN 'L' THEN 'LARGE OBJECTS' END AS kind
          FROM pg_default_acl,
            LATERAL (SELECT CASE defaclnamespace
              WHEN 0 THEN acldefault(translate(defaclobjtype::text, 'S', 's')::"char", defaclrole) END AS acl) usual,
            LATERAL ((SELECT true AS is_grant, * FROM aclexplode(defaclacl) EXCEPT SELECT true, * FROM aclexplode(usual.acl))
              UNION ALL (SELECT false, * FROM aclexplode(usual.acl) EXCEPT SELECT false, * FROM aclexplode(defaclacl))) change
          WHERE defaclrole = writer_id AND grantee NOT IN (writer_id, '\(Role.owner)'::regrole)
            AND NOT (is_grant AND EXISTS (SELECT FROM pg_class WHERE relkind IN ('r', 'p') AND relpersistence <> 't'
              AND relowner NOT IN (writer_id, '\(Role.superuser)'::regrole)))
        LOOP
          EXECUTE format('ALTER DEFAULT PRIVILEGES FOR ROLE \(Role.owner) %s %s %s ON %s %s %s %s', rule.scope,
            CASE WHEN rule.is_grant THEN 'GRANT' ELSE 'REVOKE' END, rule.privilege_type, rule.kind,
            CASE WHEN rule.is_grant THEN 'TO' ELSE 'FROM' END, rule.receiver,
            CASE WHEN rule.is_grant AND rule.is_grantable THEN 'WITH GRANT OPTION' END);
          CONTINUE WHEN NOT rule.is_grant;
          EXECUTE format('ALTER DEFAULT PRIVILEGES FOR ROLE %I %s REVOKE %s ON %s FROM %s', writer, rule.scope,
            rule.privilege_type, rule.kind, rule.receiver);
        END LOOP;
        """
}
