import CPgQuery

/// PostgreSQL's own parser gives the tree as C structures. Here is what makes them short to read, and safe whatever a client
/// writes: `CREATE TABLE t AS EXECUTE p` has another statement where nearly always a query stands.
typealias Node = UnsafeMutablePointer<PgQuery__Node>

protocol MessagePointer {
    associatedtype Message
    var message: Message { get }
}

extension UnsafeMutablePointer: MessagePointer {
    var message: Pointee { self.pointee }
}

extension Optional where Wrapped: MessagePointer {
    /// A message that is not there reads as an empty one, as protobuf has it.
    var pointee: Wrapped.Message { self.map(\.message) ?? emptyMessage() }
}

/// All zero: no fields, and of no kind. For C structures alone.
private func emptyMessage<Message>() -> Message {
    withUnsafeTemporaryAllocation(
        byteCount: MemoryLayout<Message>.size, alignment: MemoryLayout<Message>.alignment
    ) { bytes in
        bytes.initializeMemory(as: UInt8.self, repeating: 0)
        return bytes.load(as: Message.self)
    }
}

/// What a node holds: empty where it is of another kind. In C it is a union, which gives any kind's bytes as any other's.
extension UnsafeMutablePointer where Pointee == PgQuery__Node {
    var list: PgQuery__List { self.read(PG_QUERY__NODE__NODE_LIST, self.pointee.list) }
    var constantNode: PgQuery__AConst { self.read(PG_QUERY__NODE__NODE_A_CONST, self.pointee.a_const) }
    var target: PgQuery__ResTarget { self.read(PG_QUERY__NODE__NODE_RES_TARGET, self.pointee.res_target) }
    var columnReference: PgQuery__ColumnRef { self.read(PG_QUERY__NODE__NODE_COLUMN_REF, self.pointee.column_ref) }
    var constraint: PgQuery__Constraint { self.read(PG_QUERY__NODE__NODE_CONSTRAINT, self.pointee.constraint) }
    var option: PgQuery__DefElem { self.read(PG_QUERY__NODE__NODE_DEF_ELEM, self.pointee.def_elem) }
    var cast: PgQuery__TypeCast { self.read(PG_QUERY__NODE__NODE_TYPE_CAST, self.pointee.type_cast) }
    var sortKey: PgQuery__SortBy { self.read(PG_QUERY__NODE__NODE_SORT_BY, self.pointee.sort_by) }
    var columnDefinition: PgQuery__ColumnDef { self.read(PG_QUERY__NODE__NODE_COLUMN_DEF, self.pointee.column_def) }
    var typeName: PgQuery__TypeName { self.read(PG_QUERY__NODE__NODE_TYPE_NAME, self.pointee.type_name) }
    var indexElement: PgQuery__IndexElem { self.read(PG_QUERY__NODE__NODE_INDEX_ELEM, self.pointee.index_elem) }
    var call: PgQuery__FuncCall { self.read(PG_QUERY__NODE__NODE_FUNC_CALL, self.pointee.func_call) }
    var indices: PgQuery__AIndices { self.read(PG_QUERY__NODE__NODE_A_INDICES, self.pointee.a_indices) }
    var window: PgQuery__WindowDef { self.read(PG_QUERY__NODE__NODE_WINDOW_DEF, self.pointee.window_def) }
    var rangeVariable: PgQuery__RangeVar { self.read(PG_QUERY__NODE__NODE_RANGE_VAR, self.pointee.range_var) }
    var namedArgument: PgQuery__NamedArgExpr {
        self.read(PG_QUERY__NODE__NODE_NAMED_ARG_EXPR, self.pointee.named_arg_expr)
    }
    var multipleAssignment: PgQuery__MultiAssignRef {
        self.read(PG_QUERY__NODE__NODE_MULTI_ASSIGN_REF, self.pointee.multi_assign_ref)
    }
    var commonTable: PgQuery__CommonTableExpr {
        self.read(PG_QUERY__NODE__NODE_COMMON_TABLE_EXPR, self.pointee.common_table_expr)
    }
    var branch: PgQuery__CaseWhen { self.read(PG_QUERY__NODE__NODE_CASE_WHEN, self.pointee.case_when) }
    var alteration: PgQuery__AlterTableCmd {
        self.read(PG_QUERY__NODE__NODE_ALTER_TABLE_CMD, self.pointee.alter_table_cmd)
    }
    var mergeClause: PgQuery__MergeWhenClause {
        self.read(PG_QUERY__NODE__NODE_MERGE_WHEN_CLAUSE, self.pointee.merge_when_clause)
    }
    var array: PgQuery__AArrayExpr { self.read(PG_QUERY__NODE__NODE_A_ARRAY_EXPR, self.pointee.a_array_expr) }

    /// A query, where SQLite can have no other statement.
    var asSelect: PgQuery__SelectStmt {
        get throws {
            guard self.kind == PG_QUERY__NODE__NODE_SELECT_STMT else {
                throw LanguageError.unsupported("another statement than SELECT or VALUES here")
            }
            return self.pointee.select_stmt.pointee
        }
    }

    private func read<Message>(
        _ kind: PgQuery__Node__NodeCase, _ message: @autoclosure () -> UnsafeMutablePointer<Message>?
    ) -> Message {
        self.kind == kind ? message().pointee : emptyMessage()
    }
}

extension UnsafeMutablePointer where Pointee == PgQuery__Node {
    var kind: PgQuery__Node__NodeCase { self.pointee.node_case }

    /// The text of a `String` node.
    var string: String? {
        self.kind == PG_QUERY__NODE__NODE_STRING ? text(self.pointee.string.pointee.sval) : nil
    }

    /// A constant text, as in `'abc'`.
    var constantText: String? {
        guard self.kind == PG_QUERY__NODE__NODE_A_CONST, self.pointee.a_const.pointee.isnull == 0,
            self.pointee.a_const.pointee.val_case == PG_QUERY__A__CONST__VAL_SVAL
        else { return nil }
        return text(self.pointee.a_const.pointee.sval.pointee.sval)
    }

    var constantInteger: Int? {
        guard self.kind == PG_QUERY__NODE__NODE_A_CONST, self.pointee.a_const.pointee.isnull == 0,
            self.pointee.a_const.pointee.val_case == PG_QUERY__A__CONST__VAL_IVAL
        else { return nil }
        return Int(self.pointee.a_const.pointee.ival.pointee.ival)
    }

    /// Any constant, as text.
    var constant: String? {
        guard self.kind == PG_QUERY__NODE__NODE_A_CONST else { return nil }
        let value = self.pointee.a_const.pointee
        return switch value.val_case {
        case PG_QUERY__A__CONST__VAL_IVAL: "\(value.ival.pointee.ival)"
        case PG_QUERY__A__CONST__VAL_FVAL: text(value.fval.pointee.fval)
        case PG_QUERY__A__CONST__VAL_BOOLVAL: value.boolval.pointee.boolval != 0 ? "on" : "off"
        case PG_QUERY__A__CONST__VAL_SVAL: text(value.sval.pointee.sval)
        default: nil
        }
    }

    /// A whole number in an option.
    var wholeNumber: Int64? {
        switch self.kind {
        case PG_QUERY__NODE__NODE_INTEGER: Int64(self.pointee.integer.pointee.ival)
        case PG_QUERY__NODE__NODE_FLOAT: Int64(text(self.pointee.float_.pointee.fval))
        default: self.constant.flatMap { Int64($0) }
        }
    }

    /// All messages of one kind in the tree.
    func messages<Message>(_ type: Message.Type, _ kind: UnsafePointer<ProtobufCMessageDescriptor>)
        -> [UnsafeMutablePointer<Message>]
    {
        var found: [UnsafeMutableRawPointer] = []
        withUnsafeMutablePointer(to: &found) { list in
            let root = UnsafeMutableRawPointer(self).assumingMemoryBound(to: ProtobufCMessage.self)
            pg_visit(root, kind, collectMessage, list)
        }
        return found.map { $0.assumingMemoryBound(to: Message.self) }
    }

    var isParameter: Bool { self.kind == PG_QUERY__NODE__NODE_PARAM_REF }
}

func list(_ start: UnsafeMutablePointer<Node?>?, _ count: Int) -> [Node] {
    guard let start else { return [] }
    return (0..<count).compactMap { start[$0] }
}

func text(_ start: UnsafeMutablePointer<CChar>?) -> String { start.map { String(cString: $0) } ?? "" }

func strings(_ start: UnsafeMutablePointer<Node?>?, _ count: Int) -> [String] {
    list(start, count).compactMap(\.string)
}

/// - Parameter list: points to an array of raw pointers.
private func collectMessage(_ message: UnsafeMutablePointer<ProtobufCMessage>?, _ list: UnsafeMutableRawPointer?) {
    guard let message, let list else { return }
    list.assumingMemoryBound(to: [UnsafeMutableRawPointer].self).pointee.append(UnsafeMutableRawPointer(message))
}
