/// What a node asks the primary once at a planned handover, for all its sessions. It is for the superuser, in the space's
/// database, with `search_path = pg_catalog`.
package enum HandoverSurvey {
    /// Why no session can move, or no row.
    ///
    /// A new primary has unlogged tables empty, and a closed connection is an application's cue to notice that. The nodes
    /// cannot tell which statements a function in a language such as Perl runs.
    package static let obstacle = """
        SELECT 'the space has unlogged tables' FROM pg_class WHERE relpersistence = 'u'
        UNION ALL SELECT format('the function %s in %s may run any SQL', proname, lanname)
          FROM pg_proc p JOIN pg_language l ON l.oid = prolang
          WHERE p.oid >= 16384 AND \(Self.isOfUser) AND lanispl AND lanname <> 'plpgsql' AND prosrc ~ 'spi_|execute|prepare'
        LIMIT 1
        """

    /// A row if a role, the database or a function may turn `synchronous_commit` off.
    package static let earlyCommits = """
        SELECT 1 FROM pg_db_role_setting, unnest(setconfig) item WHERE item ~* '^synchronous_commit=(of|f|n|0)'
        UNION ALL SELECT 1 FROM pg_proc
          WHERE oid >= 16384 AND \(Self.isOfUser) AND concat(prosrc, proconfig) ~* 'synchronous_commit'
        LIMIT 1
        """

    private static let pieceCharacters = 10_000
    private static let isOfUser =
        "proowner <> '\(Role.superuser)'::regrole AND NOT pg_is_other_temp_schema(pronamespace)"
    /// In a stored expression: `current_setting`, `set_config`, or a function that runs a query, such as `query_to_xml`.
    private static let hasCall = "::text ~ ':funcid (2077|2078|3294|2924|2930|3689|3690) '"

    /// The users' definitions that may set or read a custom setting. Each row has what is defined, its OID if that is a
    /// function in PL/pgSQL, a piece of the definition, and whether that is its last.
    package static let definitions = """
        WITH definitions (class, id, source) AS MATERIALIZED (
          SELECT tableoid, oid, concat_ws('; ', prosrc, CASE WHEN prosqlbody\(Self.hasCall) THEN pg_get_function_sqlbody(oid) END,
              'SET ' || array_to_string(proconfig, '; SET '))
            FROM pg_proc WHERE oid >= 16384 AND \(Self.isOfUser)
          UNION ALL SELECT tableoid, oid, concat_ws('; ', pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))
            FROM pg_policy WHERE polqual\(Self.hasCall) OR polwithcheck\(Self.hasCall)
          UNION ALL SELECT tableoid, oid, pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adbin\(Self.hasCall)
          UNION ALL SELECT tableoid, oid, pg_get_constraintdef(oid) FROM pg_constraint WHERE conbin\(Self.hasCall)
            AND NOT EXISTS (SELECT FROM pg_class WHERE oid = conrelid AND relowner = '\(Role.superuser)'::regrole)
          UNION ALL SELECT tableoid, oid, pg_get_triggerdef(oid) FROM pg_trigger WHERE tgqual\(Self.hasCall)
          UNION ALL SELECT tableoid, oid, pg_get_ruledef(oid) FROM pg_rewrite WHERE oid >= 16384 AND ev_action\(Self.hasCall))
        SELECT pg_describe_object(class, id, 0),
            (SELECT id FROM pg_proc p JOIN pg_language l ON l.oid = prolang
              WHERE (p.tableoid, p.oid) = (class, id) AND lanname = 'plpgsql'),
            piece.*
          FROM definitions, LATERAL (
            SELECT substr(source, start, \(Self.pieceCharacters)), start + \(Self.pieceCharacters) > length(source)
            FROM generate_series(1, length(source), \(Self.pieceCharacters)) start OFFSET 0) piece
          WHERE source ~* 'set|execute|query_to_xml|ts_stat'
        """
}
