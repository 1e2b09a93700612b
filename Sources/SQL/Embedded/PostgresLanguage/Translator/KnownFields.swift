/// The fields of PostgreSQL's parse tree that a statement may use. `FieldCheck` refuses every other field and every other kind of
/// message, so a clause is never ignored because nobody thought of it.
struct KnownFields {
    /// The translator consumes these, and the messages in them are checked in turn.
    var read: String
    /// These are accepted whatever they hold: they cannot change a result here, or are checked when they are used.
    var accepted = ""

    /// By the name of the message. `location` is accepted everywhere.
    static let all: [String: KnownFields] = queries.merging(expressions) { $1 }.merging(definitions) { $1 }.merging(
        sessions
    ) { $1 }

    private static let queries: [String: KnownFields] = [
        "SelectStmt": .init(
            read: """
                distinct_clause into_clause target_list from_clause where_clause group_clause group_distinct having_clause \
                window_clause values_lists sort_clause limit_offset limit_count limit_option locking_clause with_clause op all larg rarg
                """),
        "InsertStmt": .init(read: "relation cols select_stmt on_conflict_clause returning_list with_clause override"),
        "UpdateStmt": .init(read: "relation target_list where_clause from_clause returning_list with_clause"),
        "DeleteStmt": .init(read: "relation using_clause where_clause returning_list with_clause"),
        "MergeStmt": .init(read: "relation source_relation join_condition merge_when_clauses with_clause"),
        "MergeWhenClause": .init(read: "matched command_type override condition target_list values"),
        "OnConflictClause": .init(read: "action infer target_list where_clause"),
        "InferClause": .init(read: "index_elems where_clause conname"),
        "MultiAssignRef": .init(read: "source colno ncolumns"),
        "CopyStmt": .init(read: "relation query attlist is_from is_program filename options"),
        // No table inherits, so ONLY changes nothing.
        "RangeVar": .init(read: "catalogname schemaname relname relpersistence alias", accepted: "inh"),
        "Alias": .init(read: "aliasname colnames"),
        "JoinExpr": .init(read: "jointype is_natural larg rarg using_clause quals"),
        "RangeSubselect": .init(read: "lateral subquery alias"),
        // Every function in FROM is lateral.
        "RangeFunction": .init(read: "ordinality is_rowsfrom functions alias coldeflist", accepted: "lateral"),
        "WithClause": .init(read: "ctes recursive"),
        "CommonTableExpr": .init(read: "ctename aliascolnames ctematerialized ctequery"),
        // The right to write is the strongest lock, on all tables.
        "LockingClause": .init(read: "wait_policy", accepted: "locked_rels strength"),
        "ResTarget": .init(read: "name val"),
        "SortBy": .init(read: "node sortby_dir sortby_nulls use_op"),
        "WindowDef": .init(read: "name refname partition_clause order_clause frame_options start_offset end_offset"),
        "GroupingSet": .init(read: "kind content"),
    ]

    private static let expressions: [String: KnownFields] = [
        "List": .init(read: "items"), "String": .init(read: "sval"), "Integer": .init(read: "ival"),
        "Float": .init(read: "fval"), "Boolean": .init(read: "boolval"), "AStar": .init(read: ""),
        "AConst": .init(read: "isnull", accepted: "ival fval boolval sval bsval"),
        "ParamRef": .init(read: "number"),
        "ColumnRef": .init(read: "fields"),
        "TypeCast": .init(read: "arg type_name"),
        "TypeName": .init(read: "names typmods array_bounds", accepted: "typemod"),
        "AExpr": .init(read: "kind name lexpr rexpr"),
        "BoolExpr": .init(read: "boolop args"),
        "NullTest": .init(read: "arg nulltesttype"),
        "BooleanTest": .init(read: "arg booltesttype"),
        "SubLink": .init(read: "sub_link_type testexpr oper_name subselect"),
        "CaseExpr": .init(read: "arg args defresult"),
        "CaseWhen": .init(read: "expr result"),
        "CoalesceExpr": .init(read: "args"),
        "MinMaxExpr": .init(read: "op args"),
        "SQLValueFunction": .init(read: "op typmod"),
        // Which of these a function consumes is checked for each call: see `CallClauses`.
        "FuncCall": .init(
            read: "funcname args agg_order agg_filter over agg_within_group agg_star agg_distinct func_variadic",
            accepted: "funcformat"),
        "NamedArgExpr": .init(read: "arg name", accepted: "argnumber"),
        "GroupingFunc": .init(read: "args"),
        "AArrayExpr": .init(read: "elements"),
        "RowExpr": .init(read: "args", accepted: "row_format"),
        "CollateClause": .init(read: "arg collname"),
        "AIndirection": .init(read: "arg indirection"),
        "AIndices": .init(read: "uidx"),
        "SetToDefault": .init(read: ""),
    ]

    /// What is accepted here says how or where PostgreSQL stores something, or who owns it.
    private static let definitions: [String: KnownFields] = [
        "CreateStmt": .init(
            read: "relation table_elts oncommit if_not_exists", accepted: "options tablespacename access_method"),
        "ColumnDef": .init(
            read: "colname type_name raw_default coll_clause constraints", accepted: "is_local compression"),
        "Constraint": .init(
            read: """
                contype conname deferrable initdeferred raw_expr generated_when keys options pktable fk_attrs pk_attrs fk_matchtype \
                fk_upd_action fk_del_action skip_validation
                """, accepted: "initially_valid is_no_inherit including indexspace"),
        "TableLikeClause": .init(read: "relation options"),
        "DefElem": .init(read: "defname arg", accepted: "defaction"),
        "AlterTableStmt": .init(read: "relation cmds objtype missing_ok"),
        "AlterTableCmd": .init(read: "subtype name def behavior missing_ok", accepted: "newowner"),
        "IndexStmt": .init(
            read: "idxname relation index_params where_clause unique if_not_exists",
            accepted: "access_method table_space index_including_params options concurrent"),
        // All of PostgreSQL's built-in collations agree on which texts are equal.
        "IndexElem": .init(read: "name expr ordering", accepted: "collation opclass opclassopts nulls_ordering"),
        "DropStmt": .init(read: "objects remove_type behavior missing_ok", accepted: "concurrent"),
        "RenameStmt": .init(
            read: "rename_type relation subname newname missing_ok", accepted: "relation_type behavior"),
        // A view cannot be written through, so there is no row to check.
        "ViewStmt": .init(read: "view aliases query replace", accepted: "options with_check_option"),
        "CreateTableAsStmt": .init(read: "query into objtype if_not_exists"),
        "IntoClause": .init(
            read: "rel col_names on_commit skip_data", accepted: "access_method options table_space_name"),
        "RefreshMatViewStmt": .init(read: "skip_data relation", accepted: "concurrent"),
        "TruncateStmt": .init(read: "relations restart_seqs behavior"),
        "CreateSeqStmt": .init(read: "sequence options if_not_exists"),
        "AlterSeqStmt": .init(read: "sequence options missing_ok"),
        "CreateEnumStmt": .init(read: "type_name", accepted: "vals"),
        "AlterEnumStmt": .init(
            read: "type_name old_val new_val new_val_neighbor new_val_is_after skip_if_new_val_exists"),
        "CreateSchemaStmt": .init(read: "schemaname if_not_exists", accepted: "authrole"),
        "CreateExtensionStmt": .init(read: "extname", accepted: "if_not_exists options"),
        "CommentStmt": .init(read: "objtype comment", accepted: "object"),
        "AlterOwnerStmt": .init(read: "", accepted: "object_type relation object newowner"),
        "GrantStmt": .init(
            read: "is_grant", accepted: "targtype objtype objects privileges grantees grant_option grantor behavior"),
        "CreatedbStmt": .init(read: "dbname options"),
        // The only option is FORCE, and dropping a database always ends its sessions.
        "DropdbStmt": .init(read: "dbname missing_ok", accepted: "options"),
    ]

    private static let sessions: [String: KnownFields] = [
        "TransactionStmt": .init(read: "kind options savepoint_name"),
        "VariableSetStmt": .init(read: "kind name args is_local"),
        "VariableShowStmt": .init(read: "name"),
        "PrepareStmt": .init(read: "name argtypes", accepted: "query"),
        "ExecuteStmt": .init(read: "name params"),
        "DeallocateStmt": .init(read: "name"),
        "DiscardStmt": .init(read: "target"),
        "ExplainStmt": .init(read: "query options"),
        "VacuumStmt": .init(read: "is_vacuumcmd", accepted: "options rels"),
        "CheckPointStmt": .init(read: ""),
        "ListenStmt": .init(read: "conditionname"),
        "UnlistenStmt": .init(read: "conditionname"),
        "NotifyStmt": .init(read: "conditionname payload"),
        "DeclareCursorStmt": .init(read: "portalname options query"),
        "FetchStmt": .init(read: "direction how_many portalname ismove"),
        "ClosePortalStmt": .init(read: "portalname"),
        // A constraint is checked when its definition says, so it always holds by the commit.
        "ConstraintsSetStmt": .init(read: "constraints deferred", accepted: ""),
        "LockStmt": .init(read: "mode nowait", accepted: "relations"),
    ]

    /// How SQL spells some of the fields that are refused.
    static let spellings = [
        "nulls_not_distinct": "NULLS NOT DISTINCT", "fk_del_set_cols": "a column list after ON DELETE SET",
        "join_using_alias": "an alias after USING", "indirection": "an assignment to an element or a field",
        "of_typename": "CREATE TABLE … OF", "setof": "SETOF", "pct_type": "%TYPE", "indexname": "USING INDEX",
        "where_clause": "WHERE in this statement", "fdwoptions": "OPTIONS of a column",
    ]
}
