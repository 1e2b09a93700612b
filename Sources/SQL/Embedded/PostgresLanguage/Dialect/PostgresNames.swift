/// What PostgreSQL 15 has built in. These lists only choose the code of a refusal: a name that is among them is not
/// supported, and any other does not exist. `Tests/Python/Dialect` compares them with PostgreSQL's catalog.
enum PostgresNames {
    static func hasRelation(_ name: String) -> Bool {
        let (schema, plain) = QualifiedName.parts(name)
        return schema == "information_schema" ? self.informationSchema.contains(plain) : self.catalogs.contains(name)
    }

    /// Without most of those that only implement operators, aggregates, indexes, statistics, or input and output.
    static let functions = Dialect.words(
        """
        _pg_char_max_length _pg_char_octet_length _pg_datetime_precision _pg_expandarray _pg_index_position
        _pg_interval_type _pg_numeric_precision _pg_numeric_precision_radix _pg_numeric_scale _pg_truetypid
        _pg_truetypmod abbrev abs aclcontains acldefault aclexplode aclinsert aclremove acos acosd acosh age amvalidate
        area array_agg array_append array_dims array_fill array_length array_lower array_ndims array_position
        array_positions array_prepend array_remove array_replace array_to_json array_to_string array_to_tsvector
        array_upper ascii asin asind asinh atan atan2 atan2d atand atanh avg bit bit_and bit_count bit_length bit_or
        bit_xor bool bool_and bool_or bound_box box bpchar brin_desummarize_range brin_summarize_new_values
        brin_summarize_range broadcast btequalimage btrim btvarstrequalimage cardinality cash_words cbrt ceil ceiling
        center char char_length character_length chr cidr circle clock_timestamp col_description concat concat_ws
        convert convert_from convert_to corr cos cosd cosh cot cotd count covar_pop covar_samp cume_dist
        current_database current_query current_schema current_schemas current_setting current_user currtid2 currval
        cursor_to_xml cursor_to_xmlschema database_to_xml database_to_xml_and_xmlschema database_to_xmlschema date
        date_bin date_part date_trunc datemultirange daterange daterange_canonical daterange_subdiff decode degrees
        dense_rank dexp diagonal diameter div dlog1 dlog10 dround dtrunc encode enum_first enum_last enum_range every
        exp extract factorial family first_value float4 float8 floor fmgr_c_validator fmgr_internal_validator
        fmgr_sql_validator format format_type gcd gen_random_uuid generate_series generate_subscripts get_bit get_byte
        get_current_ts_config getdatabaseencoding gin_clean_pending_list gin_cmp_tslexeme gin_compare_jsonb
        has_any_column_privilege has_column_privilege has_database_privilege has_foreign_data_wrapper_privilege
        has_function_privilege has_language_privilege has_parameter_privilege has_schema_privilege
        has_sequence_privilege has_server_privilege has_table_privilege has_tablespace_privilege has_type_privilege
        hash_multirange hash_multirange_extended hash_range hash_range_extended hashtext height host hostmask
        inet_client_addr inet_client_port inet_merge inet_same_family inet_server_addr inet_server_port initcap int2
        int4 int4inc int4multirange int4range int4range_canonical int4range_subdiff int8 int8dec int8dec_any int8inc
        int8inc_any int8multirange int8range int8range_canonical int8range_subdiff interval is_normalized isclosed
        isempty isfinite ishorizontal isopen isparallel isperp isvertical json_agg json_array_element
        json_array_element_text json_array_elements json_array_elements_text json_array_length json_build_array
        json_build_object json_each json_each_text json_extract_path json_extract_path_text json_object json_object_agg
        json_object_field json_object_field_text json_object_keys json_populate_record json_populate_recordset
        json_strip_nulls json_to_record json_to_recordset json_to_tsvector json_typeof jsonb_agg jsonb_array_element
        jsonb_array_element_text jsonb_array_elements jsonb_array_elements_text jsonb_array_length jsonb_build_array
        jsonb_build_object jsonb_concat jsonb_contained jsonb_contains jsonb_delete jsonb_delete_path jsonb_each
        jsonb_each_text jsonb_exists jsonb_exists_all jsonb_exists_any jsonb_extract_path jsonb_extract_path_text
        jsonb_insert jsonb_object jsonb_object_agg jsonb_object_field jsonb_object_field_text jsonb_object_keys
        jsonb_path_exists jsonb_path_exists_tz jsonb_path_match jsonb_path_match_tz jsonb_path_query
        jsonb_path_query_array jsonb_path_query_array_tz jsonb_path_query_first jsonb_path_query_first_tz
        jsonb_path_query_tz jsonb_populate_record jsonb_populate_recordset jsonb_pretty jsonb_set jsonb_set_lax
        jsonb_strip_nulls jsonb_to_record jsonb_to_recordset jsonb_to_tsvector jsonb_typeof justify_days justify_hours
        justify_interval lag last_value lastval lcm lead left length like like_escape line ln lo_close lo_creat
        lo_create lo_export lo_from_bytea lo_get lo_import lo_lseek lo_lseek64 lo_open lo_put lo_tell lo_tell64
        lo_truncate lo_truncate64 lo_unlink log log10 loread lower lower_inc lower_inf lowrite lpad lseg ltrim macaddr
        macaddr8 macaddr8_set7bit make_date make_interval make_time make_timestamp make_timestamptz makeaclitem masklen
        max md5 min min_scale mod mode money multirange multirange_intersect_agg_transfn mxid_age name nameconcatoid
        netmask network nextval normalize notlike now npoints nth_value ntile num_nonnulls num_nulls numeric
        numeric_div_trunc numeric_exp numeric_inc numeric_ln numeric_log numeric_sqrt nummultirange numnode numrange
        numrange_subdiff obj_description octet_length oid oidvectortypes overlaps overlay parse_ident path pclose
        percent_rank percentile_cont percentile_disc pg_advisory_lock pg_advisory_lock_shared pg_advisory_unlock
        pg_advisory_unlock_all pg_advisory_unlock_shared pg_advisory_xact_lock pg_advisory_xact_lock_shared
        pg_available_extension_versions pg_available_extensions pg_backup_start pg_backup_stop pg_blocking_pids
        pg_cancel_backend pg_char_to_encoding pg_client_encoding pg_collation_actual_version pg_collation_for
        pg_collation_is_visible pg_column_compression pg_column_is_updatable pg_column_size pg_conf_load_time pg_config
        pg_control_checkpoint pg_control_init pg_control_recovery pg_control_system pg_conversion_is_visible
        pg_copy_logical_replication_slot pg_copy_physical_replication_slot pg_create_logical_replication_slot
        pg_create_physical_replication_slot pg_create_restore_point pg_current_logfile pg_current_snapshot
        pg_current_wal_flush_lsn pg_current_wal_insert_lsn pg_current_wal_lsn pg_current_xact_id
        pg_current_xact_id_if_assigned pg_cursor pg_database_collation_actual_version pg_database_size
        pg_describe_object pg_drop_replication_slot pg_encoding_max_length pg_encoding_to_char
        pg_event_trigger_ddl_commands pg_event_trigger_dropped_objects pg_event_trigger_table_rewrite_oid
        pg_event_trigger_table_rewrite_reason pg_export_snapshot pg_extension_config_dump pg_extension_update_paths
        pg_filenode_relation pg_function_is_visible pg_get_backend_memory_contexts pg_get_catalog_foreign_keys
        pg_get_constraintdef pg_get_expr pg_get_function_arg_default pg_get_function_arguments
        pg_get_function_identity_arguments pg_get_function_result pg_get_function_sqlbody pg_get_functiondef
        pg_get_indexdef pg_get_keywords pg_get_multixact_members pg_get_object_address pg_get_partition_constraintdef
        pg_get_partkeydef pg_get_publication_tables pg_get_replica_identity_index pg_get_replication_slots
        pg_get_ruledef pg_get_serial_sequence pg_get_shmem_allocations pg_get_statisticsobjdef
        pg_get_statisticsobjdef_columns pg_get_statisticsobjdef_expressions pg_get_triggerdef pg_get_userbyid
        pg_get_viewdef pg_get_wal_replay_pause_state pg_get_wal_resource_managers pg_has_role pg_hba_file_rules
        pg_ident_file_mappings pg_identify_object pg_identify_object_as_address pg_import_system_collations
        pg_index_column_has_property pg_index_has_property pg_indexam_has_property pg_indexam_progress_phasename
        pg_indexes_size pg_is_in_recovery pg_is_other_temp_schema pg_is_wal_replay_paused
        pg_isolation_test_session_is_blocked pg_jit_available pg_last_committed_xact pg_last_wal_receive_lsn
        pg_last_wal_replay_lsn pg_last_xact_replay_timestamp pg_listening_channels pg_lock_status
        pg_log_backend_memory_contexts pg_logical_emit_message pg_logical_slot_get_binary_changes
        pg_logical_slot_get_changes pg_logical_slot_peek_binary_changes pg_logical_slot_peek_changes
        pg_ls_archive_statusdir pg_ls_dir pg_ls_logdir pg_ls_logicalmapdir pg_ls_logicalsnapdir pg_ls_replslotdir
        pg_ls_tmpdir pg_ls_waldir pg_lsn pg_mcv_list_items pg_my_temp_schema pg_nextoid pg_notification_queue_usage
        pg_notify pg_opclass_is_visible pg_operator_is_visible pg_opfamily_is_visible pg_options_to_table
        pg_partition_ancestors pg_partition_root pg_partition_tree pg_postmaster_start_time pg_prepared_statement
        pg_prepared_xact pg_promote pg_read_binary_file pg_read_file pg_read_file_old pg_relation_filenode
        pg_relation_filepath pg_relation_is_publishable pg_relation_is_updatable pg_relation_size pg_reload_conf
        pg_replication_origin_advance pg_replication_origin_create pg_replication_origin_drop pg_replication_origin_oid
        pg_replication_origin_progress pg_replication_origin_session_is_setup pg_replication_origin_session_progress
        pg_replication_origin_session_reset pg_replication_origin_session_setup pg_replication_origin_xact_reset
        pg_replication_origin_xact_setup pg_replication_slot_advance pg_rotate_logfile pg_rotate_logfile_old
        pg_safe_snapshot_blocking_pids pg_sequence_last_value pg_sequence_parameters pg_settings_get_flags
        pg_show_all_file_settings pg_show_all_settings pg_show_replication_origin_status pg_size_bytes pg_size_pretty
        pg_sleep pg_sleep_for pg_sleep_until pg_snapshot_xip pg_snapshot_xmax pg_snapshot_xmin pg_stat_file
        pg_statistics_obj_is_visible pg_stop_making_pinned_objects pg_switch_wal pg_table_is_visible pg_table_size
        pg_tablespace_databases pg_tablespace_location pg_tablespace_size pg_terminate_backend pg_timezone_abbrevs
        pg_timezone_names pg_total_relation_size pg_trigger_depth pg_try_advisory_lock pg_try_advisory_lock_shared
        pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared pg_ts_config_is_visible pg_ts_dict_is_visible
        pg_ts_parser_is_visible pg_ts_template_is_visible pg_type_is_visible pg_typeof pg_visible_in_snapshot
        pg_wal_lsn_diff pg_wal_replay_pause pg_wal_replay_resume pg_walfile_name pg_walfile_name_offset
        pg_xact_commit_timestamp pg_xact_commit_timestamp_origin pg_xact_status phraseto_tsquery pi plainto_tsquery
        plpgsql_validator point polygon popen position postgresql_fdw_validator pow power query_to_xml
        query_to_xml_and_xmlschema query_to_xmlschema querytree quote_ident quote_literal quote_nullable radians radius
        random range_agg range_intersect_agg range_intersect_agg_transfn range_merge rank regclass regexp_count
        regexp_instr regexp_like regexp_match regexp_matches regexp_replace regexp_split_to_array regexp_split_to_table
        regexp_substr regr_avgx regr_avgy regr_count regr_intercept regr_r2 regr_slope regr_sxx regr_sxy regr_syy repeat
        replace reverse right round row_number row_security_active row_to_json rpad rtrim satisfies_hash_partition scale
        schema_to_xml schema_to_xml_and_xmlschema schema_to_xmlschema session_user set_bit set_byte set_config
        set_masklen setseed setval setweight sha224 sha256 sha384 sha512 shobj_description sign similar_escape
        similar_to_escape sin sind sinh slope spg_poly_quad_compress split_part sqrt statement_timestamp stddev
        stddev_pop stddev_samp string_agg string_to_array string_to_table strip strpos substr substring sum table_to_xml
        table_to_xml_and_xmlschema table_to_xmlschema tan tand tanh text textlen time timeofday timestamp timestamptz
        timetz timezone to_ascii to_char to_date to_hex to_json to_jsonb to_number to_regclass to_regcollation
        to_regnamespace to_regoper to_regoperator to_regproc to_regprocedure to_regrole to_regtype to_timestamp
        to_tsquery to_tsvector transaction_timestamp translate trim_array trim_scale trunc ts_debug ts_delete ts_filter
        ts_headline ts_lexize ts_parse ts_rank ts_rank_cd ts_rewrite ts_stat ts_token_type tsmultirange tsquery_phrase
        tsrange tsrange_subdiff tstzmultirange tstzrange tstzrange_subdiff tsvector_to_array txid_current
        txid_current_if_assigned txid_current_snapshot txid_snapshot_xip txid_snapshot_xmax txid_snapshot_xmin
        txid_status txid_visible_in_snapshot unistr unnest upper upper_inc upper_inf var_pop var_samp varbit varchar
        variance version websearch_to_tsquery width width_bucket xid xml xml_is_well_formed xml_is_well_formed_content
        xml_is_well_formed_document xmlagg xmlcomment xmlexists xmlvalidate xpath xpath_exists
        """)

    static let types = Dialect.words(
        """
        aclitem any anyarray anycompatible anycompatiblearray anycompatiblemultirange anycompatiblenonarray
        anycompatiblerange anyelement anyenum anymultirange anynonarray anyrange bit bool box bpchar bytea char cid cidr
        circle cstring date datemultirange daterange event_trigger fdw_handler float4 float8 gtsvector index_am_handler
        inet int2 int2vector int4 int4multirange int4range int8 int8multirange int8range internal interval json jsonb
        jsonpath language_handler line lseg macaddr macaddr8 money name numeric nummultirange numrange oid oidvector
        path pg_brin_bloom_summary pg_brin_minmax_multi_summary pg_ddl_command pg_dependencies pg_lsn pg_mcv_list
        pg_ndistinct pg_node_tree pg_snapshot point polygon record refcursor regclass regcollation regconfig
        regdictionary regnamespace regoper regoperator regproc regprocedure regrole regtype table_am_handler text tid
        time timestamp timestamptz timetz trigger tsm_handler tsmultirange tsquery tsrange tstzmultirange tstzrange
        tsvector txid_snapshot unknown uuid varbit varchar void xid xid8 xml
        """)

    static let catalogs = Dialect.words(
        """
        pg_aggregate pg_am pg_amop pg_amproc pg_attrdef pg_attribute pg_auth_members pg_authid
        pg_available_extension_versions pg_available_extensions pg_backend_memory_contexts pg_cast pg_class pg_collation
        pg_config pg_constraint pg_conversion pg_cursors pg_database pg_db_role_setting pg_default_acl pg_depend
        pg_description pg_enum pg_event_trigger pg_extension pg_file_settings pg_foreign_data_wrapper pg_foreign_server
        pg_foreign_table pg_group pg_hba_file_rules pg_ident_file_mappings pg_index pg_indexes pg_inherits pg_init_privs
        pg_language pg_largeobject pg_largeobject_metadata pg_locks pg_matviews pg_namespace pg_opclass pg_operator
        pg_opfamily pg_parameter_acl pg_partitioned_table pg_policies pg_policy pg_prepared_statements pg_prepared_xacts
        pg_proc pg_publication pg_publication_namespace pg_publication_rel pg_publication_tables pg_range
        pg_replication_origin pg_replication_origin_status pg_replication_slots pg_rewrite pg_roles pg_rules pg_seclabel
        pg_seclabels pg_sequence pg_sequences pg_settings pg_shadow pg_shdepend pg_shdescription pg_shmem_allocations
        pg_shseclabel pg_stat_activity pg_stat_all_indexes pg_stat_all_tables pg_stat_archiver pg_stat_bgwriter
        pg_stat_database pg_stat_database_conflicts pg_stat_gssapi pg_stat_progress_analyze pg_stat_progress_basebackup
        pg_stat_progress_cluster pg_stat_progress_copy pg_stat_progress_create_index pg_stat_progress_vacuum
        pg_stat_recovery_prefetch pg_stat_replication pg_stat_replication_slots pg_stat_slru pg_stat_ssl
        pg_stat_subscription pg_stat_subscription_stats pg_stat_sys_indexes pg_stat_sys_tables pg_stat_user_functions
        pg_stat_user_indexes pg_stat_user_tables pg_stat_wal pg_stat_wal_receiver pg_stat_xact_all_tables
        pg_stat_xact_sys_tables pg_stat_xact_user_functions pg_stat_xact_user_tables pg_statio_all_indexes
        pg_statio_all_sequences pg_statio_all_tables pg_statio_sys_indexes pg_statio_sys_sequences pg_statio_sys_tables
        pg_statio_user_indexes pg_statio_user_sequences pg_statio_user_tables pg_statistic pg_statistic_ext
        pg_statistic_ext_data pg_stats pg_stats_ext pg_stats_ext_exprs pg_subscription pg_subscription_rel pg_tables
        pg_tablespace pg_timezone_abbrevs pg_timezone_names pg_transform pg_trigger pg_ts_config pg_ts_config_map
        pg_ts_dict pg_ts_parser pg_ts_template pg_type pg_user pg_user_mapping pg_user_mappings pg_views
        """)

    static let informationSchema = Dialect.words(
        """
        administrable_role_authorizations applicable_roles attributes character_sets check_constraint_routine_usage
        check_constraints collation_character_set_applicability collations column_column_usage column_domain_usage
        column_options column_privileges column_udt_usage columns constraint_column_usage constraint_table_usage
        data_type_privileges domain_constraints domain_udt_usage domains element_types enabled_roles
        foreign_data_wrapper_options foreign_data_wrappers foreign_server_options foreign_servers foreign_table_options
        foreign_tables information_schema_catalog_name key_column_usage parameters referential_constraints
        role_column_grants role_routine_grants role_table_grants role_udt_grants role_usage_grants routine_column_usage
        routine_privileges routine_routine_usage routine_sequence_usage routine_table_usage routines schemata sequences
        sql_features sql_implementation_info sql_parts sql_sizing table_constraints table_privileges tables transforms
        triggered_update_columns triggers udt_privileges usage_privileges user_defined_types user_mapping_options
        user_mappings view_column_usage view_routine_usage view_table_usage views
        """)

    static let settings = Dialect.words(
        """
        allow_in_place_tablespaces allow_system_table_mods application_name archive_cleanup_command archive_command
        archive_library archive_mode archive_timeout array_nulls authentication_timeout autovacuum
        autovacuum_analyze_scale_factor autovacuum_analyze_threshold autovacuum_freeze_max_age autovacuum_max_workers
        autovacuum_multixact_freeze_max_age autovacuum_naptime autovacuum_vacuum_cost_delay autovacuum_vacuum_cost_limit
        autovacuum_vacuum_insert_scale_factor autovacuum_vacuum_insert_threshold autovacuum_vacuum_scale_factor
        autovacuum_vacuum_threshold autovacuum_work_mem backend_flush_after backslash_quote backtrace_functions
        bgwriter_delay bgwriter_flush_after bgwriter_lru_maxpages bgwriter_lru_multiplier block_size bonjour
        bonjour_name bytea_output check_function_bodies checkpoint_completion_target checkpoint_flush_after
        checkpoint_timeout checkpoint_warning client_connection_check_interval client_encoding client_min_messages
        cluster_name commit_delay commit_siblings compute_query_id config_file constraint_exclusion cpu_index_tuple_cost
        cpu_operator_cost cpu_tuple_cost cursor_tuple_fraction data_checksums data_directory data_directory_mode
        data_sync_retry datestyle db_user_namespace deadlock_timeout debug_assertions debug_discard_caches
        debug_pretty_print debug_print_parse debug_print_plan debug_print_rewritten default_statistics_target
        default_table_access_method default_tablespace default_text_search_config default_toast_compression
        default_transaction_deferrable default_transaction_isolation default_transaction_read_only dynamic_library_path
        dynamic_shared_memory_type effective_cache_size effective_io_concurrency enable_async_append enable_bitmapscan
        enable_gathermerge enable_hashagg enable_hashjoin enable_incremental_sort enable_indexonlyscan enable_indexscan
        enable_material enable_memoize enable_mergejoin enable_nestloop enable_parallel_append enable_parallel_hash
        enable_partition_pruning enable_partitionwise_aggregate enable_partitionwise_join enable_seqscan enable_sort
        enable_tidscan escape_string_warning event_source exit_on_error extension_destdir external_pid_file
        extra_float_digits force_parallel_mode from_collapse_limit fsync full_page_writes geqo geqo_effort
        geqo_generations geqo_pool_size geqo_seed geqo_selection_bias geqo_threshold gin_fuzzy_search_limit
        gin_pending_list_limit hash_mem_multiplier hba_file hot_standby hot_standby_feedback huge_page_size huge_pages
        ident_file idle_in_transaction_session_timeout idle_session_timeout ignore_checksum_failure ignore_invalid_pages
        ignore_system_indexes in_hot_standby integer_datetimes intervalstyle jit jit_above_cost jit_debugging_support
        jit_dump_bitcode jit_expressions jit_inline_above_cost jit_optimize_above_cost jit_profiling_support
        jit_provider jit_tuple_deforming join_collapse_limit krb_caseins_users krb_server_keyfile lc_collate lc_ctype
        lc_messages lc_monetary lc_numeric lc_time listen_addresses lo_compat_privileges local_preload_libraries
        lock_timeout log_autovacuum_min_duration log_checkpoints log_connections log_destination log_directory
        log_disconnections log_duration log_error_verbosity log_executor_stats log_file_mode log_filename log_hostname
        log_line_prefix log_lock_waits log_min_duration_sample log_min_duration_statement log_min_error_statement
        log_min_messages log_parameter_max_length log_parameter_max_length_on_error log_parser_stats log_planner_stats
        log_recovery_conflict_waits log_replication_commands log_rotation_age log_rotation_size
        log_startup_progress_interval log_statement log_statement_sample_rate log_statement_stats log_temp_files
        log_timezone log_transaction_sample_rate log_truncate_on_rotation logging_collector logical_decoding_work_mem
        maintenance_io_concurrency maintenance_work_mem max_connections max_files_per_process max_function_args
        max_identifier_length max_index_keys max_locks_per_transaction max_logical_replication_workers
        max_parallel_maintenance_workers max_parallel_workers max_parallel_workers_per_gather max_pred_locks_per_page
        max_pred_locks_per_relation max_pred_locks_per_transaction max_prepared_transactions max_replication_slots
        max_slot_wal_keep_size max_stack_depth max_standby_archive_delay max_standby_streaming_delay
        max_sync_workers_per_subscription max_wal_senders max_wal_size max_worker_processes min_dynamic_shared_memory
        min_parallel_index_scan_size min_parallel_table_scan_size min_wal_size old_snapshot_threshold
        parallel_leader_participation parallel_setup_cost parallel_tuple_cost password_encryption plan_cache_mode port
        post_auth_delay pre_auth_delay primary_conninfo primary_slot_name promote_trigger_file quote_all_identifiers
        random_page_cost recovery_end_command recovery_init_sync_method recovery_min_apply_delay recovery_prefetch
        recovery_target recovery_target_action recovery_target_inclusive recovery_target_lsn recovery_target_name
        recovery_target_time recovery_target_timeline recovery_target_xid recursive_worktable_factor
        remove_temp_files_after_crash restart_after_crash restore_command restrict_nonsystem_relation_kind row_security
        search_path segment_size seq_page_cost server_encoding server_version server_version_num
        session_preload_libraries session_replication_role shared_buffers shared_memory_size
        shared_memory_size_in_huge_pages shared_memory_type shared_preload_libraries ssl ssl_ca_file ssl_cert_file
        ssl_ciphers ssl_crl_dir ssl_crl_file ssl_dh_params_file ssl_ecdh_curve ssl_key_file ssl_library
        ssl_max_protocol_version ssl_min_protocol_version ssl_passphrase_command ssl_passphrase_command_supports_reload
        ssl_prefer_server_ciphers standard_conforming_strings statement_timeout stats_fetch_consistency
        superuser_reserved_connections synchronize_seqscans synchronous_commit synchronous_standby_names syslog_facility
        syslog_ident syslog_sequence_numbers syslog_split_messages tcp_keepalives_count tcp_keepalives_idle
        tcp_keepalives_interval tcp_user_timeout temp_buffers temp_file_limit temp_tablespaces timezone
        timezone_abbreviations trace_notify trace_recovery_messages trace_sort track_activities
        track_activity_query_size track_commit_timestamp track_counts track_functions track_io_timing
        track_wal_io_timing transaction_deferrable transaction_isolation transaction_read_only transform_null_equals
        unix_socket_directories unix_socket_group unix_socket_permissions update_process_title vacuum_cost_delay
        vacuum_cost_limit vacuum_cost_page_dirty vacuum_cost_page_hit vacuum_cost_page_miss vacuum_defer_cleanup_age
        vacuum_failsafe_age vacuum_freeze_min_age vacuum_freeze_table_age vacuum_multixact_failsafe_age
        vacuum_multixact_freeze_min_age vacuum_multixact_freeze_table_age wal_block_size wal_buffers wal_compression
        wal_consistency_checking wal_decode_buffer_size wal_init_zero wal_keep_size wal_level wal_log_hints
        wal_receiver_create_temp_slot wal_receiver_status_interval wal_receiver_timeout wal_recycle
        wal_retrieve_retry_interval wal_segment_size wal_sender_timeout wal_skip_threshold wal_sync_method
        wal_writer_delay wal_writer_flush_after work_mem xmlbinary xmloption zero_damaged_pages
        """)
}
