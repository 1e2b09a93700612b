/// Keeps users' code from running while `pg_upgrade` loads their schema as the superuser (decision 0091).
///
/// PostgreSQL runs such code when it reads some definitions. It checks a constant array of a domain, and it replaces the call
/// of an immutable function by its result. So an event trigger disables each function and each domain's check as it is created.
enum DormantCode {
    private static let name = "kintsugi_disable_code"
    private static let plpgsql = "(SELECT oid FROM pg_language WHERE lanname = 'plpgsql')"

    /// For the template of the new version's databases.
    static let trigger = """
        CREATE FUNCTION pg_catalog.\(Self.name)() RETURNS event_trigger LANGUAGE plpgsql
          SET search_path = pg_catalog, pg_temp AS $f$ BEGIN
            IF tg_tag ~ 'DOMAIN' THEN \(Self.hideChecks) ELSE \(Self.replaceFunctions) END IF;
          END $f$;
        CREATE EVENT TRIGGER \(Self.name) ON ddl_command_end
          WHEN TAG IN ('CREATE DOMAIN', 'ALTER DOMAIN', 'ALTER FUNCTION', 'ALTER PROCEDURE', 'ALTER ROUTINE')
          EXECUTE FUNCTION \(Self.name)();
        ALTER EVENT TRIGGER \(Self.name) ENABLE ALWAYS;
        """

    static let dropTrigger = "DROP FUNCTION pg_catalog.\(Self.name) CASCADE;"

    /// A domain ignores constraints of another kind. The constants in the dump have been checked by the old server.
    static let hideChecks = "UPDATE pg_constraint SET contype = 't' WHERE contypid >= 16384 AND contype = 'c';"
    static let restoreChecks = "UPDATE pg_constraint SET contype = 'c' WHERE contypid >= 16384 AND contype = 't';"

    /// A dump gives each function to its owner directly after creating it. The new body fails, because no result can be made
    /// up. Only functions in C use `probin`, so that keeps the language and the source.
    private static let replaceFunctions = """
        UPDATE pg_proc p SET probin = prolang || ' ' || prosrc, prolang = \(Self.plpgsql),
            prosrc = format('BEGIN RAISE USING MESSAGE = %L; END',
              format('the upgrade would call %s as the superuser: replace that call by its result', p.oid::regprocedure))
          WHERE p.oid = ANY (ARRAY(SELECT objid FROM pg_event_trigger_ddl_commands() WHERE classid = 'pg_proc'::regclass))
            AND probin IS NULL AND prolang <> (SELECT oid FROM pg_language WHERE lanname = 'internal')
            AND NOT (SELECT rolsuper FROM pg_authid WHERE oid = proowner);
        """

    static let restoreFunctions = """
        UPDATE pg_proc SET prolang = split_part(probin, ' ', 1)::oid, prosrc = substr(probin, strpos(probin, ' ') + 1), probin = NULL
          WHERE prolang = \(Self.plpgsql) AND probin IS NOT NULL;
        """
}
