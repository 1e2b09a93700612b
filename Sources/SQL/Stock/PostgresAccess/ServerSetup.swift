/// What the primary's node adds to a server, so that users can have roles of their own. Decision 0059 has the reasons.
///
/// The scripts are for the superuser, with `search_path = pg_catalog`, and may be repeated.
package enum ServerSetup {
    /// Raise it with any change to a script here, in `OwnName` or in `ExtensionGrants`, so that existing spaces run it.
    package static let version = 6
    /// Within a copy's directory. With a backend's process ID, it names the file that has the client's address.
    package static let addressPrefix = "run/client-"
    /// They would pass by `StreamCommand`, and by the wait for the quorum.
    static let slotFunctions =
        "^pg_(logical_slot_|replication_slot_advance$|sync_replication_slots$|(create|copy|drop)_.*replication_slot$)"

    /// - Parameter allowsRoles: nil leaves that as it is.
    package static func roles(allowsRoles: Bool?) -> String {
        let creation = allowsRoles.map { $0 ? "ALTER ROLE \(Role.owner) CREATEROLE;" : Self.forbidRoles }
        return """
            DO $$ DECLARE item record; BEGIN
              IF to_regrole('\(Role.decoder)') IS NULL THEN
                CREATE ROLE \(Role.decoder) LOGIN REPLICATION IN ROLE \(Role.owner);
                CREATE ROLE \(Role.viewer) IN ROLE pg_read_all_data;
              END IF;
              IF current_setting('output_plugin_libraries', true) IS NOT NULL THEN
                ALTER ROLE \(Role.decoder) SET output_plugin_libraries = \(StreamCommand.plugins.joined(separator: ", "));
              END IF;
              \(Self.operators)
              \(creation ?? "")
              \(Self.exemptSuperuser)
            END $$
            """
    }

    /// Decision 0070 says why it has no `CREATEROLE`.
    private static let operators = """
        IF to_regrole('\(Role.operators)') IS NULL THEN
          CREATE ROLE \(Role.operators) LOGIN BYPASSRLS IN ROLE \(Role.owner), pg_monitor, pg_signal_backend, pg_read_all_data;
          IF to_regrole('pg_use_reserved_connections') IS NOT NULL THEN
            GRANT pg_use_reserved_connections TO \(Role.operators);
          END IF;
        END IF;
        """

    private static let forbidRoles = """
        FOR item IN SELECT rolname FROM pg_authid WHERE rolcreaterole AND NOT rolsuper LOOP
          EXECUTE format('ALTER ROLE %I NOCREATEROLE', item.rolname);
        END LOOP;
        """

    /// The node's sessions override the other timeouts at their start, but older servers would refuse this name there.
    private static let exemptSuperuser = """
        IF current_setting('transaction_timeout', true) IS NOT NULL THEN
          ALTER ROLE \(Role.superuser) SET transaction_timeout = 0;
        END IF;
        """

    /// In the space's database. What it creates is in `pg_catalog`, or a member of `plpgsql`, so no dump has it.
    package static let database = """
        DO $setup$ DECLARE item record; BEGIN
          \(Self.functions)
          \(Self.rowSecurityWarning)
          \(Self.calledFunctions)
          \(OwnName.script)
          IF NOT EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'kintsugi_warn_of_bypass') THEN
            \(Self.sessionView) \(Self.rowSecurityTrigger)
          END IF;
          IF to_regproc('kintsugi_client') IS NULL THEN \(Self.clientAddresses) END IF;
          FOR item IN SELECT oid::regprocedure AS name FROM pg_proc
            WHERE pronamespace = 'pg_catalog'::regnamespace AND proname ~ '\(Self.slotFunctions)'
          LOOP EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM PUBLIC', item.name); END LOOP;
          REVOKE EXECUTE ON FUNCTION lo_creat(int), lo_create(oid), lo_from_bytea(oid, bytea) FROM PUBLIC;
          GRANT EXECUTE ON FUNCTION lo_creat(int), lo_create(oid), lo_from_bytea(oid, bytea) TO \(Role.owner) WITH GRANT OPTION;
        END $setup$;
        \(ExtensionGrants.script)
        """

    /// Those that clients call, and so their views too.
    static let functions: String = """
        \(Self.ownSessions) \(Self.connectionLimit)
        IF to_regproc('kintsugi_cancel') IS NULL THEN \(Self.signalWrappers) END IF;
        """

    private static let isAdministrator = "pg_has_role(session_user, '\(Role.operators)', 'MEMBER')"

    private static let connectionLimit = """
        CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_limit_connections(role_name name, connections int) RETURNS void
          STRICT SECURITY DEFINER LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $f$ BEGIN
            IF NOT \(Self.isAdministrator) OR role_name ~ '^kintsugi_' THEN
              RAISE insufficient_privilege USING MESSAGE = 'only a cluster administrator can limit connections, and only of users';
            END IF;
            EXECUTE format('ALTER ROLE %I CONNECTION LIMIT %s', role_name, connections);
          END $f$;
        """

    /// A writer acts as the common owner, to whom PostgreSQL neither shows the writer's sessions nor lets it signal them.
    /// For an administrator, the sessions of all clients count as its own.
    private static let ownSessions = """
        EXECUTE format('CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_own_sessions(%s) RETURNS SETOF record STABLE SECURITY DEFINER
            LANGUAGE sql SET search_path = pg_catalog, pg_temp AS %L', pg_get_function_arguments('pg_stat_get_activity'::regproc),
          $f$SELECT * FROM pg_stat_get_activity($1) a
            WHERE current_setting('role') = '\(Role.owner)' AND (pg_get_userbyid(a.usesysid) = session_user
              OR \(Self.isAdministrator) AND a.usesysid IN (SELECT oid FROM pg_authid WHERE NOT rolsuper))$f$);
        """

    private static let sessionView = """
        EXECUTE 'CREATE OR REPLACE VIEW pg_catalog.pg_stat_activity AS ' || replace(pg_get_viewdef('pg_stat_activity'),
          'pg_stat_get_activity(NULL::integer)',
          '(SELECT * FROM pg_stat_get_activity(NULL) WHERE pid NOT IN (SELECT pid FROM kintsugi_own_sessions(NULL))
            UNION ALL SELECT * FROM kintsugi_own_sessions(NULL))');
        """

    private static let signalWrappers = """
        ALTER FUNCTION pg_cancel_backend(int) RENAME TO kintsugi_cancel;
        CREATE FUNCTION pg_catalog.kintsugi_cancel_own(int) RETURNS bool SECURITY DEFINER
          RETURN (SELECT kintsugi_cancel($1) FROM kintsugi_own_sessions($1) s WHERE s.pid = $1);
        CREATE FUNCTION pg_catalog.pg_cancel_backend(int) RETURNS bool STRICT
          RETURN coalesce(kintsugi_cancel_own($1), kintsugi_cancel($1));

        ALTER FUNCTION pg_terminate_backend(int, bigint) RENAME TO kintsugi_terminate;
        CREATE FUNCTION pg_catalog.kintsugi_terminate_own(int, bigint) RETURNS bool SECURITY DEFINER
          RETURN (SELECT kintsugi_terminate($1, $2) FROM kintsugi_own_sessions($1) s WHERE s.pid = $1);
        CREATE FUNCTION pg_catalog.pg_terminate_backend(pid int, timeout bigint DEFAULT 0) RETURNS bool STRICT
          RETURN coalesce(kintsugi_terminate_own($1, $2), kintsugi_terminate($1, $2));
        """

    private static let clientAddresses = """
        CREATE FUNCTION pg_catalog.kintsugi_client(pid int, OUT host inet, OUT port int) STRICT SECURITY DEFINER
          LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $f$ BEGIN
            IF NOT \(Self.isAdministrator) THEN RETURN; END IF;
            SELECT split_part(line, ' ', 1)::inet, split_part(line, ' ', 2)::int INTO host, port
              FROM pg_read_file('../\(Self.addressPrefix)' || pid, 0, 100, true) line;
          EXCEPTION WHEN data_exception THEN RETURN;
          END $f$;
        EXECUTE 'CREATE OR REPLACE VIEW pg_catalog.pg_stat_activity AS ' || replace(replace(pg_get_viewdef('pg_stat_activity'),
          ' s.client_addr,', ' (kintsugi_client(s.pid)).host AS client_addr,'),
          ' s.client_port,', ' coalesce((kintsugi_client(s.pid)).port, s.client_port) AS client_port,');
        """

    /// For `SessionInquiry`: the names of those functions in PL/pgSQL that this session may have called. Each keeps a memory
    /// context with its name from its first call on. A server that does not list this function's own gives all the names.
    private static let calledFunctions = """
        CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_called_among(functions oid[]) RETURNS SETOF text SECURITY DEFINER
          LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $f$ DECLARE signatures text; BEGIN
            SELECT string_agg('.' || replace(ident, '"', ''), '') INTO signatures
              FROM pg_get_backend_memory_contexts() WHERE name = 'PL/pgSQL function';
            RETURN QUERY SELECT proname::text FROM pg_proc WHERE oid = ANY (functions)
              AND (strpos(signatures, '.' || replace(proname, '"', '') || '(') > 0
                OR coalesce(strpos(signatures, '.kintsugi_called_among('), 0) = 0);
          END $f$;
        """

    /// A query can have thousands of statements. So its text is searched only once, and a setting keeps the answer.
    private static let rowSecurityWarning = """
        CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_warn_of_bypass() RETURNS event_trigger LANGUAGE plpgsql
          SET search_path = pg_catalog, pg_temp AS $f$ DECLARE name text; query text := extract(epoch FROM statement_timestamp());
          BEGIN
            FOR name IN SELECT DISTINCT object_identity FROM pg_event_trigger_ddl_commands()
              WHERE classid = 'pg_class'::regclass AND (SELECT relrowsecurity FROM pg_class WHERE oid = objid)
            LOOP
              IF split_part(current_setting('kintsugi.enables_row_security', true), ' ', 1) IS DISTINCT FROM query THEN
                PERFORM set_config('kintsugi.enables_row_security',
                  query || ' ' || (current_query() ~* 'enable[[:space:]]+row[[:space:]]+level'), false);
              END IF;
              EXIT WHEN current_setting('kintsugi.enables_row_security') = query || ' false';
              RAISE WARNING 'users with the right "write" bypass the row security of %: give the application the right "connect"',
                name USING HINT = 'Run `kintsugi user grant USER --space SPACE --can connect`, and GRANT it what it needs.';
            END LOOP;
          END $f$;
        """

    private static let rowSecurityTrigger = """
        CREATE EVENT TRIGGER kintsugi_warn_of_bypass ON ddl_command_end WHEN TAG IN ('ALTER TABLE')
          EXECUTE FUNCTION kintsugi_warn_of_bypass();
        ALTER EXTENSION plpgsql ADD EVENT TRIGGER kintsugi_warn_of_bypass;
        """
}
