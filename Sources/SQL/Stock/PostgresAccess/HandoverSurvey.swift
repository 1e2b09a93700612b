/// What a node asks the primary once at a planned handover, for all its sessions. It is for the superuser, in the space's
/// database, with `search_path = pg_catalog`.
package enum HandoverSurvey {
    /// A new primary has them empty, and a closed connection is an application's cue to notice that.
    package static let hasUnloggedData = "SELECT EXISTS (SELECT FROM pg_class WHERE relpersistence = 'u')"

    private static let pieceCharacters = 10_000
    /// In a stored expression: `current_setting` or `set_config`.
    private static let hasCall = "::text ~ ':funcid (2077|2078|3294) '"

    /// The users' definitions that may set or read a custom setting. Each row has a piece of one, and whether that is its last.
    package static let definitions = """
        WITH definitions (source) AS MATERIALIZED (
          SELECT concat_ws('; ', prosrc, CASE WHEN prosqlbody\(Self.hasCall) THEN pg_get_function_sqlbody(oid) END,
              'SET ' || array_to_string(proconfig, '; SET '))
            FROM pg_proc WHERE oid >= 16384 AND proowner <> '\(Role.superuser)'::regrole AND NOT pg_is_other_temp_schema(pronamespace)
          UNION ALL SELECT concat_ws('; ', pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid)) FROM pg_policy
            WHERE polqual\(Self.hasCall) OR polwithcheck\(Self.hasCall)
          UNION ALL SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adbin\(Self.hasCall)
          UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conbin\(Self.hasCall)
          UNION ALL SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgqual\(Self.hasCall)
          UNION ALL SELECT pg_get_ruledef(oid) FROM pg_rewrite WHERE oid >= 16384 AND ev_action\(Self.hasCall))
        SELECT piece.* FROM definitions, LATERAL (
            SELECT substr(source, start, \(Self.pieceCharacters)), start + \(Self.pieceCharacters) > length(source)
            FROM generate_series(1, length(source), \(Self.pieceCharacters)) start OFFSET 0) piece
          WHERE source ~* 'set'
        """
}
