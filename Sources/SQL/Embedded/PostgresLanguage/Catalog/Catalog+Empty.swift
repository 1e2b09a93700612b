extension Catalog {
    /// Relations of PostgreSQL's catalog that hold nothing here, with their columns; clients ask them all the same.
    static let empty: [String: Relation] = Dictionary(
        uniqueKeysWithValues: text.split(separator: "\n").map { line in
            let words = line.split(separator: " ")
            let columns = words.dropFirst().map { field in
                let parts = field.split(separator: ":")
                return "\(parts[0]) \(parts[1]) NULL"
            }
            return (String(words[0]), Relation(columns.joined(separator: "\n"), "WHERE 0"))
        })

    private static let text = """
        pg_aggregate aggfnoid:regproc aggkind:char aggnumdirectargs:int2 aggtransfn:regproc aggfinalfn:regproc \
        aggcombinefn:regproc aggserialfn:regproc aggdeserialfn:regproc aggmtransfn:regproc aggminvtransfn:regproc \
        aggmfinalfn:regproc aggfinalextra:bool aggmfinalextra:bool aggfinalmodify:char aggmfinalmodify:char \
        aggsortop:oid aggtranstype:oid aggtransspace:int4 aggmtranstype:oid aggmtransspace:int4 agginitval:text \
        aggminitval:text
        pg_auth_members roleid:oid member:oid grantor:oid admin_option:bool
        pg_cast oid:oid castsource:oid casttarget:oid castfunc:oid castcontext:char castmethod:char
        pg_conversion oid:oid conname:name connamespace:oid conowner:oid conforencoding:int4 contoencoding:int4 \
        conproc:regproc condefault:bool
        pg_db_role_setting setdatabase:oid setrole:oid setconfig:text
        pg_default_acl oid:oid defaclrole:oid defaclnamespace:oid defaclobjtype:char defaclacl:text
        pg_description objoid:oid classoid:oid objsubid:int4 description:text
        pg_enum oid:oid enumtypid:oid enumsortorder:float4 enumlabel:name
        pg_event_trigger oid:oid evtname:name evtevent:name evtowner:oid evtfoid:oid evtenabled:char evttags:text
        pg_foreign_data_wrapper oid:oid fdwname:name fdwowner:oid fdwhandler:oid fdwvalidator:oid fdwacl:text \
        fdwoptions:text
        pg_foreign_server oid:oid srvname:name srvowner:oid srvfdw:oid srvtype:text srvversion:text srvacl:text \
        srvoptions:text
        pg_foreign_table ftrelid:oid ftserver:oid ftoptions:text
        pg_indexes schemaname:name tablename:name indexname:name indexdef:text
        pg_inherits inhrelid:oid inhparent:oid inhseqno:int4 inhdetachpending:bool
        pg_language oid:oid lanname:name lanowner:oid lanispl:bool lanpltrusted:bool lanplcallfoid:oid \
        laninline:oid lanvalidator:oid lanacl:text
        pg_locks pid:int4 mode:text
        pg_matviews schemaname:name matviewname:name matviewowner:name tablespace:name hasindexes:bool \
        ispopulated:bool definition:text
        pg_opclass oid:oid opcmethod:oid opcname:name opcnamespace:oid opcowner:oid opcfamily:oid opcintype:oid \
        opcdefault:bool opckeytype:oid
        pg_operator oid:oid oprname:name oprnamespace:oid oprowner:oid oprkind:char oprcanmerge:bool \
        oprcanhash:bool oprleft:oid oprright:oid oprresult:oid oprcom:oid oprnegate:oid oprcode:regproc \
        oprrest:regproc oprjoin:regproc
        pg_opfamily oid:oid opfmethod:oid opfname:name opfnamespace:oid opfowner:oid
        pg_partitioned_table partrelid:oid partstrat:char partnatts:int2 partdefid:oid partattrs:int2vector \
        partclass:oidvector partcollation:oidvector partexprs:text
        pg_policy oid:oid polname:name polrelid:oid polcmd:char polpermissive:bool polroles:text polqual:text \
        polwithcheck:text
        pg_proc oid:oid proname:name pronamespace:oid proowner:oid prolang:oid procost:float4 prorows:float4 \
        provariadic:oid prosupport:regproc prokind:char prosecdef:bool proleakproof:bool proisstrict:bool \
        proretset:bool provolatile:char proparallel:char pronargs:int2 pronargdefaults:int2 prorettype:oid \
        proargtypes:oidvector proallargtypes:text proargmodes:text proargnames:text proargdefaults:text \
        protrftypes:text prosrc:text probin:text prosqlbody:text proconfig:text proacl:text
        pg_publication oid:oid pubname:name pubowner:oid puballtables:bool pubinsert:bool pubupdate:bool \
        pubdelete:bool pubtruncate:bool pubviaroot:bool
        pg_publication_namespace oid:oid pnpubid:oid pnnspid:oid
        pg_publication_rel oid:oid prpubid:oid prrelid:oid prqual:text prattrs:int2vector
        pg_range rngtypid:oid rngsubtype:oid rngmultitypid:oid rngcollation:oid rngsubopc:oid rngcanonical:regproc \
        rngsubdiff:regproc
        pg_shdescription objoid:oid classoid:oid description:text
        pg_statistic_ext oid:oid stxrelid:oid stxname:name stxnamespace:oid stxowner:oid stxstattarget:int4 \
        stxkeys:int2vector stxkind:text stxexprs:text
        pg_subscription oid:oid subdbid:oid subskiplsn:text subname:name subowner:oid subenabled:bool \
        subbinary:bool substream:bool subtwophasestate:char subdisableonerr:bool subconninfo:text subslotname:name \
        subsynccommit:text subpublications:text
        pg_trigger oid:oid tgrelid:oid tgparentid:oid tgname:name tgfoid:oid tgtype:int2 tgenabled:char \
        tgisinternal:bool tgconstrrelid:oid tgconstrindid:oid tgconstraint:oid tgdeferrable:bool \
        tginitdeferred:bool tgnargs:int2 tgattr:int2vector tgargs:bytea tgqual:text tgoldtable:name tgnewtable:name
        pg_ts_config oid:oid cfgname:name cfgnamespace:oid cfgowner:oid cfgparser:oid
        pg_ts_dict oid:oid dictname:name dictnamespace:oid dictowner:oid dicttemplate:oid dictinitoption:text
        pg_ts_parser oid:oid prsname:name prsnamespace:oid prsstart:regproc prstoken:regproc prsend:regproc \
        prsheadline:regproc prslextype:regproc
        pg_ts_template oid:oid tmplname:name tmplnamespace:oid tmplinit:regproc tmpllexize:regproc
        pg_user_mapping oid:oid umuser:oid umserver:oid umoptions:text
        pg_user_mappings umid:oid srvid:oid srvname:name umuser:oid usename:name umoptions:text
        pg_amop oid:oid amopfamily:oid amoplefttype:oid amoprighttype:oid amopstrategy:int2 amoppurpose:char \
        amopopr:oid amopmethod:oid amopsortfamily:oid
        pg_amproc oid:oid amprocfamily:oid amproclefttype:oid amprocrighttype:oid amprocnum:int2 amproc:regproc
        pg_cursors name:text statement:text is_holdable:bool is_binary:bool is_scrollable:bool \
        creation_time:timestamptz
        pg_group groname:name grosysid:oid grolist:text
        pg_init_privs objoid:oid classoid:oid objsubid:int4 privtype:char initprivs:text
        pg_largeobject loid:oid pageno:int4 data:bytea
        pg_largeobject_metadata oid:oid lomowner:oid lomacl:text
        pg_prepared_statements name:text statement:text prepare_time:timestamptz parameter_types:text from_sql:bool \
        generic_plans:int8 custom_plans:int8
        pg_seclabels objoid:oid classoid:oid objsubid:int4 objtype:text objnamespace:oid objname:text provider:text \
        label:text
        pg_shadow usename:name usesysid:oid usecreatedb:bool usesuper:bool userepl:bool usebypassrls:bool \
        passwd:text valuntil:timestamptz useconfig:text
        pg_shseclabel objoid:oid classoid:oid provider:text label:text
        pg_stat_database datid:oid datname:name numbackends:int4 xact_commit:int8 xact_rollback:int8 blks_read:int8 \
        blks_hit:int8 tup_returned:int8 tup_fetched:int8 tup_inserted:int8 tup_updated:int8 tup_deleted:int8 \
        conflicts:int8 temp_files:int8 temp_bytes:int8 deadlocks:int8 checksum_failures:int8 \
        checksum_last_failure:timestamptz blk_read_time:float8 blk_write_time:float8 session_time:float8 \
        active_time:float8 idle_in_transaction_time:float8 sessions:int8 sessions_abandoned:int8 sessions_fatal:int8 \
        sessions_killed:int8 stats_reset:timestamptz
        pg_stat_replication pid:int4 usesysid:oid usename:name application_name:text client_addr:text \
        client_hostname:text client_port:int4 backend_start:timestamptz backend_xmin:xid state:text sent_lsn:text \
        write_lsn:text flush_lsn:text replay_lsn:text write_lag:interval flush_lag:interval replay_lag:interval \
        sync_priority:int4 sync_state:text reply_time:timestamptz
        pg_timezone_names name:text abbrev:text utc_offset:interval is_dst:bool
        pg_transform oid:oid trftype:oid trflang:oid trffromsql:regproc trftosql:regproc
        """
}
