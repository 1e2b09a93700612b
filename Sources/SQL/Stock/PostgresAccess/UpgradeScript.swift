import SQLText

/// The superuser's SQL around `pg_upgrade`, for the space's database.
package enum UpgradeScript {
    /// A sentence in each row. From version 17 on, `pg_upgrade` fails for a slot that has not read the last record.
    package static let obstacles = """
        SELECT format('the transaction %L is prepared: commit it or roll it back', gid) FROM pg_prepared_xacts
        UNION ALL SELECT format('drop the replication slot %s first', slot_name) FROM pg_replication_slots
          WHERE slot_type = 'logical' AND current_setting('server_version_num')::int >= 170000
        """

    package static let losses = """
        SELECT 'the replication slot ' || slot_name FROM pg_replication_slots WHERE slot_type = 'logical'
        UNION ALL SELECT 'the rows of the unlogged table ' || oid::regclass FROM pg_class
          WHERE relkind = 'r' AND relpersistence = 'u'
        UNION ALL \(Self.storedWords)
        """

    /// A generated column is computed again only if an update names one of the columns that it reads.
    private static let sourceColumn = """
        SELECT min(source.attname) FROM pg_depend JOIN pg_attribute source ON (source.attrelid, source.attnum) = (refobjid, refobjsubid)
        WHERE (classid, objid) = (pg_attrdef.tableoid, pg_attrdef.oid) AND source.attgenerated = ''
        """

    /// Each version splits, stems and folds some words differently, so a new query can miss what the old one has stored.
    private static let storedWords = """
        SELECT format('search hits in %s.%I, until you %s', c.oid::regclass, attname, CASE
            WHEN relkind = 'm' THEN format('run: REFRESH MATERIALIZED VIEW %s', c.oid::regclass)
            WHEN attgenerated = 's' THEN format('run: UPDATE %s SET %2$I = %2$I', c.oid::regclass, coalesce(
              (\(Self.sourceColumn)), attname))
            ELSE format('compute it again: UPDATE %s SET %I = to_tsvector(...)', c.oid::regclass, attname) END)
        FROM pg_class c JOIN pg_attribute ON attrelid = c.oid JOIN pg_type t ON t.oid = atttypid
          LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
        WHERE relkind IN ('r', 'p', 'm') AND relpersistence = 'p' AND NOT relispartition AND attgenerated <> 'v'
          AND ('tsvector'::regtype IN (t.oid, typbasetype, typelem) OR attgenerated = 's' AND EXISTS
            (SELECT FROM pg_depend d JOIN pg_proc p ON (refclassid, refobjid) = (p.tableoid, p.oid)
              WHERE (classid, objid) = (pg_attrdef.tableoid, pg_attrdef.oid)
                AND prosrc || coalesce(pg_get_function_sqlbody(p.oid), '') ~* 'unaccent|to_tsvector'))
        """

    /// From this version on, `ANALYZE`, `REINDEX`, `CREATE INDEX` and `REFRESH MATERIALIZED VIEW` call functions without the
    /// session's `search_path`.
    package static let versionWithoutPath = 17

    /// Of the function `p`: it is a user's, and finds names by its caller's path.
    private static let borrowsPath = """
        NOT (SELECT rolsuper FROM pg_authid WHERE oid = p.proowner)
          AND NOT EXISTS (SELECT FROM unnest(p.proconfig) setting WHERE setting ~* '^search_path=')
        """

    /// The functions, relations, domains and operators that the source of the function `(class, id)` names with a schema. PostgreSQL
    /// records no dependency for them. A name without a schema makes that function an obstacle itself.
    private static let namedInSource = """
        SELECT named.* FROM pg_proc p, regexp_matches(p.prosrc,
            '[.][[:space:]]*(?:"([^"]+)"|([[:alnum:]_$]+)|([-+*/<>=~!@#%^&|`?]+))[[:space:]]*([(]?)', 'g') word,
          CAST(coalesce(word[1], lower(word[2]), word[3]) AS name) AS spelling, LATERAL (
            SELECT tableoid, oid FROM pg_proc WHERE proname = spelling AND word[4] = '('
            UNION ALL SELECT tableoid, oid FROM pg_class WHERE relname = spelling AND relkind <> 'm'
            UNION ALL SELECT tableoid, oid FROM pg_type WHERE typname = spelling AND typtype = 'd'
            UNION ALL SELECT tableoid, oid FROM pg_operator WHERE oprname = spelling) named
          WHERE (p.tableoid, p.oid) = (class, id) AND named.oid >= 16384
        """

    /// The objects that each index, statistics object and materialized view uses, directly or through views, policies, domains,
    /// operators and other functions. `analyzed` is the table whose `ANALYZE` uses them.
    private static let usedWithoutPath = """
        used (subject, analyzed, class, id) AS (
          SELECT pg_describe_object(c.tableoid, c.oid, 0), indrelid, c.tableoid, c.oid
            FROM pg_class c LEFT JOIN pg_index ON indexrelid = c.oid
            WHERE c.oid >= 16384 AND relkind IN ('i', 'm') AND relpersistence <> 't'
          UNION SELECT pg_describe_object(tableoid, oid, 0), stxrelid, tableoid, oid FROM pg_statistic_ext
          UNION SELECT subject, analyzed, further.* FROM used, LATERAL (
              SELECT refclassid, refobjid FROM pg_depend WHERE (classid, objid) = (class, id) AND deptype = 'n'
                AND refclassid = ANY ('{pg_class, pg_proc, pg_operator, pg_type}'::regclass[])
              UNION ALL SELECT tableoid, oid FROM pg_constraint WHERE class = 'pg_type'::regclass AND contypid = id
              UNION ALL SELECT tableoid, oid FROM pg_rewrite
                WHERE class = 'pg_class'::regclass AND ev_class = id AND ev_type = '1'
              UNION ALL SELECT policy.tableoid, policy.oid FROM pg_policy policy JOIN pg_class c ON c.oid = polrelid
                WHERE (c.tableoid, c.oid) = (class, id) AND relforcerowsecurity AND polcmd IN ('r', '*')
              UNION ALL \(Self.namedInSource)) further
            WHERE class <> 'pg_proc'::regclass OR (SELECT \(Self.borrowsPath) FROM pg_proc p WHERE p.oid = id))
        """

    /// The names of all that a `search_path` can find beyond the catalog. Each table has a type of its name.
    private static let pathNames = """
        SELECT name FROM (SELECT proname, pronamespace FROM pg_proc UNION ALL SELECT typname, typnamespace FROM pg_type
            UNION ALL SELECT relname, relnamespace FROM pg_class WHERE relkind = 'S'
            UNION ALL SELECT cfgname, cfgnamespace FROM pg_ts_config UNION ALL SELECT dictname, dictnamespace FROM pg_ts_dict
            UNION ALL SELECT collname, collnamespace FROM pg_collation) found (name, schema)
          WHERE schema >= 16384 OR schema = 2200
        """

    /// Whether the source of `p` has such a name without a schema, or the sign of an operator from beyond the catalog. Without
    /// the path, the catalog's function or operator of that name may run instead, and give another result without an error.
    /// A column or variable of the same name counts too, which costs only a needless `ALTER FUNCTION`.
    private static let namesWithoutSchema = """
        (EXISTS (SELECT FROM regexp_matches(p.prosrc, '(?<![.[:alnum:]_"])(?:"([^"]+)"|([[:alnum:]_]+))', 'g') word
            WHERE coalesce(word[1], lower(word[2]))::name IN (\(Self.pathNames)))
          OR EXISTS (SELECT FROM pg_operator WHERE oid >= 16384 AND strpos(p.prosrc, oprname) > 0))
        """

    /// For the old server. Each row has the table for a `trial` or nothing, the obstacle if a function needs the `search_path`,
    /// and whether that function's source shows the need.
    ///
    /// - Parameter path: the server's own.
    package static func pathDependents(path: String) -> String {
        """
        WITH RECURSIVE \(Self.usedWithoutPath)
        SELECT analyzed::regclass,
          format('the function of the %s needs a search_path of its own: ALTER %s %s SET search_path = %s',
            min(subject) OVER (PARTITION BY p.oid), CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END,
            p.oid::regprocedure, coalesce(
              (SELECT substr(setting, strpos(setting, '=') + 1) FROM pg_db_role_setting, unnest(setconfig) setting
                WHERE setrole IN (0, '\(Role.owner)'::regrole) AND setting ~* '^search_path='
                  AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
                ORDER BY setrole DESC, setdatabase DESC LIMIT 1), \(literal(path)))),
          \(Self.namesWithoutSchema)
        FROM used JOIN pg_proc p ON (p.tableoid, p.oid) = (class, id)
        WHERE prokind IN ('f', 'p') AND prosqlbody IS NULL AND \(Self.borrowsPath) ORDER BY 2, 1
        """
    }

    /// Calls the functions of a table's indexes and statistics for some rows. PostgreSQL does that as the table's owner.
    /// A materialized view has no such trial, because a refresh would lock it and compute all its rows.
    package static func trial(ofTable table: String) -> String {
        "BEGIN; SET LOCAL lock_timeout = '5s'; SET LOCAL default_statistics_target = 1; ANALYZE \(table)"
    }

    /// A row for each role and each membership, in hexadecimal, so that no name can end a statement of `completion`.
    package static let rights = """
        SELECT encode(convert_to(fact, 'UTF8'), 'hex') AS fact FROM (
          SELECT concat_ws(' ', 'role', quote_ident(rolname), CASE WHEN rolsuper THEN 'SUPERUSER' END,
              CASE WHEN rolinherit THEN 'INHERIT' END, CASE WHEN rolcreaterole THEN 'CREATEROLE' END,
              CASE WHEN rolcreatedb THEN 'CREATEDB' END, CASE WHEN rolcanlogin THEN 'LOGIN' END,
              CASE WHEN rolreplication THEN 'REPLICATION' END, CASE WHEN rolbypassrls THEN 'BYPASSRLS' END,
              'CONNECTION LIMIT ' || nullif(rolconnlimit, -1)) AS fact
            FROM pg_authid WHERE rolname !~ '^pg_'
          UNION ALL SELECT concat_ws(' ', member::regrole, 'in', roleid::regrole, CASE WHEN bool_or(admin_option) THEN 'WITH ADMIN' END)
            FROM pg_auth_members WHERE pg_get_userbyid(member) !~ '^pg_' GROUP BY member, roleid) facts
        """

    /// A collation with rules of its own, whose version therefore also names the release of ICU's data.
    private static let icuWitness = literal(quoted("sv-x-icu"))

    /// For the old server. Each row is a statement that restores what `pg_upgrade` forgets: an extension's owner, or ICU's version.
    /// The roles keep their numbers.
    package static let repairs: String = """
        SELECT format('WITH owned AS (UPDATE pg_extension SET extowner = r.oid FROM pg_authid r WHERE r.oid = %s AND extname = %L
          RETURNING pg_extension.tableoid AS class, pg_extension.oid AS id, r.tableoid AS roles, extowner)
          INSERT INTO pg_shdepend SELECT d.oid, class, id, 0, roles, extowner, ''o'' FROM owned, pg_database d
          WHERE datname = current_database();', extowner, extname) FROM pg_extension WHERE extowner <> '\(Role.superuser)'::regrole
        UNION ALL SELECT format('UPDATE pg_collation SET collversion = %L WHERE oid = to_regcollation(%L);',
          collversion, oid::regcollation) FROM pg_collation WHERE oid = to_regcollation(\(Self.icuWitness))
        """

    /// For the new version's `template0`, from which `pg_upgrade` makes the database, so that views find the node's functions there.
    /// It takes that template's rows for frozen. The empty line ends a query.
    package static let preparation: String = """
        SET search_path = pg_catalog, pg_temp;
        DO $setup$ BEGIN \(ServerSetup.functions.split(separator: "\n").joined(separator: "\n")) END $setup$;
        \(DormantCode.trigger)

        VACUUM FREEZE
        """

    /// The other databases, which also have what `preparation` has left for the load.
    package static let templates = ["template0", "template1", "postgres"]
    package static let completionOfTemplate = DormantCode.dropTrigger

    /// `pg_upgrade` leaves out what the node has added to the catalog. Without the comment, that is set up again.
    ///
    /// - Parameters:
    ///   - rights: the old server's answer to that query.
    ///   - users: the names of those with a right in the space.
    package static func completion(from old: Int, to new: Int, repairs: [String], rights: [String], users: [String])
        -> String
    {
        let steps = [
            Self.findChangedCollations, Self.findSettings, Self.findPartitions, DormantCode.restoreFunctions,
            Self.lendingSettings(to: Self.checkPartitions), DormantCode.restoreChecks,
            new >= Self.versionWithoutPath ? Self.forgetPath : "", Self.lendingSettings(to: Self.rebuildIndexes),
            Self.refreshCollations, Self.compareRights,
            old < RoleState.Server.versionWithOptions ? Self.memberships : "",
        ]
        let block = """
            DECLARE item record; here record; changed oid[]; containers oid[]; lent oid[]; settings text[]; partitions jsonb;
              users name[] := ARRAY[\(users.map(literal).joined(separator: ", "))]::name[];
              rights text[] := ARRAY[\(rights.map(literal).joined(separator: ", "))]::text[];
            BEGIN \(steps.joined(separator: " ")) END
            """
        return """
            SET search_path = pg_catalog, pg_temp;
            \(DormantCode.dropTrigger) COMMENT ON ROLE \(Role.superuser) IS NULL; \(repairs.joined(separator: " "))
            DO \(literal(block))
            """
    }

    /// After the last of the users' functions has run.
    private static let compareRights = """
        FOR item IN SELECT string_agg(CASE WHEN fact IS NULL THEN 'lost: ' ELSE 'new: ' END
            || convert_from(decode(coalesce(fact, former), 'hex'), 'UTF8'), ', ') AS differences
          FROM (\(Self.rights)) present FULL JOIN unnest(rights) former ON former = fact
          WHERE fact IS NULL OR former IS NULL HAVING count(*) > 0
        LOOP RAISE 'the upgrade would change roles (%)', item.differences; END LOOP;
        """

    /// Those of a writer's session. A single-user server ignores the database's settings.
    private static let findSettings: String = """
        settings := ARRAY(SELECT 'search_path=' || reset_val FROM pg_settings WHERE name = 'search_path')
          || ARRAY(SELECT setting FROM pg_db_role_setting, unnest(setconfig) setting
            WHERE setrole IN (0, '\(Role.owner)'::regrole) AND setdatabase IN (0, here.oid)
              AND setting ~* '^(search_path|timezone|datestyle|intervalstyle|default_text_search_config)='
            ORDER BY setrole, setdatabase);
        lent := ARRAY(SELECT p.oid FROM pg_depend JOIN pg_proc p ON (refclassid, refobjid) = (p.tableoid, p.oid)
          WHERE classid = 'pg_class'::regclass AND NOT (SELECT rolsuper FROM pg_authid WHERE oid = proowner));
        """

    /// An index that needs the path has to stop the upgrade: the new version could neither analyze nor restore it.
    private static let forgetPath = """
        settings := ARRAY(SELECT setting FROM unnest(settings) setting WHERE setting !~* '^search_path=');
        """

    /// The functions of indexes and partition keys get the `settings` for a while, before their own.
    private static func lendingSettings(to step: String) -> String {
        """
        UPDATE pg_proc SET proconfig = nullif(settings || proconfig, '{}') WHERE oid = ANY (lent);
        \(step)
        UPDATE pg_proc SET proconfig = nullif(proconfig[cardinality(settings) + 1:], '{}') WHERE oid = ANY (lent);
        """
    }

    /// Functions such as `to_tsvector` and `unaccent` change their results between versions, and any other may call them.
    /// From version 18 on, text search and trigrams follow the database's ICU locale.
    private static let rebuildIndexes = """
        FOR item IN SELECT c.oid::regclass AS name FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am a ON a.oid = relam
          WHERE relkind = 'i' AND indisvalid AND c.oid >= 16384 AND (here.datlocprovider = 'i' AND amname IN ('gin', 'gist')
            OR indexprs IS NOT NULL OR indpred::text ~ 'FUNCEXPR'
            OR changed <> '{}' AND (indcollation::oid[] && changed OR indclass::oid[] && containers OR indpred IS NOT NULL)
            -- The catalog's own collations have forgotten their old versions.
            OR EXISTS (SELECT FROM pg_collation l WHERE l.oid = ANY (indcollation) AND collprovider = 'i'))
        LOOP EXECUTE format('REINDEX INDEX %s', item.name); END LOOP;
        """

    /// While the users' functions are disabled, because PostgreSQL simplifies a partition key when it reads it.
    private static let findPartitions = """
        partitions := (SELECT jsonb_agg(jsonb_build_object('name', oid::regclass::text,
            'index', relnamespace::regnamespace || '.kintsugi_misplaced',
            'bounds', coalesce(pg_get_partition_constraintdef(oid), 'true')))
          FROM pg_class c WHERE changed <> '{}' AND relkind = 'r' AND relispartition
            AND EXISTS (SELECT FROM pg_partition_ancestors(c.oid) JOIN pg_partitioned_table ON partrelid = relid
              WHERE partcollation::oid[] && changed OR partclass::oid[] && containers OR partexprs IS NOT NULL));
        """

    /// An index counts the misplaced rows, because a query would run the key's functions as the superuser. That still reads the
    /// bounds, and a function may have given a domain a new check since the last partition.
    private static let checkPartitions = """
        FOR item IN SELECT * FROM jsonb_to_recordset(partitions) AS p (name text, index text, bounds text) LOOP
          \(DormantCode.hideChecks)
          EXECUTE format('CREATE INDEX kintsugi_misplaced ON %s ((1)) WHERE NOT (%s)', item.name, item.bounds);
          IF (SELECT reltuples > 0 FROM pg_class WHERE oid = item.index::regclass) THEN
            RAISE 'the new version sorts text differently, so rows of % belong in another partition: detach it first', item.name;
          END IF;
          EXECUTE 'DROP INDEX ' || item.index;
        END LOOP;
        """

    /// The new programs may bring another ICU. Expressions and containers can compare text without showing a collation.
    private static let findChangedCollations: String = """
        SELECT * INTO here FROM pg_database WHERE datname = current_database();
        changed := ARRAY(SELECT oid FROM pg_collation WHERE collversion <> pg_collation_actual_version(oid)
          OR collprovider = 'd' AND here.datcollversion <> pg_database_collation_actual_version(here.oid));
        IF to_regcollation(\(Self.icuWitness))::oid = ANY (changed) THEN
          changed := changed
            || ARRAY(SELECT oid FROM pg_collation WHERE collprovider = 'i' OR collprovider = 'd' AND here.datlocprovider = 'i');
        END IF;
        containers := ARRAY(SELECT oid FROM pg_opclass
          WHERE opcintype = ANY ('{jsonb, record, anyarray, anyrange, anymultirange}'::regtype[]));
        """

    private static let refreshCollations = """
        FOR item IN SELECT oid::regcollation AS name FROM pg_collation WHERE collversion <> pg_collation_actual_version(oid)
        LOOP EXECUTE format('ALTER COLLATION %s REFRESH VERSION', item.name); END LOOP;
        EXECUTE format('ALTER DATABASE %I REFRESH COLLATION VERSION', current_database());
        """

    /// From version 16 on, `CREATEROLE` alone manages no role, and only the grantor can revoke a membership.
    private static let memberships = """
        FOR item IN SELECT r.oid::regrole AS role, m.oid IS NOT NULL AS is_member FROM pg_authid r
          LEFT JOIN pg_auth_members m ON roleid = r.oid AND member = '\(Role.owner)'::regrole
          WHERE rolname !~ '^(pg|kintsugi)_' AND NOT (rolcanlogin AND rolname = ANY (users))
            AND NOT pg_has_role(r.oid, '\(Role.owner)', 'MEMBER')
            AND (SELECT rolcreaterole FROM pg_authid WHERE rolname = '\(Role.owner)')
        LOOP
          EXECUTE format('GRANT %s TO \(Role.owner) WITH ADMIN TRUE, INHERIT %2$s, SET %2$s', item.role, item.is_member::text);
        END LOOP;
        FOR item IN SELECT roleid::regrole AS role, member::regrole, admin_option FROM pg_auth_members
          WHERE pg_get_userbyid(member) !~ '^kintsugi_'
            AND roleid IN (SELECT roleid FROM pg_auth_members WHERE member = '\(Role.owner)'::regrole AND admin_option)
        LOOP
          EXECUTE format('REVOKE %1$s FROM %2$s; GRANT %1$s TO %2$s WITH ADMIN %3$s GRANTED BY \(Role.owner)',
            item.role, item.member, item.admin_option::text);
        END LOOP;
        FOR item IN SELECT member::regrole FROM pg_auth_members WHERE roleid = '\(Role.reader)'::regrole
        LOOP EXECUTE format('GRANT \(Role.reader) TO %s WITH SET FALSE', item.member); END LOOP;
        IF to_regrole('\(Role.operators)') IS NOT NULL THEN GRANT pg_use_reserved_connections TO \(Role.operators); END IF;
        """
}
