/// Lets a writer's own name stand for the common owner, as programs that expect to be their user need.
///
/// A writer acts as `Role.owner`, which cannot be a member of the writer's role. So PostgreSQL would refuse
/// `CREATE SCHEMA … AUTHORIZATION web` and `ALTER … OWNER TO web`, and what the writer creates after `SET ROLE web` would
/// be out of its other sessions' reach. Event triggers run those commands as the writer's own role, and then give the
/// objects to the common owner. They have only the session's rights. What is created after `SET ROLE NONE` stays private.
///
/// Programs of earlier releases rely on what `SET ROLE web` does. So it shares only for a writer that has created a schema
/// for its own name, which those releases refused. A writer whose own role has tables is left alone altogether, because
/// its new views, functions and partitions may need them.
enum OwnName {
    /// A part of `ServerSetup.database`.
    static let script = """
        \(Self.marking) \(Self.borrowing) \(Self.sharing)
        IF NOT EXISTS (SELECT FROM pg_event_trigger WHERE evtname = 'kintsugi_share') THEN \(Self.triggers) END IF;
        """

    /// While a command runs whose objects are to be shared, this is `role` and the role that the session had before.
    /// It is `sharing` during the commands that share them, which fire the triggers too.
    private static let formerRole = "kintsugi.former_role"

    /// A query can have thousands of statements. So its text is searched only once, and this setting keeps the answer.
    private static let namesItself = "kintsugi.names_own_role"

    /// Stored with the role of a writer that has created a schema for its own name. So a backup keeps it.
    private static let mark = "kintsugi.shares_own_name"

    private static let isMarked = """
        EXISTS (SELECT FROM pg_db_role_setting
          WHERE setrole = to_regrole(quote_ident(session_user)) AND '\(Self.mark)=on' = ANY (setconfig))
        """

    /// Only a superuser can store a setting that the server does not know.
    private static let marking = """
        CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_mark_own_role() RETURNS void SECURITY DEFINER LANGUAGE plpgsql
          SET search_path = pg_catalog, pg_temp AS $f$ BEGIN
            IF NOT \(Self.isMarked) THEN ALTER ROLE SESSION_USER SET \(Self.mark) = 'on'; END IF;
          END $f$;
        """

    private static let ownTables = """
        SELECT FROM pg_shdepend d JOIN pg_class c ON c.oid = d.objid
          WHERE d.refclassid = 'pg_authid'::regclass AND d.refobjid = to_regrole(quote_ident(session_user)) AND d.deptype = 'o'
            AND d.classid = 'pg_class'::regclass AND c.relowner = d.refobjid AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't'
        """

    /// A trigger is not told what its command names, so this searches for a gift to the session's user: in the query's
    /// text, and in the call stack, which has the statements that functions put together. A new schema marks the
    /// writer for good, so there only `AUTHORIZATION` counts.
    private static let returnWithoutGift = #"""
        IF tg_tag <> ALL ('{\#(Self.borrowingCommands.joined(separator: ","))}'::text[]) THEN RETURN; END IF;
        writer := format($r$\s+("%1$s"|%1$s(?![\w$])|session_user\M)$r$, regexp_replace(session_user, $r$\W$r$, $r$\\\&$r$, 'g'));
        gift := $r$\m(authorization|owner\s+to)$r$ || writer;
        GET DIAGNOSTICS calls = PG_CONTEXT;
        IF split_part(current_setting('\#(Self.namesItself)', true), ' ', 1) IS DISTINCT FROM query THEN
          PERFORM set_config('\#(Self.namesItself)', query || ' ' || (current_query() ~* gift), false);
        END IF;
        IF current_setting('\#(Self.namesItself)') <> query || ' true' AND calls !~* gift THEN RETURN; END IF;
        IF tg_tag = 'CREATE SCHEMA' AND current_query() || calls !~* ($r$\mauthorization$r$ || writer) THEN RETURN; END IF;
        """#

    /// Within a `SECURITY DEFINER` function the role cannot change, and PostgreSQL then judges the command as it is.
    private static let borrowing = #"""
        CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_borrow_own_role() RETURNS event_trigger LANGUAGE plpgsql
          SET search_path = pg_catalog, pg_temp AS $f$
          DECLARE query text := extract(epoch FROM statement_timestamp()); former text := current_user;
            writer text; gift text; calls text;
          BEGIN
            IF session_user = '\#(Role.owner)' OR former NOT IN ('\#(Role.owner)', session_user) THEN RETURN; END IF;
            IF current_setting('role') <> former OR NOT pg_has_role(session_user, '\#(Role.owner)', 'MEMBER') THEN RETURN; END IF;
            IF current_setting('\#(Self.formerRole)', true) <> '' THEN RETURN; END IF;
            IF former = '\#(Role.owner)' THEN \#(Self.returnWithoutGift) ELSIF NOT \#(Self.isMarked) THEN RETURN; END IF;
            IF EXISTS (\#(Self.ownTables)) THEN RETURN; END IF;
            BEGIN
              PERFORM set_config('role', session_user, true);
              PERFORM set_config('\#(Self.formerRole)', 'role ' || former, true);
            EXCEPTION WHEN insufficient_privilege THEN RETURN;
            END;
            IF tg_tag = 'CREATE SCHEMA' THEN PERFORM kintsugi_mark_own_role(); END IF;
          END $f$;
        """#

    /// The kinds of object that `ALTER … OWNER TO` takes, in the order of their changes: the new owner needs the schema
    /// first, and a table takes its sequences along.
    private static let kinds = [
        "schema", "table", "foreign table", "view", "materialized view", "sequence", "type", "function", "procedure",
        "aggregate", "operator", "operator class", "operator family", "collation", "conversion", "statistics object",
        "text search configuration", "text search dictionary", "server", "publication", "large object",
    ]

    /// Any other object would stay with the writer's role, out of reach of the session that has just given it away.
    private static let borrowingCommands: [String] =
        ["CREATE SCHEMA", "ALTER DOMAIN", "ALTER ROUTINE", "ALTER STATISTICS"]
        + Self.kinds.map { "ALTER " + $0.uppercased() }

    /// Temporary objects, and those in a schema in which the common owner may not create, stay the writer's.
    /// A dump that gives the writer the schema of its name comes from a server where `"$user"` found that schema.
    private static let sharing = """
        CREATE OR REPLACE FUNCTION pg_catalog.kintsugi_share() RETURNS event_trigger LANGUAGE plpgsql
          SET search_path = pg_catalog, pg_temp AS $f$
          DECLARE item record; kinds text[] := '{\(Self.kinds.joined(separator: ","))}';
            former text := substring(current_setting('\(Self.formerRole)', true) FROM '^role (.*)');
          BEGIN
            IF former IS NULL OR current_user <> current_setting('role') THEN RETURN; END IF;
            PERFORM set_config('\(Self.formerRole)', 'sharing', true);
            FOR item IN SELECT classid, objid, o.type, o.identity, c.schema_name
              FROM pg_event_trigger_ddl_commands() c, pg_identify_object(classid, objid, 0) o
              WHERE o.type = ANY (kinds) AND NOT in_extension ORDER BY array_position(kinds, o.type)
            LOOP
              CONTINUE WHEN item.schema_name = 'pg_temp';
              CONTINUE WHEN NOT has_schema_privilege('\(Role.owner)', item.schema_name, 'CREATE');
              CONTINUE WHEN NOT EXISTS (SELECT FROM pg_shdepend d JOIN pg_database b ON b.oid = d.dbid
                WHERE b.datname = current_database() AND d.classid = item.classid AND d.objid = item.objid
                  AND d.deptype = 'o' AND pg_get_userbyid(d.refobjid) = session_user);
              IF tg_tag = 'ALTER SCHEMA' AND item.identity = quote_ident(session_user) THEN
                \(RoleTakeover.nameOwnSchema(of: "session_user"))
              END IF;
              EXECUTE format('ALTER %s %s OWNER TO \(Role.owner)', replace(item.type, 'statistics object', 'statistics'), item.identity);
            END LOOP;
            PERFORM set_config('\(Self.formerRole)', '', true);
            IF former <> current_user THEN PERFORM set_config('role', former, true); END IF;
          END $f$;
        """

    private static let triggers = """
        CREATE EVENT TRIGGER kintsugi_borrow_own_role ON ddl_command_start EXECUTE FUNCTION kintsugi_borrow_own_role();
        CREATE EVENT TRIGGER kintsugi_share ON ddl_command_end EXECUTE FUNCTION kintsugi_share();
        ALTER EXTENSION plpgsql ADD EVENT TRIGGER kintsugi_borrow_own_role;
        ALTER EXTENSION plpgsql ADD EVENT TRIGGER kintsugi_share;
        """
}
