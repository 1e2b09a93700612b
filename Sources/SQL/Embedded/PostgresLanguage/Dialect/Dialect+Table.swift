/// The operators, functions and casts of the embedded database, by their types. It is closed: see
/// docs/decisions/0095-a-fixed-dialect.md. `Tests/Python/Dialect` reads this file, and holds each row to PostgreSQL.
///
/// A line has names, a colon, and signatures that semicolons separate. `...` repeats the last type. `text` stands for all
/// kinds of text, and `inet` for `cidr` too. An argument also matches a type to which `implicitCasts` lead.
extension Dialect {
    static let operators = """
        = <> < > <= >=: bool, bool; int8, int8; numeric, numeric; float8, float8; text, text; bytea, bytea; uuid, uuid
        = <> < > <= >=: date, date; time, time; timetz, timetz; timestamp, timestamp; timestamptz, timestamptz
        = <> < > <= >=: interval, interval; jsonb, jsonb; inet, inet; macaddr, macaddr; anyarray, anyarray; anyenum, anyenum
        + - * / %: int2, int2; int4, int4; int8, int8; numeric, numeric
        + - * /: float4, float4; float8, float8
        + - @: int2; int4; int8; numeric; float4; float8
        ^: numeric, numeric; float8, float8
        |/ ||/: float8
        & | #: int2, int2; int4, int4; int8, int8
        << >>: int2, int4; int4, int4; int8, int4
        ~: int2; int4; int8
        + -: date, int4; date, interval; timestamp, interval; timestamptz, interval; time, interval; interval, interval
        +: int4, date; date, time; interval, date; interval, timestamp; interval, timestamptz; interval, time
        -: date, date; timestamp, timestamp; timestamptz, timestamptz; time, time; interval
        * /: interval, float8
        *: float8, interval
        ||: text, text; text, anynonarray; anynonarray, text; bytea, bytea; jsonb, jsonb
        ||: anycompatiblearray, anycompatiblearray; anycompatiblearray, anycompatible; anycompatible, anycompatiblearray
        ~~ !~~ ~~* !~~* ~ !~ ~* !~*: text, text
        ~~ !~~: bytea, bytea
        -> ->>: json, text; json, int4; jsonb, text; jsonb, int4
        #> #>>: json, text[]; jsonb, text[]
        -: jsonb, text; jsonb, int4; jsonb, text[]
        #- ?| ?&: jsonb, text[]
        ?: jsonb, text
        @> <@: jsonb, jsonb
        @> <@ &&: anyarray, anyarray
        """

    static let functions = """
        abs: int2; int4; int8; numeric; float4; float8
        ceil ceiling floor round trunc sign sqrt exp ln log log10: numeric; float8
        round trunc: numeric, int4
        acos asin atan cos sin tan cot cosh sinh tanh acosh asinh atanh degrees radians cbrt: float8
        atan2 power pow: float8, float8
        power pow log div mod: numeric, numeric
        mod: int2, int2
        mod gcd lcm: int4, int4; int8, int8
        to_hex: int4; int8
        factorial: int8
        scale min_scale trim_scale: numeric
        width_bucket: numeric, numeric, numeric, int4; float8, float8, float8, int4
        pi random now transaction_timestamp statement_timestamp clock_timestamp gen_random_uuid uuid_generate_v4:
        lower upper initcap reverse ascii length char_length character_length octet_length bit_length md5: text
        btrim ltrim rtrim quote_ident: text
        quote_literal quote_nullable: text; anyelement
        btrim ltrim rtrim strpos position starts_with to_number to_date to_timestamp: text, text
        left right repeat lpad rpad substr substring: text, int4
        lpad rpad: text, int4, text
        substr substring: text, int4, int4; bytea, int4; bytea, int4, int4
        substring: text, text
        overlay: text, text, int4; text, text, int4, int4; bytea, bytea, int4; bytea, bytea, int4, int4
        replace translate: text, text, text
        split_part: text, text, int4
        chr: int4
        concat num_nulls num_nonnulls: any...
        concat_ws format: text, any...
        format: text
        regexp_match regexp_matches regexp_like regexp_split_to_array regexp_split_to_table: text, text; text, text, text
        regexp_count regexp_instr regexp_substr: text, text; text, text, int4
        regexp_count: text, text, int4, text
        regexp_instr regexp_substr: text, text, int4, int4
        regexp_instr: text, text, int4, int4, int4; text, text, int4, int4, int4, text
        regexp_instr: text, text, int4, int4, int4, text, int4
        regexp_substr: text, text, int4, int4, text; text, text, int4, int4, text, int4
        regexp_replace: text, text, text; text, text, text, text; text, text, text, int4; text, text, text, int4, int4
        regexp_replace: text, text, text, int4, int4, text
        length octet_length bit_length bit_count md5 sha224 sha256 sha384 sha512: bytea
        btrim ltrim rtrim position: bytea, bytea
        encode digest convert_from: bytea, text
        decode digest convert_to: text, text
        get_byte: bytea, int4
        get_bit: bytea, int8
        set_byte: bytea, int4, int4
        set_bit: bytea, int8, int4
        date: text; date; timestamp; timestamptz
        age: timestamp; timestamptz; timestamp, timestamp; timestamptz, timestamptz
        date_trunc date_part extract: text, timestamp; text, timestamptz; text, interval
        date_part extract: text, date; text, time
        date_trunc: text, timestamptz, text
        date_bin: interval, timestamp, timestamp; interval, timestamptz, timestamptz
        timezone: text, timestamp; text, timestamptz; interval, timestamp; interval, timestamptz
        isfinite: date; timestamp; timestamptz; interval
        justify_days justify_hours justify_interval: interval
        make_date: int4, int4, int4
        make_time: int4, int4, float8
        make_timestamp make_timestamptz: int4, int4, int4, int4, int4, float8
        make_timestamptz: int4, int4, int4, int4, int4, float8, text
        make_interval: ; int4; int4, int4; int4, int4, int4; int4, int4, int4, int4; int4, int4, int4, int4, int4
        make_interval: int4, int4, int4, int4, int4, int4; int4, int4, int4, int4, int4, int4, float8
        to_timestamp: float8
        to_char: timestamp, text; timestamptz, text; interval, text; int4, text; int8, text; numeric, text; float8, text
        overlaps: timestamptz, timestamptz, timestamptz, timestamptz; timestamptz, interval, timestamptz, interval
        overlaps: timestamptz, timestamptz, timestamptz, interval; timestamptz, interval, timestamptz, timestamptz
        overlaps: time, time, time, time; time, interval, time, interval; time, time, time, interval
        overlaps: time, interval, time, time
        cardinality array_ndims array_dims unnest: anyarray
        array_length array_lower array_upper trim_array generate_subscripts: anyarray, int4
        generate_subscripts: anyarray, int4, bool
        array_append array_remove array_position array_positions: anycompatiblearray, anycompatible
        array_position: anycompatiblearray, anycompatible, int4
        array_prepend: anycompatible, anycompatiblearray
        array_replace: anycompatiblearray, anycompatible, anycompatible
        array_cat: anycompatiblearray, anycompatiblearray
        array_to_string: anyarray, text; anyarray, text, text
        string_to_array: text, text; text, text, text
        generate_series: int4, int4; int8, int8; numeric, numeric; int4, int4, int4; int8, int8, int8
        generate_series: numeric, numeric, numeric; timestamp, timestamp, interval; timestamptz, timestamptz, interval
        to_json to_jsonb: anyelement
        array_to_json: anyarray; anyarray, bool
        json_build_object jsonb_build_object json_build_array jsonb_build_array: ; any...
        json_typeof json_array_length json_array_elements json_array_elements_text json_object_keys: json
        jsonb_typeof jsonb_array_length jsonb_array_elements jsonb_array_elements_text jsonb_object_keys: jsonb
        json_each json_each_text json_to_record json_to_recordset: json
        jsonb_each jsonb_each_text jsonb_to_record jsonb_to_recordset jsonb_strip_nulls jsonb_pretty: jsonb
        json_extract_path json_extract_path_text: json, text...
        jsonb_extract_path jsonb_extract_path_text: jsonb, text...
        jsonb_set jsonb_insert: jsonb, text[], jsonb; jsonb, text[], jsonb, bool
        count: ; any
        sum avg stddev stddev_pop stddev_samp variance var_pop var_samp min max: int2; int4; int8; numeric; float4; float8
        sum avg min max: interval
        min max: text; date; time; timetz; timestamp; timestamptz; inet; anyenum
        bool_and bool_or every: bool
        bit_and bit_or bit_xor: int2; int4; int8
        array_agg: anynonarray
        json_agg jsonb_agg first_value last_value lag lead: anyelement
        json_object_agg jsonb_object_agg: any, any
        string_agg: text, text; bytea, bytea
        row_number rank dense_rank percent_rank cume_dist:
        ntile: int4
        lag lead nth_value: anyelement, int4
        lag lead: anycompatible, int4, anycompatible
        pg_typeof: any
        pg_sleep: float8
        pg_size_pretty: int8; numeric
        pg_notify: text, text
        pg_advisory_lock pg_advisory_lock_shared pg_advisory_xact_lock pg_advisory_xact_lock_shared: int8; int4, int4
        pg_try_advisory_lock pg_try_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_shared: int8; int4, int4
        pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared: int8; int4, int4
        pg_cancel_backend pg_terminate_backend: int4
        current_setting: text; text, bool
        set_config: text, text, bool
        """

    /// These take rows, ordered sets, or the catalog's own types, which have no signatures here.
    static let functionsByName = """
        row_to_json percentile_cont percentile_disc mode nextval currval setval lastval version current_database
        current_schema current_schemas format_type to_regtype to_regclass acldefault obj_description col_description
        shobj_description has_table_privilege has_schema_privilege has_database_privilege has_column_privilege
        pg_get_expr pg_get_userbyid pg_get_viewdef pg_get_indexdef pg_get_constraintdef pg_get_serial_sequence
        pg_get_partkeydef pg_get_statisticsobjdef_columns pg_get_function_result pg_get_function_arguments
        pg_get_triggerdef pg_get_ruledef pg_get_keywords pg_tablespace_location pg_options_to_table
        pg_partition_ancestors pg_database_size pg_table_size pg_relation_size pg_indexes_size pg_total_relation_size
        pg_my_temp_schema pg_is_other_temp_schema pg_encoding_to_char pg_is_in_recovery pg_relation_is_publishable
        pg_stat_clear_snapshot pg_backend_pid pg_advisory_unlock_all _pg_expandarray pg_table_is_visible
        pg_type_is_visible pg_function_is_visible pg_operator_is_visible pg_opclass_is_visible pg_opfamily_is_visible
        pg_collation_is_visible pg_conversion_is_visible pg_statistics_obj_is_visible pg_ts_config_is_visible
        pg_ts_dict_is_visible pg_ts_parser_is_visible pg_ts_template_is_visible
        """

    /// The source comes before the colon. Any type can also be cast to and from text, and an array like its elements.
    static let casts = """
        int2 int4 int8 numeric float4 float8 jsonb: int2; int4; int8; numeric; float4; float8
        int4 jsonb: bool
        bool: int4
        date timestamp timestamptz: date; timestamp; timestamptz
        timestamp timestamptz timetz interval: time
        timestamptz time: timetz
        time: interval
        json jsonb: json; jsonb
        """

    static let implicitCasts = """
        int2: int4; int8; numeric; float4; float8
        int4: int8; numeric; float4; float8
        int8: numeric; float4; float8
        numeric: float4; float8
        float4: float8
        date: timestamp; timestamptz
        timestamp: timestamptz
        time: interval; timetz
        """

    // MARK: What PostgreSQL has, and this database refuses

    static let absentOperators = """
        ^@ ~<~ ~<=~ ~>~ ~>=~ @@: text, text
        @@ @?: jsonb, jsonpath
        +: time, date; date, timetz; timetz, date; timetz, interval; interval, timetz; time, timestamp; time, timestamptz
        + -: timestamp, time; timestamptz, time; inet, int8
        -: date, time; timetz, interval; timetz, time; interval, time; inet, inet
        +: int8, inet; time, timetz; timetz, time
        * /: time, float8
        *: float8, time
        << <<= >> >>= && & |: inet, inet
        & |: macaddr, macaddr
        ~: inet; macaddr
        """

    static let absentFunctions = """
        gcd lcm: numeric, numeric
        min max array_agg: anyarray
        date_part extract timezone: text, timetz
        timezone: interval, timetz; text, time; interval, time
        trunc: macaddr
        overlaps: timetz, timetz, timetz, timetz; timestamptz, time, timestamptz, time
        overlaps: timestamptz, time, timestamptz, timestamptz; timestamptz, timestamptz, timestamptz, time
        overlaps: timestamptz, time, timestamptz, interval; timestamptz, interval, timestamptz, time
        width_bucket: anycompatible, anycompatiblearray
        substring: text, text, text
        length: bytea, text
        pg_terminate_backend: int4, int8
        """

    // MARK: Exceptions

    /// PostgreSQL refuses these or answers otherwise, and release 0.9.0 answered as their authors meant. They run with a
    /// warning. `printed` is any type whose stored form is its text. A comparison of text with a number needs a column:
    /// see `Dialect.comparesAsMeant`.
    static let toleratedOperators = """
        = <> < > <= >=: text, printed; printed, text; bool, float8; float8, bool; jsonb, float8; float8, jsonb
        = <>: json, json; json, jsonb; jsonb, json; xml, xml
        + - * / %: text, float8; float8, text; bool, float8; float8, bool; bool, bool
        %: float8, float8
        -: text
        & | # << >>: numeric, numeric
        + -: date, int8
        +: int8, date
        ||: printed, printed; inet, text; text, inet; macaddr, text; text, macaddr
        ~~ !~~ ~~* !~~* ~ !~ ~* !~*: printed, printed
        -> ->>: json, int8; jsonb, int8
        @> <@: json, json; json, jsonb; jsonb, json; jsonb, text; text, jsonb; text, text; anyarray, text
        &&: anyarray, text
        ?: json, text; text, text
        """

    static let toleratedFunctions = """
        abs round ceil ceiling floor sqrt: text
        round trunc: text, int4
        mod log: float8, float8
        string_agg: bool, text
        jsonb_set jsonb_insert: jsonb, text[], float8; jsonb, text[], float8, bool
        min max: macaddr; any, any...
        date: any...
        """

    /// What the argument of a function may be in place of the types after the colon.
    static let toleratedArguments = """
        printed: text
        int8 numeric float4 float8: int4; int8
        text: json; jsonb; bytea; date; timestamp; timestamptz; interval; anyarray; text[]
        json jsonb: json; jsonb
        int4: bool
        timestamptz: timestamp
        """

    static let toleratedCasts = """
        bool json: int2; int4; int8; numeric; float4; float8
        int2 int8 json: bool
        int2 int4 int8 numeric float4 float8: json; jsonb
        inet macaddr: text
        """

    /// Drivers declare a parameter as a text or as bytes if they do not know its type, as for a NULL. Where a statement
    /// fits the table only without such declarations, the parameters are cast to the types that their places ask for.
    static func isConvertible(parameterOf type: DialectType) -> Bool {
        type == .scalar(.text) || type == .scalar(.bytea)
    }

    /// The constant 0 stands for no length of time, or for a time before all others.
    static func takesZero(_ type: DialectType) -> Bool {
        [.scalar(.interval), .scalar(.date), .scalar(.timestamp), .scalar(.timestamptz)].contains(type)
    }

    /// SQLite's own. Those of the translator, which begin with `pg_`, are tolerated too: dumps of 0.9.0 call them.
    static let toleratedFunctionsByName = """
        changes char datetime glob group_concat hex ifnull iif instr json json_array json_extract json_group_array
        json_group_object json_insert json_patch json_quote json_remove json_replace json_set json_type json_valid
        julianday last_insert_rowid like likelihood likely log2 match printf quote randomblob soundex sqlite_source_id
        sqlite_version sqlite_compileoption_get sqlite_compileoption_used strftime time total total_changes trim typeof
        unicode unixepoch unlikely zeroblob bm25 highlight snippet matchinfo offsets optimize rtreecheck rtreedepth
        rtreenode array_position_typed array_positions_typed array_remove_typed array_replace_typed
        """
}
