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
            relhasindex bool kind IN ('r', 'm') AND (EXISTS (SELECT 1 FROM pragma_index_list(q.name)) OR definition LIKE '%PRIMARY KEY%')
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
            atttypid oid pg_column_type_oid(\(declaration))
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
            adbin text iif(c.hidden > 1, pg_generation(t.name, c.name, t.sql), \(defaultText))
            """, "FROM \(columns) AND (\(hasDefault) OR c.hidden > 1)"),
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
            WHERE \(isEnumeration) \(textualTypes))
            """),
        "pg_extension": Relation(
            """
            oid oid 16384
            extname name '\(TextualType.citext.name)'
            extowner oid 10
            extnamespace oid pg_schema_oid('\(TextualType.citext.name)')
            extrelocatable bool 1
            extversion text '1.6'
            extconfig text NULL
            extcondition text NULL
            """, "WHERE \(TextualType.citext.isUsed)"),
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
            FROM \(columns) AND c.dflt_value LIKE '%nextval(%' LIMIT -1) d, (\(sequenceNames) LIMIT -1) s WHERE instr(d.value, s.name) \
            UNION ALL SELECT 2604, pg_name_oid(t.name || '.' || c.name), pg_name_oid(t.name || '_' || c.name || '_seq'), 0, 'n' \
            FROM \(columns) AND \(isSerial) \
            UNION ALL SELECT 2618, pg_name_oid('rule ' || name), pg_name_oid(name), 0, 'i' \
            FROM main.sqlite_schema WHERE type = 'view' \
            UNION ALL SELECT iif(v.name LIKE '$%..', 1259, 2618), \
            pg_name_oid(iif(v.name LIKE '$%..', substr(v.name, 2, length(v.name) - 3), 'rule ' || v.name)), pg_name_oid(t.name), 0, 'n' \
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
            hasindexes bool EXISTS (SELECT 1 FROM main.sqlite_schema i WHERE i.type = 'index' AND i.tbl_name = v.name)
            ispopulated bool 1
            definition text text
            """, "FROM (\(viewTexts)) v WHERE name IN (SELECT name FROM main.sqlite_schema WHERE \(isMaterialized))"),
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
    ].merging(empty) { first, _ in first }.merging(informationSchema) { first, _ in first }
}
