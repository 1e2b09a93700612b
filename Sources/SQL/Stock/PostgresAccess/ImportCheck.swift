import SQLText

/// Finds the entries of a dump that a space cannot take, and leaves out those that the user has named.
package struct ImportCheck {
    /// What the old server answers to `query`.
    package struct Findings: Decodable {
        /// By `DumpEntry.object`.
        var reasons: [String: String]
        /// The catalog's functions whose grants are carried over.
        var functions: [String]
    }

    /// For the space: the extensions that it has, or that a dump can create.
    package static let extensionsQuery = """
        SELECT name FROM pg_available_extension_versions WHERE installed OR trusted OR NOT superuser GROUP BY 1
        """

    /// Members of extensions are among the findings, but no dump has them.
    package static func query(extensions: [String]) -> String {
        let catalogs = [
            "event_trigger", "foreign_data_wrapper", "opclass", "opfamily", "am", "ts_parser", "ts_template",
            "language",
        ]
        return """
            DO $$ BEGIN /* This loads the parameters of PL/pgSQL. */ END $$;
            WITH missing AS (SELECT tableoid AS class, oid AS id, extconfig FROM pg_extension
              WHERE extname <> ALL (ARRAY[\(extensions.map(literal).joined(separator: ", "))]::name[])),
            found (class, id, reason) AS (
              SELECT class, id, 'install it first, with `kintsugi space alter NAME --extensions`' FROM missing
              UNION ALL SELECT 0, unnest(extconfig), 'its extension is missing' FROM missing
              UNION ALL SELECT p.tableoid, p.oid, 'its language is not trusted' FROM pg_proc p JOIN pg_language l ON l.oid = prolang
                WHERE NOT lanpltrusted AND p.oid NOT IN (SELECT aggfnoid::oid FROM pg_aggregate)
              UNION ALL SELECT p.tableoid, p.oid, 'only a superuser can set ' || name FROM pg_proc p, unnest(proconfig) item, pg_settings
                WHERE name = split_part(item, '=', 1) AND context <> 'user'
              UNION ALL SELECT *, 'only a superuser can create it' FROM (
                SELECT tableoid AS class, oid AS id FROM pg_proc WHERE proleakproof
                UNION ALL SELECT tableoid, oid FROM pg_cast WHERE castmethod = 'b' OR castsource < 16384 AND casttarget < 16384
                UNION ALL SELECT tableoid, oid FROM pg_foreign_server
                  WHERE srvfdw NOT IN (SELECT oid FROM pg_foreign_data_wrapper WHERE fdwname = 'postgres_fdw')
                \(catalogs.map { "UNION ALL SELECT tableoid, oid FROM pg_\($0)" }.joined(separator: " "))) o)
            SELECT jsonb_build_object(
              'reasons', (SELECT coalesce(jsonb_object_agg(class || '/' || id, reason), '{}') FROM found WHERE id >= 16384),
              'functions', (SELECT jsonb_agg(proname) FROM pg_proc
                WHERE oid IN (\(DumpHeader.monitoringFunctions)) OR proname IN ('lo_creat', 'lo_create', 'lo_from_bytea')))
            """
    }

    /// Those that the user has not named.
    package private(set) var obstacles: [(name: String, reason: String)] = []
    package private(set) var skipped: [String] = []
    package private(set) var omittedTables = 0
    private let findings: Findings
    private let skips: Set<String>
    /// The names of both, by the entries' IDs.
    private var blocked: [Int: String] = [:]
    /// The IDs of the tables and views so far.
    private var relations: Set<Int> = []
    /// Those of all objects so far.
    private var objects: Set<Int> = []

    package init(_ findings: Findings, skipping skips: [String]) {
        self.findings = findings
        self.skips = Set(skips)
    }

    /// Takes the entries in the dump's order, in which each follows those that it needs.
    package mutating func check(_ entry: inout DumpEntry) {
        if ["TABLE", "FOREIGN TABLE", "VIEW", "MATERIALIZED VIEW"].contains(entry.kind) {
            self.relations.insert(entry.id)
        }
        if entry.kind != "ACL" { self.objects.insert(entry.id) }
        let needed = entry.dependencies.compactMap { self.blocked[$0] }.first
        guard let reason = self.reason(against: entry) ?? needed.map({ "it needs \($0)" }) else { return }
        entry.omit()
        if entry.kind == "TABLE" { self.omittedTables += 1 }
        if needed != nil, Self.attributes.contains(entry.kind) { return }
        if let whole = self.blockedRelation(withPart: entry) { return self.blocked[entry.id] = whole }
        let name = entry.title
        self.blocked[entry.id] = name
        if self.skips.contains(name) { self.skipped.append(name) } else { self.obstacles.append((name, reason)) }
    }

    private static let attributes: Set<String> = [
        "ACL", "COMMENT", "TABLE DATA", "MATERIALIZED VIEW DATA", "SEQUENCE SET", "SEQUENCE OWNED BY",
    ]
    private static let parts: Set<String> = [
        "SEQUENCE", "DEFAULT", "CONSTRAINT", "CHECK CONSTRAINT", "FK CONSTRAINT", "INDEX", "INDEX ATTACH",
        "TABLE ATTACH",
        "TRIGGER", "RULE", "POLICY", "ROW SECURITY", "STATISTICS",
    ]

    /// A table's parts go with it. But the user has to name a key or a policy that a remaining table would lose.
    private func blockedRelation(withPart entry: DumpEntry) -> String? {
        guard Self.parts.contains(entry.kind) else { return nil }
        let names = entry.dependencies.filter(self.relations.contains).map { self.blocked[$0] }
        return names.contains(nil) ? nil : names.first ?? nil
    }

    private func reason(against entry: DumpEntry) -> String? {
        guard entry.kind == "ACL" else { return self.findings.reasons[entry.object] }
        if entry.isGrantInCatalog {
            return entry.isGrant(onOneOf: self.findings.functions) ? nil : "only a superuser can grant or revoke that"
        }
        // What the dump does not create is a superuser's, such as an extension's view. For others, `REVOKE` only warns.
        let isOwn = !self.objects.isDisjoint(with: entry.dependencies) || entry.name == Array("SCHEMA public".utf8)
        return entry.revokesInitialRight && !isOwn ? "only a superuser can revoke that" : nil
    }
}
