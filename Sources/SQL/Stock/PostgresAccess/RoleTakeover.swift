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
          IF EXISTS (SELECT FROM pg_namespace n WHERE nspname = writer
            AND (nspowner = writer_id OR EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relowner = writer_id)))
          THEN
            \(Self.nameOwnSchema(of: "writer"))
          END IF;
          \(Self.copyDefaultRevocations)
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

    /// The common owner's defaults apply to what any writer creates. So it takes only what the role has revoked: the
    /// role's grants would open the tables of other writers to strangers.
    private static let copyDefaultRevocations = """
        FOR rule IN
          SELECT privilege_type, CASE defaclobjtype WHEN 'f' THEN 'FUNCTIONS' ELSE 'TYPES' END AS kind
          FROM pg_default_acl, LATERAL (SELECT privilege_type FROM aclexplode(acldefault(defaclobjtype, defaclrole)) WHERE grantee = 0
            EXCEPT SELECT privilege_type FROM aclexplode(defaclacl) WHERE grantee = 0) revoked
          WHERE defaclrole = writer_id AND defaclnamespace = 0 AND defaclobjtype IN ('f', 'T')
        LOOP
          EXECUTE format('ALTER DEFAULT PRIVILEGES FOR ROLE \(Role.owner) REVOKE %s ON %s FROM PUBLIC', rule.privilege_type, rule.kind);
        END LOOP;
        """
}
