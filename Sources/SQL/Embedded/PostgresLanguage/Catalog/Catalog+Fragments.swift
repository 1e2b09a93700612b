import SQLText

/// Pieces of SQL from which the catalog's relations are built.
extension Catalog {
    static let schemas = """
        FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13000, 'information_schema') UNION ALL \
        SELECT pg_schema_oid(name), pg_schema(name) FROM main.sqlite_schema WHERE type = 'table' AND name LIKE '%.' AND name <> '\(comments)' \
        UNION SELECT pg_schema_oid(name), pg_schema(name) FROM main.sqlite_schema WHERE \(isTemporary))
        """

    /// What a foreign key does where the row that it refers to changes.
    static func action(_ event: String) -> String {
        let letters = ["CASCADE": "c", "SET NULL": "n", "SET DEFAULT": "d", "RESTRICT": "r"].sorted { $0.key < $1.key }
        let cases = letters.map { "WHEN definition LIKE '%ON \(event) \($0.key)%' THEN '\($0.value)'" }
        return "CASE WHEN kind <> 'f' THEN ' ' \(cases.joined(separator: " ")) ELSE 'a' END"
    }

    static func rule(_ event: String) -> String {
        let cases = ["CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT"].map {
            "WHEN definition LIKE '%ON \(event) \($0)%' THEN '\($0)'"
        }
        return "CASE \(cases.joined(separator: " ")) ELSE 'NO ACTION' END"
    }

    /// What tools ask of a type beside its name.
    static let sizes: String = {
        let (oid, size) = ("pg_type_oid(\(declaration))", "nullif(pg_type_modifier(\(declaration)), -1) - 4")
        return """
            character_maximum_length int4 CASE WHEN \(oid) IN (1042, 1043) THEN \(size) END
            numeric_precision int4 CASE \(oid) WHEN 21 THEN 16 WHEN 23 THEN 32 WHEN 20 THEN 64 WHEN 700 THEN 24 WHEN 701 THEN 53 \
            WHEN 1700 THEN (\(size)) >> 16 END
            numeric_precision_radix int4 CASE WHEN \(oid) IN (20, 21, 23, 700, 701) THEN 2 WHEN \(oid) = 1700 THEN 10 END
            numeric_scale int4 CASE WHEN \(oid) IN (20, 21, 23) THEN 0 WHEN \(oid) = 1700 THEN (\(size)) & 65535 END
            datetime_precision int4 CASE WHEN \(oid) IN (1083, 1114, 1184, 1186, 1266) THEN 6 WHEN \(oid) = 1082 THEN 0 END
            """
    }()

    static let indexText = """
        'CREATE ' || CASE WHEN isunique THEN 'UNIQUE ' ELSE '' END || 'INDEX ' || quote_ident(pg_plain(name)) || ' ON ' || quote_ident(pg_schema(tab)) || '.' || quote_ident(pg_plain(tab)) || ' USING ' \
        || pg_index_method(tab, name) || ' ' || coalesce(substr(sql, nullif(instr(sql, '" ('), 0) + 2), '(' || names || ')')
        """

    /// Defaults of columns, and what stands for them in a table's text.
    static let defaults = [
        "now()": "strftime('%Y-%m-%d %H:%M:%f', 'now')", "CURRENT_DATE": "date('now')",
        "gen_random_uuid()": """
        lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-a' || \
        substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6)))
        """,
    ]

    /// Whether a stored default is more than a constant, a sequence or one of `defaults`. `isComputedDefault` is the same
    /// in SQL.
    static func isComputed(default sql: String) -> Bool {
        sql.containsExactly("(") && !sql.startsExactly(with: "'") && !sql.startsExactly(with: "nextval(")
            && !self.defaults.values.contains(sql)
    }

    private static let isComputedDefault =
        "instr(c.dflt_value, '(') AND c.dflt_value NOT GLOB '''*' AND c.dflt_value NOT GLOB 'nextval(*'"

    /// Of a default that is a quoted constant.
    private static let defaultContent = "replace(substr(c.dflt_value, 2, length(c.dflt_value) - 2), '''''', '''')"
    static let defaultText =
        "CASE c.dflt_value WHEN 'NULL' THEN NULL "
        + defaults.sorted { $0.key < $1.key }.map { "WHEN \(literal($0.value)) THEN \(literal($0.key)) " }.joined()
            + """
            WHEN '1' THEN CASE WHEN c.type LIKE 'bool%' THEN 'true' ELSE '1' END \
            WHEN '0' THEN CASE WHEN c.type LIKE 'bool%' THEN 'false' ELSE '0' END \
            ELSE CASE WHEN \(isComputedDefault) THEN pg_default_source(t.name, c.name, c.dflt_value) \
            WHEN c.type = 'bytea' AND c.dflt_value LIKE 'X_%' \
            THEN '''\\x' || trim(substr(c.dflt_value, 2), '''') || '''::bytea' \
            WHEN c.dflt_value LIKE 'nextval(%' THEN pg_drawn(c.dflt_value) WHEN c.type LIKE 'numeric%' THEN trim(c.dflt_value, '''') \
            WHEN \(isSerial) THEN 'nextval(' || quote(pg_shown_name(t.name || '_' || c.name || '_seq')) || '::regclass)' \
            WHEN c.dflt_value = quote(\(defaultContent)) THEN \
            quote(\(defaultContent) || iif(c.type LIKE 'timestamptz%' AND c.dflt_value GLOB '?[0-9]*', '+00', '')) || '::' || \
            iif(c.type LIKE 'bpchar%', iif(c.type LIKE '%[]', 'bpchar[]', 'bpchar'), format_type(pg_column_type_oid(c.type), NULL)) \
            ELSE c.dflt_value END END
            """

    static let viewText = "' ' || pg_spread(pg_view_query(sql)) || ';'"

    static let isMaterialized = Catalog.isMarked(MaterializedView.mark)
    /// Views, and what makes the rows of materialized ones, with their names.
    static let viewTexts = """
        SELECT CASE WHEN name LIKE '$%..' THEN substr(name, 2, length(name) - 3) ELSE name END AS name, \(viewText) AS text \
        FROM main.sqlite_schema WHERE type = 'view'
        """

    static let isEnumeration = Catalog.isMarked(Enumeration.mark)

    static let isSequence = Catalog.isMarked(NumberSequence.mark)

    /// A condition on a row of `sqlite_schema`: the marker follows the table's name, and is not part of a name or a literal.
    static func isMarked(_ marker: String) -> String {
        "coalesce(instr(sql, 'CREATE TABLE \"' || replace(tbl_name, '\"', '\"\"') || '\" \(marker)') = 1, 0)"
    }

    /// Also those of keys that SQLite numbers.
    static let sequenceNames = """
        SELECT name FROM main.sqlite_schema WHERE \(isSequence) UNION ALL SELECT t.name || '_' || c.name || '_seq' \
        FROM main.sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table' AND c.pk = 1 AND t.sql LIKE '%AUTOINCREMENT%'
        """

    static let sequences = "SELECT name, pg_sequence_row(name) AS n FROM (\(sequenceNames)) LIMIT -1 OFFSET 0"

    static let columns = """
        main.sqlite_schema t, pragma_table_xinfo(t.name) c WHERE t.type IN ('table', 'view') \
        AND t.name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND t.name NOT LIKE '%.' AND t.sql NOT LIKE '%" \(Enumeration.mark) (%' AND c.hidden <> 1
        """

    static let isAlwaysNumbered =
        "iif(instr(t.sql, '\(Schema.Table.alwaysNumbered)'), pg_is_always_numbered(t.sql, c.name), 0)"
    /// More of them than those that guard the types of columns. Parsing every definition would be slow.
    static let mayHaveChecks = """
        (length(definition) - length(replace(upper(definition), 'CHECK', 'HECK'))) \
        <> (length(definition) - length(replace(definition, 'CONSTRAINT "type ', 'CONSTRAINT "type')))
        """
    static let isSerial = "(c.pk > 0 AND \(NumberSequence.isSerial))"
    static let isIdentity = "(c.pk > 0 AND t.sql LIKE '%AUTOINCREMENT%' AND NOT \(isSerial))"
    static let hasDefault = "(coalesce(c.dflt_value, 'NULL') <> 'NULL' OR \(isSerial))"
    static let isTemporary = "pg_schema(name) = '\(QualifiedName.temporarySchema)'"
    private static let keyName = "iif(instr(t.sql, '\(KeyName.mark)'), pg_key_name(t.name, t.sql), t.name || '_pkey')"

    /// Stands for `main.sqlite_schema` in a session that has temporary tables. `sqlite_master` is never replaced.
    static let schemaWithTemporary = """
        (SELECT * FROM main.sqlite_master WHERE tbl_name NOT IN (SELECT name FROM temp.sqlite_master) \
        UNION ALL SELECT * FROM temp.sqlite_master LIMIT -1)
        """

    /// `main.sqlite_schema`, for rows about another table than the one that `CatalogFocus` has narrowed a relation to.
    static let wholeSchema = "main.\"sqlite_schema\""
    private static let indexesOfTarget = indexes.replacingExactly(
        "main.sqlite_schema", with: "(SELECT * FROM \(wholeSchema) WHERE tbl_name = target LIMIT -1)")

    /// The name of the index that a foreign key relies on.
    static let referredIndex = """
        (SELECT i.name FROM (\(indexesOfTarget) LIMIT -1) i WHERE i.tab = target AND i.isunique \
        AND i.keys = replace(targetkeys, ',', ' ') ORDER BY i.origin = 'pk' DESC LIMIT 1)
        """

    /// SQLite's own key is called INTEGER; its constraint's name tells what it was.
    static let declaration = """
        CASE WHEN c.pk > 0 AND c.type = 'INTEGER' AND t.sql LIKE '%CONSTRAINT "int8" PRIMARY KEY%' THEN 'int8' \
        WHEN t.type = 'view' THEN pg_view_type(t.sql, c.cid, c.type) ELSE c.type END
        """

    /// Every index, under the name that PostgreSQL would give it; SQLite's own key has none there. The comment in a
    /// constraint's index tells what it is. In another order of the joins, each index would list those of all tables.
    static let indexes = """
        SELECT t.name AS tab, CASE WHEN i.sql LIKE '%" /* PRIMARY KEY */ ON %' THEN 'pk' WHEN i.sql LIKE '%" /* UNIQUE */ ON %' \
        THEN 'u' ELSE l.origin END AS origin, l."unique" AS isunique, CASE l.origin WHEN 'c' THEN l.name \
        WHEN 'pk' THEN \(keyName) ELSE t.name || '_' || (SELECT group_concat(name, '_') FROM pragma_index_info(l.name)) \
        || '_key' END AS name, (SELECT count(*) FROM pragma_index_info(l.name)) AS count, \
        (SELECT group_concat(max(cid + 1, 0), ' ') FROM pragma_index_info(l.name)) AS keys, \
        (SELECT group_concat(quote_ident(name), ', ') FROM pragma_index_info(l.name)) AS names, \
        (SELECT group_concat("desc" * 3, ' ') FROM pragma_index_xinfo(l.name) WHERE key) AS options, \
        CASE WHEN l.partial OR EXISTS (SELECT 1 FROM pragma_index_xinfo(l.name) WHERE key AND (cid < 0 OR "desc")) \
        OR instr(i.sql, '\(IndexNotes.optionsMark)') \
        THEN pg_index_source(t.name, i.sql) END AS sql, \
        CASE WHEN l."unique" OR i.sql NOT LIKE '%" /* % */ ON %' THEN '' WHEN i.sql LIKE '%/* DEFERRED */%' \
        THEN ' DEFERRABLE INITIALLY DEFERRED' ELSE ' DEFERRABLE' END AS ending \
        FROM main.sqlite_schema i CROSS JOIN main.sqlite_schema t ON t.name = i.tbl_name \
        CROSS JOIN pragma_index_list(t.name) l ON l.name = i.name \
        WHERE i.type = 'index' AND NOT instr(i.name, '\(EqualityIndex.mark)') AND t.type = 'table' AND t.name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND t.name NOT LIKE '%.' \
        UNION ALL SELECT t.name, 'pk', 1, \(keyName), 1, CAST(c.cid + 1 AS TEXT), quote_ident(c.name), '0', NULL, '' FROM main.sqlite_schema t, \
        pragma_table_xinfo(t.name) c WHERE t.type = 'table' AND c.pk > 0 AND c.type = 'INTEGER' \
        AND t.name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND t.name NOT LIKE '%.' AND (SELECT count(*) FROM pragma_table_xinfo(t.name) WHERE pk > 0) = 1
        """

    /// The columns that a foreign key refers to, in its order; where it names none, those of the primary key.
    private static let targets = """
        json_each(CASE json_array_length(c.value, '$.targets') WHEN 0 THEN (SELECT json_group_array(name) FROM \
        pragma_table_xinfo(c.value ->> 'target') WHERE pk > 0) ELSE c.value -> 'targets' END) k \
        CROSS JOIN pragma_table_xinfo(c.value ->> 'target') x WHERE x.name = k.value
        """

    static let constraints = """
        SELECT name, CASE origin WHEN 'pk' THEN 'p' ELSE 'u' END AS kind, tab, NULL AS target, keys, NULL AS targetkeys, \
        CASE origin WHEN 'pk' THEN 'PRIMARY KEY (' ELSE 'UNIQUE (' END || names || ')' || coalesce(ending, '') AS definition FROM (\(indexes)) \
        WHERE origin IN ('pk', 'u') UNION ALL \
        SELECT c.value ->> 'name', c.value ->> 'kind', t.name, c.value ->> 'target', \
        (SELECT group_concat(x.cid + 1, ' ') FROM json_each(c.value, '$.columns') k CROSS JOIN pragma_table_xinfo(t.name) x \
        WHERE x.name = k.value), (SELECT group_concat(x.cid + 1) FROM \(targets)), (c.value ->> 'definition') || \
        CASE c.value ->> 'kind' WHEN 'f' THEN '(' || (SELECT group_concat(quote_ident(x.name), ', ') FROM \(targets)) || ')' || \
        (c.value ->> 'rest') ELSE '' END \
        FROM main.sqlite_schema t, json_each(pg_constraints(t.name, t.sql)) c WHERE t.type = 'table'
        """

    static let roles = """
        oid oid 10
        rolname name pg_user_name()
        rolsuper bool 1
        rolinherit bool 1
        rolcreaterole bool 0
        rolcreatedb bool 0
        rolcanlogin bool 1
        rolreplication bool 0
        rolbypassrls bool 1
        rolconnlimit int4 -1
        rolpassword text NULL
        rolvaliduntil timestamptz NULL
        """

    /// More rows for `types`. A driver that finds such a type may send it in binary, so only those in use are listed.
    static let textualTypes = TextualType.all.map { type in
        """
        UNION ALL SELECT \(type.oid), '\(type.name)', -1, 'S', 0, \(type.arrayOID) WHERE \(type.isUsed) \
        UNION ALL SELECT \(type.arrayOID), '_\(type.name)', -1, 'A', \(type.oid), 0 WHERE \(type.isUsed)
        """
    }.joined(separator: " ")

    static let types = PostgresType.Kind.allCases.flatMap { kind -> [String] in
        let numbers = kind.numbers
        let type = PostgresType(kind)
        let category =
            type.isNumber ? "N" : type.isText ? "S" : type.isMoment || kind == .time ? "D" : kind == .bool ? "B" : "U"
        // By its element a driver knows that a vector has the binary form of an array.
        let element = kind == .int2vector ? PostgresType(.int2).oid : kind == .oidvector ? PostgresType(.oid).oid : 0
        var rows = [
            "(\(numbers.oid), '\(kind.rawValue)', \(numbers.size), '\(category)', \(element), \(numbers.array))"
        ]
        if numbers.array != 0 { rows.append("(\(numbers.array), '_\(kind.rawValue)', -1, 'A', \(numbers.oid), 0)") }
        return rows
    }.joined(separator: ", ")
}
