extension Catalog {
    static let informationSchema: [String: Relation] = [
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
    ]
}
