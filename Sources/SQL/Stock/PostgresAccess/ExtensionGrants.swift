/// What the common owner may use of the extensions that an administrator has installed.
///
/// The list is fixed, and has nothing that reaches the node's files or another space. So it lacks `file_fdw`, `dblink_connect_u`
/// and the untrusted languages. `postgres_fdw` demands a password, because only a superuser can waive that.
package enum ExtensionGrants {
    private static let functions = """
        'pg_stat_statements', 'pg_buffercache', 'pgstattuple', 'pg_freespacemap', 'pg_visibility', 'pgrowlocks', 'amcheck'
        """
    /// Of those, the ones that change pages or caches stay closed.
    private static let closedFunctions = "^(pg_truncate_|pg_buffercache_(evict|mark))"
    /// Their users fill their tables.
    private static let tables = """
        'postgis', 'postgis_topology', 'postgis_tiger_geocoder', 'address_standardizer_data_us', 'pg_partman'
        """

    /// For the superuser, in the space's database, with `search_path = pg_catalog`. It may be repeated.
    package static let script = Self.grants + Self.cron + Self.hideFromDumps

    /// The comments go because only the superuser could restore them.
    private static let grants = """
        DO $$ DECLARE statement text; BEGIN
          FOR statement IN
            WITH installed AS (SELECT * FROM pg_extension WHERE extowner = '\(Role.superuser)'::regrole),
            members AS (SELECT extname, classid, objid FROM installed e JOIN pg_depend
              ON refclassid = 'pg_extension'::regclass AND refobjid = e.oid AND deptype = 'e'),
            privileges (privilege) AS (
              SELECT format('USAGE ON SCHEMA %s', extnamespace::regnamespace) FROM installed
                WHERE extnamespace::regnamespace::text NOT IN ('public', 'pg_catalog') AND extname <> 'pg_cron'
              UNION SELECT format('ALL ON %s', oid::regclass) FROM pg_class WHERE relkind = 'S'
                AND oid IN (SELECT objid FROM members WHERE classid = 'pg_class'::regclass AND extname IN (\(Self.tables)))
              UNION SELECT format('SELECT, INSERT, UPDATE, DELETE ON %s', oid::regclass) FROM pg_class WHERE relkind = 'r'
                AND oid IN (SELECT unnest(extconfig) FROM installed WHERE extname IN (\(Self.tables)))
              UNION SELECT format('EXECUTE ON FUNCTION %s', oid::regprocedure) FROM members JOIN pg_proc ON oid = objid
                WHERE classid = 'pg_proc'::regclass AND extname IN (\(Self.functions))
                AND proacl IS NOT NULL AND proname !~ '\(Self.closedFunctions)'
              UNION SELECT format('SELECT ON %s', oid::regclass) FROM members JOIN pg_class ON oid = objid
                WHERE classid = 'pg_class'::regclass AND extname IN (\(Self.functions)) AND relkind = 'v'
              UNION SELECT 'USAGE ON FOREIGN DATA WRAPPER postgres_fdw' FROM installed WHERE extname = 'postgres_fdw')
            SELECT format('GRANT %s TO \(Role.owner) WITH GRANT OPTION', privilege) FROM privileges
            UNION SELECT format('COMMENT ON EXTENSION %I IS NULL', extname) FROM installed WHERE extname <> 'plpgsql'
          LOOP EXECUTE statement; END LOOP;
        END $$;
        """

    /// Without background workers a job connects to the socket that its row names, which may be another space's, and is
    /// trusted there. Rows are written only by pg_cron's functions, and by a restore, which must not add a superuser's job.
    private static let cron = """
        DO $$ DECLARE name regprocedure; BEGIN IF EXISTS (SELECT FROM pg_extension WHERE extname = 'pg_cron') THEN
          REVOKE INSERT, UPDATE, DELETE ON cron.job FROM \(Role.owner) CASCADE;
          REVOKE INSERT, UPDATE ON cron.job_run_details FROM \(Role.owner) CASCADE;
          FOR name IN SELECT oid FROM pg_proc WHERE pronamespace = 'cron'::regnamespace AND proname IN ('schedule', 'unschedule')
          LOOP
            EXECUTE format('REVOKE ALL ON FUNCTION %1$s FROM PUBLIC; GRANT ALL ON FUNCTION %1$s TO \(Role.owner) WITH GRANT OPTION', name);
          END LOOP;
          IF NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = 'cron.job'::regclass AND conname = 'no_superuser') THEN
            ALTER TABLE cron.job ADD CONSTRAINT no_superuser
              CHECK (session_user = '\(Role.superuser)' OR username <> '\(Role.superuser)'
                AND (session_user = '\(Role.restorer)' OR current_setting('cron.use_background_workers') = 'on')) NOT VALID;
          END IF;
          IF current_setting('cron.use_background_workers', true) = 'on' THEN
            GRANT USAGE ON SCHEMA cron TO \(Role.owner) WITH GRANT OPTION;
          ELSE
            REVOKE USAGE ON SCHEMA cron FROM \(Role.owner) CASCADE;
          END IF;
        END IF; END $$;
        """

    /// Declares the superuser's grants on its own objects to be their initial ones, which `pg_dump` leaves out. Nobody else could
    /// restore them, and each space gets them anyway.
    private static let hideFromDumps = """
        DO $$ DECLARE item record; BEGIN
          FOR item IN
            SELECT class::regclass, oid, ARRAY(SELECT a FROM unnest(acl) a WHERE a::text LIKE '%/\(Role.superuser)') AS privileges
            FROM (SELECT 'pg_proc' AS class, oid, proname AS name, proowner AS owner, proacl AS acl FROM pg_proc
              UNION ALL SELECT 'pg_class', oid, relname, relowner, relacl FROM pg_class
              UNION ALL SELECT 'pg_namespace', oid, nspname, nspowner, nspacl FROM pg_namespace
              UNION ALL SELECT 'pg_foreign_data_wrapper', oid, fdwname, fdwowner, fdwacl FROM pg_foreign_data_wrapper) o
            WHERE owner = '\(Role.superuser)'::regrole AND acl IS NOT NULL
              AND (acl::text LIKE '%\(Role.owner)=%' OR name ~ '\(ServerSetup.slotFunctions)')
          LOOP
            DELETE FROM pg_init_privs WHERE classoid = item.class AND objoid = item.oid AND objsubid = 0;
            INSERT INTO pg_init_privs VALUES (item.oid, item.class, 0, 'e', item.privileges);
          END LOOP;
        END $$;
        """
}
