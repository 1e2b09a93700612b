import SQLText

/// What the superuser does before and after `Role.restorer` runs a dump. The dump itself never runs as a superuser, because its
/// constraints and indexes call the writers' functions.
///
/// Both scripts run in the space's database, with `search_path = pg_catalog`, and take the header only as data.
package struct RestoreScript {
    private let header: DumpHeader
    /// The dump is of another server, where the common owner did not exist.
    private let isImport: Bool
    private let allowsRoles: Bool

    package init(_ header: DumpHeader, isImport: Bool, allowsRoles: Bool) {
        self.header = header
        self.isImport = isImport
        self.allowsRoles = allowsRoles
    }

    /// A materialized view is filled with what its owner can see, so the roles get their rights first.
    package var before: String {
        let steps = [
            self.placeExtensions, Self.forgetMemberships, self.createRoles, self.applySettings, Self.suspendPowers,
            self.applyMemberships(isFinal: false), self.createRestorer, Self.allowParameters,
        ]
        return Self.cleanUp + self.block(steps.joined())
    }

    /// Even if the dump has failed.
    package static let cleanUp = """
        DO $$ BEGIN IF to_regrole('\(Role.restorer)') IS NOT NULL THEN
          PERFORM pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '\(Role.restorer)';
          REASSIGN OWNED BY \(Role.restorer) TO \(Role.owner);
          DROP OWNED BY \(Role.restoreGroup);
          DROP OWNED BY \(Role.restorer);
          DROP ROLE \(Role.restorer), \(Role.restoreGroup);
        END IF; END $$;
        """

    /// - Parameter bystanders: the administrators who own nothing in the dump.
    package func after(bystanders: [String]) -> String {
        let steps = [
            Self.disown(bystanders), self.applyAttributes, self.applyMemberships(isFinal: true), self.applyGrants,
            Self.applyFunctionGrants, Self.adoptJobs, Self.applySlots, Self.disownFormerWriters,
        ]
        return Self.cleanUp + self.block(steps.joined())
    }

    private func block(_ statements: String) -> String {
        let body = """
            DECLARE
              header jsonb := \(self.header.value);
              has_options bool := current_setting('server_version_num')::int >= \(RoleState.Server.versionWithOptions)0000;
              database oid := (SELECT oid FROM pg_database WHERE datname = current_database());
              item record;
            BEGIN \(statements) END
            """
        return "DO \(literal(body));"
    }

    // MARK: Before

    private static let roles = """
        jsonb_to_recordset(header -> 'roles')
          AS r (name name, superuser bool, login bool, inherit bool, createrole bool, bypassrls bool, connections int)
        WHERE name !~ '^(pg|kintsugi)_' AND NOT EXISTS (SELECT FROM pg_authid WHERE rolname = name AND rolsuper)
        """
    private static let members = """
        jsonb_to_recordset(header -> 'members') AS m (role name, member name, admin bool, inherit bool, "set" bool)
        """
    private static let isUnsafe =
        "(role ~ '^pg_' AND role NOT IN (\(Role.safePredefined.map(literal).joined(separator: ", "))))"

    /// The space has installed its extensions in their default schemas and versions. Not all can be moved, and they may need each
    /// other, so all are made again. That fails if anything uses them.
    ///
    /// A backup's grants and views fit the versions that it had, so those are taken if they can still be installed.
    private var placeExtensions: String {
        """
        FOR item IN
          SELECT string_agg(quote_ident(extname), ', ') AS names, string_agg(
            CASE WHEN to_regnamespace(quote_ident(wanted)) IS NULL
              THEN format('CREATE SCHEMA IF NOT EXISTS %I AUTHORIZATION \(Role.owner);', wanted) ELSE '' END
            || format('CREATE EXTENSION %I SCHEMA %I VERSION %L', extname, wanted, wanted_version), ';' ORDER BY e.oid) AS creation
          FROM pg_extension e JOIN pg_namespace n ON n.oid = extnamespace,
            coalesce(header -> 'extensions' ->> extname::text, nspname::text) wanted,
            coalesce((SELECT version FROM pg_available_extension_versions WHERE NOT \(self.isImport) AND name = extname
              AND version = header -> 'extension_versions' ->> extname::text), extversion) wanted_version
          WHERE extowner = '\(Role.superuser)'::regrole AND nspname <> 'pg_catalog'
          HAVING bool_or(wanted <> nspname OR wanted_version <> extversion)
        LOOP
          EXECUTE format('DROP EXTENSION %s; %s', item.names, item.creation);
          EXECUTE \(literal(ExtensionGrants.script));
        END LOOP;
        """
    }

    /// PostgreSQL takes an unknown parameter for a superuser's, which that of an extension may turn out to be.
    private static let allowParameters = """
        FOR item IN SELECT * FROM jsonb_to_recordset(header -> 'parameters') AS p (name text)
          WHERE lower(split_part(name, '.', 1)) NOT IN
            (SELECT name FROM pg_available_extensions UNION SELECT lower(split_part(name, '.', 1)) FROM pg_settings)
          AND name ~ '[.]'
        LOOP EXECUTE format('GRANT SET ON PARAMETER %I TO \(Role.restorer)', item.name); END LOOP;
        """

    /// An import that has failed may have left some that the old server has revoked since.
    private static let forgetMemberships = """
        FOR item IN SELECT roleid::regrole AS role, member::regrole, pg_get_userbyid(grantor) AS grantor FROM pg_auth_members
          WHERE pg_get_userbyid(member) IN (SELECT name FROM \(Self.roles)) AND pg_get_userbyid(roleid) !~ '^kintsugi_'
        LOOP EXECUTE format('REVOKE %s FROM %s GRANTED BY %I CASCADE', item.role, item.member, item.grantor); END LOOP;
        """

    /// A former superuser's views and functions still reach all data.
    private var createRoles: String {
        """
        FOR item IN SELECT * FROM \(Self.roles) LOOP
          EXECUTE format('%s ROLE %I INHERIT %sBYPASSRLS',
            CASE WHEN to_regrole(quote_ident(item.name)) IS NULL THEN 'CREATE' ELSE 'ALTER' END, item.name,
            CASE WHEN item.bypassrls OR item.superuser AND \(self.isImport) THEN '' ELSE 'NO' END);
          IF item.superuser AND \(self.isImport) THEN
            EXECUTE format('GRANT pg_read_all_data, pg_write_all_data TO %I', item.name);
          END IF;
        END LOOP;
        """
    }

    /// Before the dump, whose functions may depend on `search_path`. An import brings none that only a superuser could set.
    private var applySettings: String {
        """
        FOR item IN
          SELECT CASE WHEN is_local OR role = 0 AND \(self.isImport) THEN database ELSE 0 END AS scope, role::oid,
            array_agg(setting ORDER BY is_local, place) AS settings
          FROM jsonb_to_recordset(header -> 'settings') AS s (is_local bool, role regrole, settings text[]),
            unnest(settings) WITH ORDINALITY AS u (setting, place)
          WHERE role <> '\(Role.superuser)'::regrole AND NOT (\(self.isImport) AND EXISTS
            (SELECT FROM pg_settings WHERE lower(name) = lower(split_part(setting, '=', 1)) AND context <> 'user'))
          GROUP BY 1, 2
        LOOP
          DELETE FROM pg_db_role_setting WHERE setdatabase = item.scope AND setrole = item.role;
          INSERT INTO pg_db_role_setting VALUES (item.scope, item.role, item.settings);
        END LOOP;
        """
    }

    /// The dump's functions could reach them through the restorer. `RoleState` grants them again when that is gone.
    private static let suspendPowers = """
        FOR item IN SELECT member::regrole AS name FROM pg_auth_members WHERE roleid = to_regrole('\(Role.operators)')
        LOOP EXECUTE format('REVOKE \(Role.operators) FROM %s', item.name); END LOOP;
        """

    /// To give an object away, the restorer must be a member of the new owner, who must be allowed to create it.
    private var createRestorer: String {
        """
        CREATE ROLE \(Role.restoreGroup);
        CREATE ROLE \(Role.restorer) LOGIN BYPASSRLS;
        FOR item IN SELECT name AS rolname FROM \(Self.roles) UNION SELECT '\(Role.owner)'
          UNION SELECT '\(Role.reader)' WHERE NOT \(self.isImport)
        LOOP
          EXECUTE format('GRANT \(Role.restoreGroup) TO %1$I; GRANT %1$I TO \(Role.restorer)', item.rolname);
        END LOOP;
        EXECUTE format('GRANT CREATE ON DATABASE %I TO \(Role.restoreGroup)', current_database());
        FOR item IN SELECT nspname, CASE nspowner WHEN '\(Role.superuser)'::regrole THEN 'USAGE' ELSE 'ALL' END AS privilege
          FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)'
        LOOP
          EXECUTE format('GRANT %s ON SCHEMA %I TO \(Role.restoreGroup)', item.privilege, item.nspname);
        END LOOP;
        FOR item IN SELECT fdwname FROM pg_foreign_data_wrapper WHERE has_foreign_data_wrapper_privilege('\(Role.owner)', oid, 'USAGE')
        LOOP EXECUTE format('GRANT USAGE ON FOREIGN DATA WRAPPER %I TO \(Role.restoreGroup)', item.fdwname); END LOOP;
        ALTER DEFAULT PRIVILEGES FOR ROLE \(Role.restorer) GRANT ALL ON SCHEMAS TO \(Role.restoreGroup);
        FOR item IN SELECT unnest(extconfig)::regclass AS name FROM pg_extension LOOP
          EXECUTE format('GRANT SELECT, INSERT, UPDATE ON %s TO \(Role.restorer)', item.name);
        END LOOP;
        INSERT INTO pg_db_role_setting SELECT setdatabase, '\(Role.restorer)'::regrole, setconfig FROM pg_db_role_setting
          WHERE setrole = '\(Role.owner)'::regrole;
        """
    }

    // MARK: After

    /// A function or a view that the dump's functions have given to an administrator would have its powers from now on.
    private static func disown(_ roles: [String]) -> String {
        """
        FOR item IN SELECT rolname FROM pg_authid
          WHERE rolname = ANY (ARRAY[\(roles.map(literal).joined(separator: ", "))]::name[]) AND NOT rolsuper
        LOOP EXECUTE format('REASSIGN OWNED BY %I TO \(Role.owner)', item.rolname); END LOOP;
        """
    }

    /// A user that has lost the right to write since the dump could go on changing what it owns.
    private static let disownFormerWriters = """
        FOR item IN SELECT rolname FROM jsonb_to_recordset(header -> 'writers') AS w (name name) JOIN pg_authid ON rolname = name
          WHERE rolname IN (SELECT name FROM \(Self.roles)) AND NOT pg_has_role(rolname, '\(Role.owner)', 'MEMBER')
        LOOP EXECUTE format('REASSIGN OWNED BY %I TO \(Role.owner)', item.rolname); END LOOP;
        """

    private var applyAttributes: String {
        """
        FOR item IN SELECT * FROM \(Self.roles) LOOP
          EXECUTE format('ALTER ROLE %I %sINHERIT %sCREATEROLE CONNECTION LIMIT %s', item.name,
            CASE WHEN item.inherit THEN '' ELSE 'NO' END, CASE WHEN item.createrole AND \(self.allowsRoles) THEN '' ELSE 'NO' END,
            item.connections);
        END LOOP;
        """
    }

    /// The common owner manages the roles: all of an import, and else those without a login. It is the grantor wherever it can
    /// be, because only the grantor can revoke. A role that is a writer's here cannot be the owner's, and gives up its objects.
    ///
    /// - Parameter isFinal: during the load all roles inherit. So before version 16, a membership that must not be inherited waits.
    private func applyMemberships(isFinal: Bool) -> String {
        """
        FOR item IN
          SELECT 0 AS step, name AS role, '\(Role.owner)'::name AS member, true AS admin, \(self.isImport) AS inherit,
            \(self.isImport) AS "set" FROM \(Self.roles) AND (\(self.isImport) OR has_options AND NOT login)
          UNION ALL SELECT CASE member WHEN '\(Role.owner)' THEN 1 ELSE 2 END, m.* FROM \(Self.members)
            JOIN pg_authid ON rolname = role WHERE NOT rolsuper AND NOT rolreplication AND NOT \(Self.isUnsafe)
              AND role <> '\(Role.operators)' AND (\(isFinal) OR has_options OR m.inherit)
          ORDER BY step
        LOOP BEGIN
          EXECUTE format('GRANT %I TO %I %s %s', item.role, item.member,
            CASE WHEN has_options THEN format('WITH INHERIT %s, SET %s', item.inherit::text, item."set"::text)
              || CASE WHEN item.admin THEN ', ADMIN TRUE' ELSE '' END WHEN item.admin THEN 'WITH ADMIN OPTION' END,
            (SELECT 'GRANTED BY \(Role.owner)' FROM pg_auth_members WHERE has_options AND item.step = 2 AND admin_option
              AND roleid = to_regrole(quote_ident(item.role)) AND member = '\(Role.owner)'::regrole LIMIT 1));
        EXCEPTION WHEN invalid_grant_operation THEN
          CONTINUE WHEN item.step = 2;
          IF \(isFinal) THEN \(RoleTakeover.block(for: "item.role"))
          ELSE EXECUTE format('REASSIGN OWNED BY %I TO \(Role.owner)', item.role);
          END IF;
        END; END LOOP;
        """
    }

    /// The former owner of an imported database keeps what it had as that. What all its roles could create is not for readers.
    private var applyGrants: String {
        """
        IF header ? 'grants' THEN EXECUTE format('REVOKE ALL ON DATABASE %I FROM PUBLIC', current_database()); END IF;
        FOR item IN SELECT coalesce(name, role) AS role, privilege, grantable
          FROM jsonb_to_recordset(header -> 'grants') AS g (role name, privilege text, grantable bool)
          LEFT JOIN (SELECT name FROM \(Self.roles)) imported ON \(self.isImport) AND role = 'public' AND privilege <> 'CONNECT'
          WHERE privilege IN ('CONNECT', 'CREATE', 'TEMPORARY')
        LOOP
          EXECUTE format('GRANT %s ON DATABASE %I TO %I %s', item.privilege, current_database(), item.role,
            CASE WHEN item.grantable THEN 'WITH GRANT OPTION' END);
        END LOOP;
        IF \(self.isImport) THEN
          EXECUTE format('GRANT CONNECT ON DATABASE %I TO pg_read_all_data', current_database());
          FOR item IN SELECT nspname FROM pg_namespace WHERE nspowner = 'pg_database_owner'::regrole LOOP
            EXECUTE format('GRANT ALL ON SCHEMA %I TO %I', item.nspname, header ->> 'owner');
          END LOOP;
        END IF;
        """
    }

    private static let applyFunctionGrants = """
        FOR item IN SELECT * FROM jsonb_to_recordset(header -> 'function_grants') AS g (name text, role name, grantable bool)
          WHERE to_regprocedure(name) IN (\(DumpHeader.monitoringFunctions))
        LOOP
          EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %I %s', to_regprocedure(item.name), item.role,
            CASE WHEN item.grantable THEN 'WITH GRANT OPTION' END);
        END LOOP;
        """

    /// The space may have another name than the dumped one.
    private static let adoptJobs = """
        IF EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_cron') THEN
          EXECUTE 'UPDATE cron.job SET database = current_database()';
        END IF;
        """

    /// The restored space has none of them, and their consumers must learn that.
    private static let applySlots = """
        IF header ->> 'slots' IS NOT NULL AND to_regrole('\(Role.decoder)') IS NOT NULL THEN
          EXECUTE format('COMMENT ON ROLE \(Role.decoder) IS %L', header ->> 'slots');
        END IF;
        """
}
