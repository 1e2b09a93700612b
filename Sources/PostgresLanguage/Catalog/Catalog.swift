import SQLText

/// PostgreSQL's catalog over SQLite's schema. A relation of it that a statement names stands there as a subquery: nothing
/// has to be made in a database, or on a connection, for those who never ask.
enum Catalog {
    struct Relation {
        var columns: [OutputColumn]
        /// A query in SQLite's SQL.
        var sql: String

        /// - Parameters:
        ///   - columns: one a line: name, type, expression; columns with a name that ends in `_` are for functions of ours.
        ///   - from: what comes after the select list.
        init(_ columns: String, _ from: String = "") {
            let parts = columns.split(separator: "\n").map { $0.split(separator: " ", maxSplits: 2).map(String.init) }
            self.columns = parts.map { OutputColumn(name: $0[0], type: PostgresType(declaration: $0[1])) }
            self.sql = "SELECT \(parts.map { "\($0[2]) AS \(quoted($0[0]))" }.joined(separator: ", ")) \(from)"
        }
    }

    /// Of the catalog's own relations: clients have them built in.
    static let oids = [
        "pg_am": 2601, "pg_amop": 2602, "pg_amproc": 2603, "pg_attrdef": 2604, "pg_attribute": 1249, "pg_authid": 1260,
        "pg_cast": 2605, "pg_class": 1259, "pg_collation": 3456, "pg_constraint": 2606, "pg_conversion": 2607,
        "pg_database": 1262, "pg_default_acl": 826, "pg_event_trigger": 3466, "pg_extension": 3079,
        "pg_foreign_data_wrapper": 2328, "pg_foreign_server": 1417, "pg_foreign_table": 3118, "pg_index": 2610,
        "pg_language": 2612, "pg_largeobject_metadata": 2995, "pg_namespace": 2615, "pg_opclass": 2616,
        "pg_operator": 2617, "pg_opfamily": 2753, "pg_policy": 3256, "pg_proc": 1255, "pg_publication": 6104,
        "pg_rewrite": 2618, "pg_statistic_ext": 3381, "pg_subscription": 6100, "pg_tablespace": 1213,
        "pg_transform": 3576, "pg_trigger": 2620, "pg_ts_config": 3602, "pg_ts_dict": 3600, "pg_ts_parser": 3601,
        "pg_ts_template": 3764, "pg_type": 1247,
    ]

    static let relations: [String: Relation] = [
        "pg_namespace": Relation(
            "oid oid column1\nnspname name column2\nnspowner oid 10\nnspacl text NULL",
            schemas),
        "pg_class": Relation(
            """
            oid oid pg_name_oid(name)
            relname name pg_plain(name)
            relnamespace oid pg_schema_oid(name)
            reltype oid 0
            reloftype oid 0
            relowner oid 10
            relam oid CASE kind WHEN 'i' THEN 403 WHEN 'r' THEN 2 ELSE 0 END
            relfilenode oid 0
            reltablespace oid 0
            relpages int4 1
            reltuples float4 -1
            reltoastrelid oid 0
            relhasindex bool kind = 'r' AND (EXISTS (SELECT 1 FROM pragma_index_list(q.name)) OR definition LIKE '%PRIMARY KEY%')
            relisshared bool 0
            relpersistence char iif(\(isTemporary), 't', 'p')
            relkind char kind
            relnatts int2 (SELECT count(*) FROM pragma_table_xinfo(name))
            relchecks int2 iif(\(mayHaveChecks), (SELECT count(*) FROM json_each(pg_constraints(name, definition)) WHERE value ->> 'kind' = 'c'), 0)
            relhasrules bool 0
            relhastriggers bool kind = 'r'
            relhassubclass bool 0
            relrowsecurity bool 0
            relforcerowsecurity bool 0
            relispopulated bool 1
            relreplident char 'd'
            relispartition bool 0
            relacl text NULL
            reloptions text NULL
            relpartbound text NULL
            relallvisible int4 0
            relrewrite oid 0
            relfrozenxid xid 0
            relminmxid xid 0
            name_ text name
            """,
            """
            FROM (SELECT name, CASE WHEN type = 'view' THEN 'v' WHEN \(isMaterialized) THEN 'm' ELSE 'r' END AS kind, sql AS definition FROM main.sqlite_schema \
            WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND name NOT LIKE '%.' \
            AND NOT \(isSequence) AND NOT \(isEnumeration) UNION ALL SELECT name, 'i', '' FROM (\(indexes)) UNION ALL SELECT name, 'S', '' FROM \
            (\(sequenceNames))) q
            """),
        "pg_attribute": Relation(
            """
            attrelid oid pg_name_oid(t.name)
            attname name c.name
            atttypid oid pg_type_oid(\(declaration))
            attstattarget int4 -1
            attlen int2 -1
            attnum int2 c.cid + 1
            attndims int4 \(declaration) LIKE '%[]'
            atttypmod int4 pg_type_modifier(\(declaration))
            attnotnull bool c."notnull" <> 0 OR c.pk > 0
            atthasdef bool \(hasDefault) OR c.hidden > 1
            atthasmissing bool 0
            attidentity char CASE WHEN \(isAlwaysNumbered) THEN 'a' WHEN \(isIdentity) THEN 'd' ELSE '' END
            attgenerated char CASE WHEN c.hidden > 1 THEN 's' ELSE '' END
            attisdropped bool 0
            attislocal bool 1
            attinhcount int4 0
            attcollation oid 0
            attstorage char 'x'
            attcompression char ''
            attoptions text NULL
            attfdwoptions text NULL
            attalign char 'i'
            attbyval bool 0
            attmissingval text NULL
            attacl text NULL
            """, "FROM \(columns)"),
        "pg_attrdef": Relation(
            """
            oid oid pg_name_oid(t.name || '.' || c.name)
            adrelid oid pg_name_oid(t.name)
            adnum int2 c.cid + 1
            adbin text \(defaultText)
            """, "FROM \(columns) AND \(hasDefault)"),
        "pg_index": Relation(
            """
            indexrelid oid pg_name_oid(name)
            indrelid oid pg_name_oid(tab)
            indnatts int2 count
            indnkeyatts int2 count
            indisunique bool isunique OR origin IN ('pk', 'u')
            indisprimary bool origin = 'pk'
            indisexclusion bool 0
            indimmediate bool isunique OR origin = 'c'
            indisclustered bool 0
            indisvalid bool 1
            indisready bool 1
            indislive bool 1
            indisreplident bool 0
            indkey int2vector keys
            indoption int2vector options
            indnullsnotdistinct bool 0
            indclass oidvector ''
            indpred text nullif(substr(sql, 7 + nullif(instr(sql, ' WHERE '), 0)), '')
            indexprs text CASE WHEN ' ' || keys || ' ' LIKE '% 0 %' THEN sql END
            definition_ text \(indexText)
            """, "FROM (\(indexes))"),
        "pg_constraint": Relation(
            """
            oid oid pg_name_oid('constraint ' || name)
            conname name pg_plain(name)
            connamespace oid pg_schema_oid(tab)
            contype char kind
            condeferrable bool definition LIKE '% DEFERRABLE%' AND definition NOT LIKE '%NOT DEFERRABLE%'
            condeferred bool definition LIKE '%INITIALLY DEFERRED%'
            convalidated bool 1
            conrelid oid pg_name_oid(tab)
            contypid oid 0
            conindid oid CASE WHEN kind IN ('p', 'u') THEN pg_name_oid(name) WHEN kind = 'f' THEN pg_name_oid(\(referredIndex)) ELSE 0 END
            conparentid oid 0
            conislocal bool 1
            coninhcount int4 0
            connoinherit bool 0
            confrelid oid CASE WHEN target IS NULL THEN 0 ELSE pg_name_oid(target) END
            confupdtype char \(action("UPDATE"))
            confdeltype char \(action("DELETE"))
            confmatchtype char CASE kind WHEN 'f' THEN 's' ELSE ' ' END
            conkey int2[] '{' || replace(keys, ' ', ',') || '}'
            confkey int2[] '{' || targetkeys || '}'
            definition_ text definition
            """, "FROM (\(constraints))"),
        "pg_type": Relation(
            """
            oid oid column1
            typname name pg_plain(column2)
            typnamespace oid CASE column4 WHEN 'E' THEN pg_schema_oid(column2) ELSE 11 END
            typowner oid 10
            typlen int2 column3
            typbyval bool column3 > 0
            typtype char CASE column4 WHEN 'E' THEN 'e' ELSE 'b' END
            typcategory char column4
            typispreferred bool 0
            typisdefined bool 1
            typdelim char ','
            typrelid oid 0
            typelem oid column5
            typarray oid column6
            typinput regproc CASE column4 WHEN 'A' THEN 'array_in' WHEN 'E' THEN 'enum_in' ELSE column2 || 'in' END
            typoutput regproc column2 || 'out'
            typreceive regproc column2 || 'recv'
            typsend regproc column2 || 'send'
            typnotnull bool 0
            typbasetype oid 0
            typtypmod int4 -1
            typcollation oid 0
            typdefault text NULL
            typacl text NULL
            typalign char 'i'
            typstorage char 'x'
            typndims int4 0
            typmodin regproc '-'
            typmodout regproc '-'
            typanalyze regproc '-'
            typsubscript regproc '-'
            typdefaultbin text NULL
            """,
            """
            FROM (VALUES \(types) UNION ALL SELECT pg_name_oid('type ' || name), name, 4, 'E', 0, 0 FROM main.sqlite_schema \
            WHERE \(isEnumeration))
            """),
        "pg_enum": Relation(
            """
            oid oid pg_name_oid('label ' || name || '.' || value)
            enumtypid oid pg_name_oid('type ' || name)
            enumsortorder float4 key + 1
            enumlabel name value
            """, "FROM (SELECT name, sql FROM main.sqlite_schema WHERE \(isEnumeration)) t, json_each(pg_labels(t.sql))"
        ),
        "pg_database": Relation(
            """
            oid oid pg_name_oid(value)
            datname name value
            datdba oid 10
            encoding int4 6
            datlocprovider char 'c'
            datistemplate bool 0
            datallowconn bool 1
            datconnlimit int4 -1
            dattablespace oid 1663
            datcollate text 'C'
            datctype text 'C'
            daticulocale text NULL
            datcollversion text NULL
            datfrozenxid xid 0
            datminmxid xid 0
            datacl text NULL
            """, "FROM json_each(pg_database_names())"),
        // Of this node's clients.
        "pg_stat_activity": Relation(
            """
            datid oid pg_name_oid(value ->> 1)
            datname name value ->> 1
            pid int4 value ->> 0
            usesysid oid 10
            usename name value ->> 2
            application_name text value ->> 3
            client_addr text NULL
            client_hostname text NULL
            client_port int4 NULL
            backend_start timestamptz nullif(value ->> 4, '')
            xact_start timestamptz NULL
            query_start timestamptz nullif(value ->> 5, '')
            state_change timestamptz nullif(value ->> 6, '')
            wait_event_type text NULL
            wait_event text NULL
            state text value ->> 7
            query text value ->> 8
            backend_type text 'client backend'
            """, "FROM json_each(pg_sessions())"),
        "pg_roles": Relation(roles), "pg_authid": Relation(roles),
        "pg_user": Relation("usename name pg_user_name()\nusesuper bool 1"),
        "pg_am": Relation(
            "oid oid column1\namname name column2\namtype char column3\namhandler regproc column2 || 'handler'",
            "FROM (VALUES (2, 'heap', 't'), (403, 'btree', 'i'))"),
        "pg_tables": Relation(
            "schemaname name pg_schema(name)\ntablename name pg_plain(name)\ntableowner name pg_user_name()",
            "FROM main.sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND name NOT LIKE '%.' AND NOT \(isSequence) AND NOT \(isEnumeration) AND NOT \(isMaterialized)"
        ),
        // Whose number a sequence is, and what a view is made of: dumps are put in order by it.
        "pg_depend": Relation(
            """
            classid oid class
            objid oid object
            objsubid int4 0
            refclassid oid 1259
            refobjid oid target
            refobjsubid int4 place
            deptype char kind
            """,
            """
            FROM (SELECT 1259 AS class, pg_name_oid(s.name) AS object, pg_name_oid(s.n ->> 6) AS target, \
            c.cid + 1 AS place, s.n ->> 8 AS kind FROM (\(sequences)) s, pragma_table_xinfo(s.n ->> 6) c WHERE c.name = s.n ->> 7 \
            UNION ALL SELECT 2604, pg_name_oid(d.owner), pg_name_oid(s.name), 0, 'n' FROM (SELECT t.name || '.' || c.name AS owner, c.dflt_value AS value \
            FROM \(columns) AND c.dflt_value LIKE 'nextval(%' LIMIT -1) d, (\(sequenceNames) LIMIT -1) s WHERE instr(d.value, s.name) \
            UNION ALL SELECT 2604, pg_name_oid(t.name || '.' || c.name), pg_name_oid(t.name || '_' || c.name || '_seq'), 0, 'n' \
            FROM \(columns) AND \(isSerial) \
            UNION ALL SELECT 2618, pg_name_oid('rule ' || name), pg_name_oid(name), 0, 'i' \
            FROM main.sqlite_schema WHERE type = 'view' \
            UNION ALL SELECT 2618, pg_name_oid('rule ' || v.name), pg_name_oid(t.name), 0, 'n' \
            FROM main.sqlite_schema v, main.sqlite_schema t WHERE v.type = 'view' AND t.type IN ('table', 'view') \
            AND t.name <> v.name AND instr(v.sql, '"' || t.name || '"'))
            """),
        "pg_rewrite": Relation(
            """
            oid oid pg_name_oid('rule ' || name)
            rulename name '_RETURN'
            ev_class oid pg_name_oid(name)
            ev_type char '1'
            ev_enabled char 'O'
            is_instead bool 1
            ev_qual text NULL
            ev_action text NULL
            """, "FROM main.sqlite_schema WHERE type = 'view' AND name NOT LIKE '%.'"),
        "pg_views": Relation(
            "schemaname name pg_schema(name)\nviewname name pg_plain(name)\nviewowner name pg_user_name()\ndefinition text \(viewText)",
            "FROM main.sqlite_schema WHERE type = 'view' AND name NOT LIKE '%.'"),
        "pg_matviews": Relation(
            """
            schemaname name pg_schema(name)
            matviewname name pg_plain(name)
            matviewowner name pg_user_name()
            tablespace name NULL
            hasindexes bool 0
            ispopulated bool 1
            definition text text
            """, "FROM (\(viewTexts)) WHERE name IN (SELECT name FROM main.sqlite_schema WHERE \(isMaterialized))"),
        "pg_indexes": Relation(
            """
            schemaname name pg_schema(tab)
            tablename name pg_plain(tab)
            indexname name pg_plain(name)
            tablespace name NULL
            indexdef text definition_
            """, "FROM (SELECT *, \(indexText) AS definition_ FROM (\(indexes)))"),
        "pg_sequences": Relation(
            """
            schemaname name pg_schema(name)
            sequencename name pg_plain(name)
            sequenceowner name pg_user_name()
            data_type text 'bigint'
            start_value int8 n ->> 0
            min_value int8 n ->> 1
            max_value int8 n ->> 2
            increment_by int8 n ->> 3
            cycle bool n ->> 4
            cache_size int8 1
            last_value int8 n ->> 5
            """, "FROM (\(sequences))"),
        "pg_sequence": Relation(
            """
            seqrelid oid pg_name_oid(name)
            seqtypid oid 20
            seqstart int8 n ->> 0
            seqincrement int8 n ->> 3
            seqmax int8 n ->> 2
            seqmin int8 n ->> 1
            seqcache int8 1
            seqcycle bool n ->> 4
            """, "FROM (\(sequences))"),
        "information_schema.sequences": Relation(
            """
            sequence_catalog name pg_database_name()
            sequence_schema name pg_schema(name)
            sequence_name name pg_plain(name)
            data_type text 'bigint'
            start_value text n ->> 0
            minimum_value text n ->> 1
            maximum_value text n ->> 2
            increment text n ->> 3
            cycle_option text CASE n ->> 4 WHEN 1 THEN 'YES' ELSE 'NO' END
            """, "FROM (\(sequences))"),
        "pg_settings": Relation("name text column1\nsetting text column2", "FROM (VALUES ('max_index_keys', '32'))"),
        "pg_collation": Relation(
            """
            oid oid 100
            collname name 'default'
            collnamespace oid 11
            collprovider char 'd'
            collisdeterministic bool 1
            collencoding int4 -1
            collcollate text NULL
            collctype text NULL
            colliculocale text NULL
            collowner oid 10
            """),
        "pg_tablespace": Relation(
            "oid oid 1663\nspcname name 'pg_default'\nspcowner oid 10\nspcacl text NULL\nspcoptions text NULL"),
        "information_schema.tables": Relation(
            """
            table_catalog name pg_database_name()
            table_schema name pg_schema(name)
            table_name name pg_plain(name)
            table_type text CASE WHEN \(isTemporary) THEN 'LOCAL TEMPORARY' WHEN type = 'table' THEN 'BASE TABLE' ELSE 'VIEW' END
            """,
            "FROM main.sqlite_schema WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND name NOT LIKE '%.' AND NOT \(isSequence) AND NOT \(isEnumeration) AND NOT \(isMaterialized)"
        ),
        "information_schema.columns": Relation(
            """
            table_catalog name pg_database_name()
            table_schema name pg_schema(t.name)
            table_name name pg_plain(t.name)
            column_name name c.name
            ordinal_position int4 c.cid + 1
            column_default text \(defaultText)
            is_nullable text CASE WHEN c."notnull" <> 0 OR c.pk > 0 THEN 'NO' ELSE 'YES' END
            data_type text CASE WHEN \(declaration) LIKE 'enum %' THEN 'USER-DEFINED' WHEN \(declaration) LIKE '%[]' THEN 'ARRAY' \
            ELSE format_type(pg_type_oid(\(declaration)), NULL) END
            udt_catalog name pg_database_name()
            udt_schema name 'pg_catalog'
            udt_name name pg_udt_name(\(declaration))
            \(sizes)
            is_identity text CASE WHEN \(isIdentity) OR \(isAlwaysNumbered) THEN 'YES' ELSE 'NO' END
            is_generated text CASE WHEN c.hidden > 1 THEN 'ALWAYS' ELSE 'NEVER' END
            generation_expression text NULL
            identity_generation text CASE WHEN \(isAlwaysNumbered) THEN 'ALWAYS' WHEN \(isIdentity) \
            THEN 'BY DEFAULT' END
            collation_name name NULL
            domain_name name NULL
            is_updatable text CASE t.type WHEN 'table' THEN 'YES' ELSE 'NO' END
            """, "FROM \(columns)"),
        "information_schema.referential_constraints": Relation(
            """
            constraint_catalog name pg_database_name()
            constraint_schema name pg_schema(tab)
            constraint_name name pg_plain(name)
            unique_constraint_catalog name pg_database_name()
            unique_constraint_schema name pg_schema(target)
            unique_constraint_name name pg_plain(\(referredIndex))
            match_option text 'NONE'
            update_rule text \(rule("UPDATE"))
            delete_rule text \(rule("DELETE"))
            """, "FROM (\(constraints)) WHERE kind = 'f'"),
        "information_schema.constraint_column_usage": Relation(
            """
            table_catalog name pg_database_name()
            table_schema name pg_schema(coalesce(target, tab))
            table_name name pg_plain(coalesce(target, tab))
            column_name name c.name
            constraint_catalog name pg_database_name()
            constraint_schema name pg_schema(tab)
            constraint_name name pg_plain(q.name)
            """,
            """
            FROM (\(constraints)) q, json_each('[' || coalesce(targetkeys, replace(keys, ' ', ',')) || ']') k, \
            pragma_table_xinfo(coalesce(target, tab)) c WHERE c.cid = k.value - 1
            """),
        "information_schema.schemata": Relation(
            "catalog_name name pg_database_name()\nschema_name name column2", schemas),
        "information_schema.table_constraints": Relation(
            """
            constraint_catalog name pg_database_name()
            constraint_schema name pg_schema(tab)
            constraint_name name pg_plain(name)
            table_catalog name pg_database_name()
            table_schema name pg_schema(tab)
            table_name name pg_plain(tab)
            constraint_type text CASE kind WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE' WHEN 'f' THEN 'FOREIGN KEY' \
            ELSE 'CHECK' END
            is_deferrable text 'NO'
            initially_deferred text 'NO'
            """, "FROM (\(constraints))"),
        "information_schema.key_column_usage": Relation(
            """
            constraint_catalog name pg_database_name()
            constraint_schema name pg_schema(tab)
            constraint_name name pg_plain(q.name)
            table_catalog name pg_database_name()
            table_schema name pg_schema(tab)
            table_name name pg_plain(tab)
            column_name name c.name
            ordinal_position int4 k.key + 1
            position_in_unique_constraint int4 CASE kind WHEN 'f' THEN k.key + 1 END
            """,
            """
            FROM (\(constraints)) q, json_each('[' || replace(keys, ' ', ',') || ']') k, pragma_table_xinfo(tab) c \
            WHERE kind <> 'c' AND c.cid = k.value - 1
            """),
    ].merging(empty) { first, _ in first }

    private static let schemas = """
        FROM (VALUES (11, 'pg_catalog'), (2200, 'public'), (13000, 'information_schema') UNION ALL \
        SELECT pg_schema_oid(name), pg_schema(name) FROM main.sqlite_schema WHERE type = 'table' AND name LIKE '%.' AND name <> '\(comments)' \
        UNION SELECT pg_schema_oid(name), pg_schema(name) FROM main.sqlite_schema WHERE \(isTemporary))
        """

    /// What a foreign key does where the row that it refers to changes.
    private static func action(_ event: String) -> String {
        let letters = ["CASCADE": "c", "SET NULL": "n", "SET DEFAULT": "d", "RESTRICT": "r"].sorted { $0.key < $1.key }
        let cases = letters.map { "WHEN definition LIKE '%ON \(event) \($0.key)%' THEN '\($0.value)'" }
        return "CASE WHEN kind <> 'f' THEN ' ' \(cases.joined(separator: " ")) ELSE 'a' END"
    }

    private static func rule(_ event: String) -> String {
        let cases = ["CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT"].map {
            "WHEN definition LIKE '%ON \(event) \($0)%' THEN '\($0)'"
        }
        return "CASE \(cases.joined(separator: " ")) ELSE 'NO ACTION' END"
    }

    /// What tools ask of a type beside its name.
    private static let sizes: String = {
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

    private static let indexText = """
        'CREATE ' || CASE WHEN isunique THEN 'UNIQUE ' ELSE '' END || 'INDEX ' || quote_ident(pg_plain(name)) || ' ON ' || quote_ident(pg_schema(tab)) || '.' || quote_ident(pg_plain(tab)) || ' USING btree ' \
        || coalesce(substr(sql, nullif(instr(sql, '" ('), 0) + 2), '(' || names || ')')
        """

    /// Defaults of columns, and what stands for them in a table's text.
    static let defaults = [
        "now()": "strftime('%Y-%m-%d %H:%M:%f', 'now')", "CURRENT_DATE": "date('now')",
        "gen_random_uuid()": """
        lower(hex(randomblob(4)) || '-' || hex(randomblob(2)) || '-4' || substr(hex(randomblob(2)), 2) || '-a' || \
        substr(hex(randomblob(2)), 2) || '-' || hex(randomblob(6)))
        """,
    ]

    /// Of a default that is a quoted constant.
    private static let defaultContent = "replace(substr(c.dflt_value, 2, length(c.dflt_value) - 2), '''''', '''')"
    private static let defaultText =
        "CASE c.dflt_value WHEN 'NULL' THEN NULL "
        + defaults.sorted { $0.key < $1.key }.map { "WHEN \(literal($0.value)) THEN \(literal($0.key)) " }.joined()
            + """
            WHEN '1' THEN CASE WHEN c.type LIKE 'bool%' THEN 'true' ELSE '1' END \
            WHEN '0' THEN CASE WHEN c.type LIKE 'bool%' THEN 'false' ELSE '0' END \
            ELSE CASE WHEN c.type = 'bytea' AND c.dflt_value LIKE 'X_%' \
            THEN '''\\x' || trim(substr(c.dflt_value, 2), '''') || '''::bytea' \
            WHEN c.dflt_value LIKE 'nextval(%' THEN pg_drawn(c.dflt_value) WHEN c.type LIKE 'numeric%' THEN trim(c.dflt_value, '''') \
            WHEN \(isSerial) THEN 'nextval(' || quote(pg_shown_name(t.name || '_' || c.name || '_seq')) || '::regclass)' \
            WHEN c.dflt_value = quote(\(defaultContent)) THEN \
            quote(\(defaultContent) || iif(c.type LIKE 'timestamptz%' AND c.dflt_value GLOB '?[0-9]*', '+00', '')) || '::' || \
            iif(c.type LIKE 'bpchar%', iif(c.type LIKE '%[]', 'bpchar[]', 'bpchar'), format_type(pg_type_oid(c.type), NULL)) \
            ELSE c.dflt_value END END
            """

    static let viewText = "' ' || pg_spread(pg_view_query(sql)) || ';'"

    private static let isMaterialized = Catalog.isMarked(MaterializedView.mark)
    /// Views, and what makes the rows of materialized ones, with their names.
    static let viewTexts = """
        SELECT CASE WHEN name LIKE '$%..' THEN substr(name, 2, length(name) - 3) ELSE name END AS name, \(viewText) AS text \
        FROM main.sqlite_schema WHERE type = 'view'
        """

    private static let isEnumeration = Catalog.isMarked(Enumeration.mark)

    private static let isSequence = Catalog.isMarked(NumberSequence.mark)

    /// A condition on a row of `sqlite_schema`: the marker follows the table's name, and is not part of a name or a literal.
    static func isMarked(_ marker: String) -> String {
        "coalesce(instr(sql, 'CREATE TABLE \"' || replace(tbl_name, '\"', '\"\"') || '\" \(marker)') = 1, 0)"
    }

    /// Also those of keys that SQLite numbers.
    private static let sequenceNames = """
        SELECT name FROM main.sqlite_schema WHERE \(isSequence) UNION ALL SELECT t.name || '_' || c.name || '_seq' \
        FROM main.sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table' AND c.pk = 1 AND t.sql LIKE '%AUTOINCREMENT%'
        """

    private static let sequences = "SELECT name, pg_sequence_row(name) AS n FROM (\(sequenceNames)) LIMIT -1 OFFSET 0"

    private static let columns = """
        main.sqlite_schema t, pragma_table_xinfo(t.name) c WHERE t.type IN ('table', 'view') \
        AND t.name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND t.name NOT LIKE '%.' AND t.sql NOT LIKE '%" \(Enumeration.mark) (%' AND c.hidden <> 1
        """

    private static let isAlwaysNumbered =
        "iif(instr(t.sql, '\(Schema.Table.alwaysNumbered)'), pg_is_always_numbered(t.sql, c.name), 0)"
    /// More of them than those that guard the types of columns. Parsing every definition would be slow.
    private static let mayHaveChecks = """
        (length(definition) - length(replace(upper(definition), 'CHECK', 'HECK'))) \
        <> (length(definition) - length(replace(definition, 'CONSTRAINT "type ', 'CONSTRAINT "type')))
        """
    private static let isSerial = "(c.pk > 0 AND \(NumberSequence.isSerial))"
    private static let isIdentity = "(c.pk > 0 AND t.sql LIKE '%AUTOINCREMENT%' AND NOT \(isSerial))"
    private static let hasDefault = "(coalesce(c.dflt_value, 'NULL') <> 'NULL' OR \(isSerial))"
    private static let isTemporary = "pg_schema(name) = '\(QualifiedName.temporarySchema)'"
    private static let keyName = "iif(instr(t.sql, '\(KeyName.mark)'), pg_key_name(t.name, t.sql), t.name || '_pkey')"

    /// Stands for `main.sqlite_schema` in a session that has temporary tables. `sqlite_master` is never replaced.
    static let schemaWithTemporary = """
        (SELECT * FROM main.sqlite_master WHERE tbl_name NOT IN (SELECT name FROM temp.sqlite_master) \
        UNION ALL SELECT * FROM temp.sqlite_master LIMIT -1)
        """

    /// The name of the index that a foreign key relies on.
    private static let referredIndex = """
        (SELECT i.name FROM (\(indexes) LIMIT -1) i WHERE i.tab = target AND i.isunique \
        AND i.keys = replace(targetkeys, ',', ' ') ORDER BY i.origin = 'pk' DESC LIMIT 1)
        """

    /// SQLite's own key is called INTEGER; its constraint's name tells what it was.
    private static let declaration = """
        CASE WHEN c.pk > 0 AND c.type = 'INTEGER' AND t.sql LIKE '%CONSTRAINT "int8" PRIMARY KEY%' THEN 'int8' \
        WHEN t.type = 'view' THEN pg_view_type(t.sql, c.cid, c.type) ELSE c.type END
        """

    /// Every index, under the name that PostgreSQL would give it; SQLite's own key has none there. The comment in a
    /// constraint's index tells what it is.
    private static let indexes = """
        SELECT t.name AS tab, CASE WHEN i.sql LIKE '%" /* PRIMARY KEY */ ON %' THEN 'pk' WHEN i.sql LIKE '%" /* UNIQUE */ ON %' \
        THEN 'u' ELSE l.origin END AS origin, l."unique" AS isunique, CASE l.origin WHEN 'c' THEN l.name \
        WHEN 'pk' THEN \(keyName) ELSE t.name || '_' || (SELECT group_concat(name, '_') FROM pragma_index_info(l.name)) \
        || '_key' END AS name, (SELECT count(*) FROM pragma_index_info(l.name)) AS count, \
        (SELECT group_concat(max(cid + 1, 0), ' ') FROM pragma_index_info(l.name)) AS keys, \
        (SELECT group_concat(quote_ident(name), ', ') FROM pragma_index_info(l.name)) AS names, \
        (SELECT group_concat("desc" * 3, ' ') FROM pragma_index_xinfo(l.name) WHERE key) AS options, \
        CASE WHEN l.partial OR EXISTS (SELECT 1 FROM pragma_index_info(l.name) WHERE cid < 0) THEN i.sql END AS sql, \
        CASE WHEN l."unique" OR i.sql NOT LIKE '%" /* % */ ON %' THEN '' WHEN i.sql LIKE '%/* DEFERRED */%' \
        THEN ' DEFERRABLE INITIALLY DEFERRED' ELSE ' DEFERRABLE' END AS ending \
        FROM main.sqlite_schema t, pragma_index_list(t.name) l JOIN main.sqlite_schema i ON i.name = l.name \
        AND NOT instr(l.name, '\(EqualityIndex.mark)') \
        WHERE t.type = 'table' AND t.name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND t.name NOT LIKE '%.' \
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

    private static let constraints = """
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

    private static let roles = """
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

    private static let types = PostgresType.Kind.allCases.flatMap { kind -> [String] in
        let numbers = kind.numbers
        let type = PostgresType(kind)
        let category =
            type.isNumber ? "N" : type.isText ? "S" : type.isMoment || kind == .time ? "D" : kind == .bool ? "B" : "U"
        var rows = ["(\(numbers.oid), '\(kind.rawValue)', \(numbers.size), '\(category)', 0, \(numbers.array))"]
        if numbers.array != 0 { rows.append("(\(numbers.array), '_\(kind.rawValue)', -1, 'A', \(numbers.oid), 0)") }
        return rows
    }.joined(separator: ", ")
}
