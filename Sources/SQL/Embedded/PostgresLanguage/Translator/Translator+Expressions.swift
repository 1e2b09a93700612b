import CPgQuery
import SQLText

extension Translator {
    /// - Parameter expected: the type that the place asks for, where the expression itself tells none.
    func expression(_ node: Node, expecting expected: PostgresType? = nil) throws -> Expression {
        let expected = expected ?? self.gate.choices[node]
        let isOutermost = self.operands == nil
        if isOutermost { self.operands = [:] }
        defer { if isOutermost { self.operands = nil } }
        if let known = self.operands?[node]?.first(where: { $0.expected == expected }) { return known.result }
        let before = self.grouping.columns.count
        let wasUnknown = self.isUnknown(node)
        var result = try self.nested { try self.admitted(node) { try self.translate(node, expected) } }
        try self.spend(bytes: result.sql.utf8.count)
        if !isOutermost || !self.selecting.isEmpty { self.note(result, of: node, wasUnknown: wasUnknown) }
        self.noteMoment(result, of: node)
        // A leaf costs nothing, and the type of a parameter may become known later.
        let isLeaf =
            node.isParameter || node.kind == PG_QUERY__NODE__NODE_A_CONST
            || node.kind == PG_QUERY__NODE__NODE_COLUMN_REF
        if !isLeaf { result = self.withOwnCollation(result) }
        if self.grouping.keys.contains(result.sql) { self.grouping.columns.removeSubrange(before...) }
        if self.ungrouped?.contains(result.sql) ?? false { result = Expression("NULL", result.type) }
        if !isOutermost, !isLeaf { self.operands?[node, default: []].append((expected, result)) }
        return result
    }

    private func translate(_ node: Node, _ expected: PostgresType?) throws -> Expression {
        let value = node.pointee
        switch node.kind {
        case PG_QUERY__NODE__NODE_A_CONST: return try self.constant(node, expected)
        case PG_QUERY__NODE__NODE_PARAM_REF:
            let number = Int(value.param_ref.pointee.number)
            // The protocol counts them in 16 bits.
            guard (1...65_535).contains(number) else {
                throw LanguageError("42P02", "there is no parameter $\(number)")
            }
            self.parameterCount = max(self.parameterCount, number)
            // A column's digits are not those of what it is compared with.
            if self.parameters[number] == nil, let expected {
                let isNumeric = expected.isNumber && expected.kind == .numeric
                self.parameters[number] = isNumeric ? .numeric : expected.enumeration != nil ? .text : expected
            }
            return self.parameter(number, as: (self.parameters[number] ?? expected)?.withoutPrecision)
        case PG_QUERY__NODE__NODE_COLUMN_REF: return try self.column(value.column_ref.pointee)
        case PG_QUERY__NODE__NODE_TYPE_CAST:
            let cast = value.type_cast.pointee
            if let interval = Self.intervalConstant(cast) { return interval }
            let type = try self.type(cast.type_name.pointee)
            if let folded = try Self.folded(cast.arg, as: type) { return folded }
            if let text = cast.arg.constantText, !type.isArray {
                var base = type
                base.length = nil
                base.scale = nil
                let constant = try self.value(text, as: base)
                guard type.length != nil else { return constant }
                // The constant is in UTC by now. Without its type, the cast would read it in the session's zone again.
                let isMoment = type.kind == .timestamptz && self.isZoned
                return self.cast(isMoment ? constant : Expression(constant.sql, nil), to: type)
            }
            if let text = cast.arg.constantText, type.isTextual, type.length != nil {
                return Expression(try Constant.text(text).cast(to: type).sql, type)
            }
            // A parameter with the length would not be cut to it.
            let isCut = type.kind == .varchar || type.kind == .bpchar
            let expected = isCut ? PostgresType(type.kind, isArray: type.isArray) : type
            let operand = try self.expression(cast.arg, expecting: expected)
            var result = self.cast(operand, to: type)
            result.origin = operand.origin(ofCast: result.sql)
            return result
        case PG_QUERY__NODE__NODE_A_EXPR: return try self.operation(value.a_expr.pointee)
        case PG_QUERY__NODE__NODE_BOOL_EXPR:
            let expression = value.bool_expr.pointee
            let parts = try list(expression.args, expression.n_args).map {
                try self.truth($0).sql
            }
            switch expression.boolop {
            case PG_QUERY__BOOL_EXPR_TYPE__NOT_EXPR: return Expression("(NOT \(parts[0]))", .bool)
            case PG_QUERY__BOOL_EXPR_TYPE__OR_EXPR:
                return Expression("(\(parts.joined(separator: " OR ")))", .bool)
            default: return Expression("(\(parts.joined(separator: " AND ")))", .bool)
            }
        case PG_QUERY__NODE__NODE_NULL_TEST:
            let test = value.null_test.pointee
            let word = test.nulltesttype == PG_QUERY__NULL_TEST_TYPE__IS_NULL ? "ISNULL" : "NOTNULL"
            return Expression("(\(try self.expression(test.arg).sql) \(word))", .bool)
        case PG_QUERY__NODE__NODE_BOOLEAN_TEST:
            let test = value.boolean_test.pointee
            // To SQLite, TRUE and FALSE are names of columns if there are any such.
            let isShadowed = ["true", "false"].contains { self.hasColumn(like: $0, in: self.scopes) }
            let (yes, no) = isShadowed ? ("1", "0") : ("TRUE", "FALSE")
            let words =
                switch test.booltesttype {
                case PG_QUERY__BOOL_TEST_TYPE__IS_TRUE: "IS \(yes)"
                case PG_QUERY__BOOL_TEST_TYPE__IS_NOT_TRUE: "IS NOT \(yes)"
                case PG_QUERY__BOOL_TEST_TYPE__IS_FALSE: "IS \(no)"
                case PG_QUERY__BOOL_TEST_TYPE__IS_NOT_FALSE: "IS NOT \(no)"
                case PG_QUERY__BOOL_TEST_TYPE__IS_UNKNOWN: "ISNULL"
                default: "NOTNULL"
                }
            return Expression("(\(try self.truth(test.arg).sql) \(words))", .bool)
        case PG_QUERY__NODE__NODE_SUB_LINK: return try self.subquery(value.sub_link.pointee)
        case PG_QUERY__NODE__NODE_CASE_EXPR: return try self.choice(value.case_expr.pointee, expected)
        case PG_QUERY__NODE__NODE_COALESCE_EXPR:
            let arguments = try self.alike(
                list(value.coalesce_expr.pointee.args, value.coalesce_expr.pointee.n_args), expected)
            guard arguments.sql.count > 1 else { return Expression(arguments.sql[0], arguments.type) }
            return Expression("coalesce(\(arguments.sql.joined(separator: ", ")))", arguments.type)
        case PG_QUERY__NODE__NODE_MIN_MAX_EXPR:
            let expression = value.min_max_expr.pointee
            let arguments = try self.alike(list(expression.args, expression.n_args), expected)
            let name = expression.op == PG_QUERY__MIN_MAX_OP__IS_GREATEST ? "pg_greatest" : "pg_least"
            if arguments.type == PostgresType(.interval) {
                let values = arguments.sql.map { "pg_spanned(\($0))" }.joined(separator: ", ")
                return Expression("substr(\(name)(\(values)), 21)", arguments.type)
            }
            let keys = arguments.sql.map { Self.sortingArgument(Expression($0, arguments.type)) }
            if keys != arguments.sql, !(arguments.type?.isLong ?? false) {
                // Enums, arrays and their like sort by a key.
                let branches = zip(keys, arguments.sql).map { " WHEN \($0) THEN \($1)" }.joined()
                return Expression("(CASE \(name)(\(keys.joined(separator: ", ")))\(branches) END)", arguments.type)
            }
            let form = arguments.type?.isLong ?? false ? "_number" : ""
            return Expression("\(name)\(form)(\(arguments.sql.joined(separator: ", ")))", arguments.type)
        case PG_QUERY__NODE__NODE_SQLVALUE_FUNCTION: return self.currentValue(value.sqlvalue_function.pointee)
        case PG_QUERY__NODE__NODE_FUNC_CALL: return try self.call(value.func_call.pointee, expected)
        case PG_QUERY__NODE__NODE_A_ARRAY_EXPR:
            let array = value.a_array_expr.pointee
            var element = expected
            element?.isArray = false
            let items = try self.alike(list(array.elements, array.n_elements), element)
            var type = items.type ?? .text
            guard !type.isArray else { throw LanguageError.unsupported("an array of more than one dimension") }
            let nodes = list(array.elements, array.n_elements)
            guard !nodes.contains(where: { $0.kind == PG_QUERY__NODE__NODE_A_ARRAY_EXPR }) else {
                throw LanguageError.unsupported("an array of more than one dimension")
            }
            let values = items.sql.map { self.element(Expression($0, type)) }
            type.isArray = true
            return Expression("pg_array(\(values.joined(separator: ", ")))", type)
        case PG_QUERY__NODE__NODE_ROW_EXPR:
            let row = value.row_expr.pointee
            let items = try list(row.args, row.n_args).map { try self.expression($0).sql }
            return Expression("(\(items.joined(separator: ", ")))", PostgresType(.record))
        case PG_QUERY__NODE__NODE_COLLATE_CLAUSE:
            // `FieldCheck` accepts only collations that compare bytes.
            return try self.expression(value.collate_clause.pointee.arg, expecting: expected)
        case PG_QUERY__NODE__NODE_A_INDIRECTION:
            let access = value.a_indirection.pointee
            if access.n_indirection == 1, let field = access.indirection[0]?.string {
                let row = try self.expression(access.arg)
                guard row.type?.kind == .record, ["x", "n"].contains(field) else {
                    throw LanguageError.unsupported("a field of an expression")
                }
                return Expression("(\(row.sql) ->> '\(field)')", .int4)
            }
            let steps = list(access.indirection, access.n_indirection)
            guard let index = steps.first,
                steps.allSatisfy({ $0.kind == PG_QUERY__NODE__NODE_A_INDICES && $0.indices.is_slice == 0 })
            else { throw LanguageError.unsupported("a field or a slice of an expression") }
            let array = try self.expression(access.arg)
            if array.type == PostgresType(.jsonb) {
                return try self.element(of: array, list(access.indirection, access.n_indirection))
            }
            guard access.n_indirection == 1 else { throw LanguageError.unsupported("an array of arrays") }
            let place = try self.expression(index.indices.uidx, expecting: .int4)
            if place.type?.isNumber == false, !self.gate.hasLooseValues {
                throw LanguageError("42804", "array subscript must have type integer")
            }
            if array.type == PostgresType(.name) {
                return Expression("substr(\(array.sql), \(place.sql) + 1, 1)", PostgresType(.char))
            }
            try self.admitArray(array, else: "42804")
            let type = Self.element(of: array.type)
            let element = "pg_element(\(array.sql), \(place.sql)\(array.type?.isVector ?? false ? " + 1" : ""))"
            return Expression(type.isText ? element : "pg_cast(\(element), '\(type.castName)')", type)
        case PG_QUERY__NODE__NODE_GROUPING_FUNC: return try self.groupingBits(value.grouping_func.pointee)
        case PG_QUERY__NODE__NODE_SET_TO_DEFAULT:
            throw LanguageError("42601", "DEFAULT is not allowed in this context")
        default:
            throw LanguageError.unsupported("this kind of expression")
        }
    }

    /// `value['key'][0]`.
    private func element(of value: Expression, _ steps: [Node]) throws -> Expression {
        try steps.reduce(value) { value, step in
            Expression(
                "pg_json_get(\(value.sql), \(try self.expression(step.indices.uidx, expecting: .text).sql))", value.type
            )
        }
    }

    /// Units of `INTERVAL '1' DAY`, by the parser's bits.
    private static let units = [
        1 << 12: "second", 1 << 11: "minute", 1 << 10: "hour", 1 << 3: "day", 1 << 1: "month", 1 << 2: "year",
        1 << 1 | 1 << 2: "month",
    ]

    /// With the digits of its seconds.
    private static func interval(_ name: PgQuery__TypeName, _ type: PostgresType) throws -> PostgresType {
        let modifiers = list(name.typmods, name.n_typmods).compactMap(\.constantInteger)
        // All units, and from days to seconds: these leave nothing out.
        guard modifiers.isEmpty || [0x7fff, 1 << 3 | 7 << 10].contains(modifiers[0]) else {
            throw LanguageError.unsupported("an interval of some units")
        }
        return PostgresType(.interval, length: modifiers.dropFirst().first, isArray: type.isArray)
    }

    /// `INTERVAL '1' DAY`: a number alone counts the unit, and smaller ones are left out. Nil: another type, or of all units.
    private static func intervalConstant(_ cast: PgQuery__TypeCast) -> Expression? {
        let name = cast.type_name.pointee
        let modifiers = list(name.typmods, name.n_typmods).compactMap(\.constantInteger)
        guard strings(name.names, name.n_names).last == "interval", modifiers.count == 1,
            let unit = self.units[modifiers[0]], let text = cast.arg.constantText,
            let interval = Interval(Double(text) == nil ? text : "\(text) \(unit)")
        else { return nil }
        let whole = unit == "second" ? interval : interval.truncated(to: unit) ?? interval
        return Expression(literal(whole.description), PostgresType(.interval))
    }

    private func constant(_ node: Node, _ expected: PostgresType?) throws -> Expression {
        let value = node.constantNode
        guard value.isnull == 0 else { return Expression("NULL", expected) }
        switch value.val_case {
        case PG_QUERY__A__CONST__VAL_IVAL:
            return Expression("\(value.ival.pointee.ival)", .int4)
        case PG_QUERY__A__CONST__VAL_FVAL:
            let digits = text(value.fval.pointee.fval)
            if Int64(digits) != nil { return Expression(digits, Int32(digits) == nil ? .int8 : .int4) }
            if expected?.isReal ?? false, let number = Double(digits) { return Expression("\(number)", .float8) }
            return Self.constant(digits)
        case PG_QUERY__A__CONST__VAL_BOOLVAL:
            return Expression(value.boolval.pointee.boolval != 0 ? "1" : "0", .bool)
        case PG_QUERY__A__CONST__VAL_SVAL:
            let content = text(value.sval.pointee.sval)
            guard let expected else { return Expression(literal(content), nil) }
            if expected.isNumber, expected.kind == .numeric {
                return DecimalText.plain(content) == nil
                    ? try self.value(content, as: .numeric) : Self.constant(content)
            }
            return try self.value(content, as: expected)
        default: throw LanguageError.unsupported("a bit string")
        }
    }

    /// Expressions of one type: that of the first that tells it.
    func alike(_ nodes: [Node], _ expected: PostgresType? = nil) throws -> (sql: [String], type: PostgresType?) {
        var type: PostgresType?
        var results: [Expression?] = nodes.map { _ in nil }
        // Of parameters those whose type is known count, after all others.
        let typed = nodes.enumerated().filter {
            $1.isParameter && self.parameters[Int($1.pointee.param_ref.pointee.number)] != nil
        }
        for (index, node) in nodes.enumerated().filter({ $1.constantText == nil && !$1.isParameter }) + typed {
            let result = try self.expression(node, expecting: expected)
            results[index] = result
            let isCast = node.kind == PG_QUERY__NODE__NODE_TYPE_CAST
            if let found = result.type, result.sql != "NULL" || isCast && found.isNumber {
                if !self.toleratesZero(result, for: type) { try self.admitMixing(type, found) }
                // The wider of two kinds of number.
                if let present = type, present.isNumber, found.isNumber {
                    type = Self.wider(present, found)
                } else if let present = type, present.isMoment, found.isMoment {
                    type = Self.wider(present, found)
                } else if type == nil {
                    type = found
                }
            }
        }
        // What the place asks for counts where nothing tells a type: `coalesce(n, 0)::text` begins with numbers.
        type = type ?? expected
        let values = try nodes.enumerated().map { index, node in
            let result = try results[index] ?? self.expression(node, expecting: type)
            let isOther = type.map { $0.isMoment || $0.isReal && result.type?.kind == .numeric } ?? false
            return isOther ? self.cast(result, to: type!) : result
        }
        return type?.isNumber ?? false && type?.kind == .numeric ? Self.aligned(values) : (values.map(\.sql), type)
    }

    /// The type of a column whose values come from two places.
    static func common(_ one: PostgresType?, _ other: PostgresType?) -> PostgresType? {
        guard let one, let other else { return one ?? other }
        if one.kind != other.kind, one.isMoment && other.isMoment || self.areWidenedArrays(one, other) {
            return PostgresType(self.wider(one, other).kind, isArray: one.isArray)
        }
        guard one.isNumber, other.isNumber else { return one }
        let wider = self.wider(one, other)
        guard wider.kind == .numeric, one != other else { return wider }
        // Each shows the digits that it has.
        return self.aligned([Expression("", one), Expression("", other)]).type
    }

    /// Of two kinds of number, or of moments, that which PostgreSQL makes both. Where they differ in their digits all are
    /// kept.
    private static func wider(_ one: PostgresType, _ other: PostgresType) -> PostgresType {
        let order: [PostgresType.Kind] = [
            .int2, .int4, .int8, .numeric, .float4, .float8, .date, .timestamp, .timestamptz,
        ]
        if one.kind == other.kind { return one == other ? one : PostgresType(one.kind) }
        return (order.firstIndex(of: one.kind) ?? 0) < (order.firstIndex(of: other.kind) ?? 0) ? other : one
    }

    func column(_ reference: PgQuery__ColumnRef) throws -> Expression {
        let fields = strings(reference.fields, reference.n_fields)
        guard fields.count == reference.n_fields, let name = fields.last else {
            throw LanguageError.unsupported("a row as a value")
        }
        return try self.column(name, of: fields.dropLast().last)
    }

    func column(_ name: String, of table: String?) throws -> Expression {
        for (depth, scope) in self.scopes.enumerated().reversed() {
            // In the condition of a join, its own relations come before those earlier in FROM.
            let start = min(scope.count, self.joinStarts[depth] ?? 0)
            for offset in scope.indices {
                let relation = scope[(start + offset) % scope.count]
                guard table == nil || relation.name == table else { continue }
                guard let place = relation.columns?.firstIndex(where: { $0.name == name }) else { continue }
                let type = relation.columns![place].type
                if relation.columns![place].isLoose { self.gate.hasLooseValues = true }
                if table == nil, scope.count > 1 { self.noteAmbiguity(of: name, among: scope[start...]) }
                if self.grouping.isOpen, depth == self.scopes.count - 1 {
                    self.grouping.columns.append((relation, name))
                }
                if table == nil, let shared = relation.shared[name] { return shared }
                // The translation adds relations whose columns would capture a bare name: `json_each` has an `id`. Only
                // definitions of tables and indexes need bare names, and they have no subqueries.
                let isCalled = table != nil || !self.definesSchema || self.selecting.contains(depth)
                var value = Expression(
                    isCalled && !relation.name.isEmpty ? relation.sql(of: place) : quoted(name), type)
                value.isLoose = relation.columns![place].isLoose
                value.origin = self.schema.tables[relation.table]?.isView == false ? .stored : .derived
                return value
            }
        }
        if table == nil, let relation = self.scopes.reversed().joined().first(where: { $0.name == name }),
            relation.isScalar, let first = relation.columns?.first
        {
            return try self.column(first.name, of: name)
        }
        if name == "ctid", let number = try self.rowNumber(of: table) { return number }
        if name == "tableoid" {
            let relations = self.scopes.last ?? []
            let relation = relations.first { table == nil || $0.name == table }
            let oid = relation?.catalogName.map { "\(Catalog.oids[$0] ?? 0)" }
            return Expression(oid ?? "pg_name_oid(\(literal(relation?.name ?? "")))", PostgresType(.oid))
        }
        return try self.unresolved(name, of: table)
    }

    /// `ctid`: SQLite's number of a stored row.
    private func rowNumber(of table: String?) throws -> Expression? {
        for scope in self.scopes.reversed() {
            let found = scope.filter { $0.name == table ?? $0.name && self.schema.tables[$0.table]?.isView == false }
            guard found.count < 2 else { throw LanguageError("42702", "column reference \"ctid\" is ambiguous") }
            if let relation = found.first { return Expression("\(quoted(relation.name))._rowid_", .int8) }
        }
        return nil
    }

    private func choice(_ expression: PgQuery__CaseExpr, _ expected: PostgresType?) throws -> Expression {

        let branches = list(expression.args, expression.n_args).map { $0.branch }
        var results = branches.map(\.result!)
        if let other = expression.defresult { results.append(other) }
        let values = try self.alike(results, expected)
        var (start, conditions) = ("", [String]())
        if let subject = expression.arg {
            let pairs = try branches.map { try self.sides("=", subject, $0.expr) }
            if let first = pairs.first?[0], pairs.allSatisfy({ $0[0].isExactly(first) }) {
                start = " " + first
                conditions = pairs.map { $0[1] }
            } else {
                // The subject has another form for each type that it is compared with.
                conditions = pairs.map { $0.joined(separator: " = ") }
            }
        } else {
            conditions = try branches.map { try self.truth($0.expr).sql }
        }
        let parts = zip(conditions, values.sql).map { " WHEN \($0) THEN \($1)" }.joined()
        var end = ""
        if let other = expression.defresult {
            let isCase = other.kind == PG_QUERY__NODE__NODE_CASE_EXPR
            let inner = isCase ? try self.expression(other, expecting: expected) : nil
            end = Self.otherwise(values.sql.last!, hasSubject: !start.isEmpty, inner: inner)
        }
        return Expression("(CASE\(start)\(parts)\(end) END)", values.type)
    }

    /// A query that is used as a value. SQLite would take its first row.
    static func atMostOneRow(_ query: Query) -> String {
        guard !query.isSingle else { return query.sql }
        let rows = "(\(query.sql)\(query.takesLimit ? " LIMIT 2" : ""))"
        let refusal = "pg_refuse('21000', 'more than one row returned by a subquery used as an expression')"
        // SQLite renames a column that is called true or false.
        guard let column = query.columns?.first, query.columns?.count == 1, column.type != nil,
            !["true", "false"].contains(column.name.lowercased())
        else {
            // Slower, but it needs no names, and SQLite still knows the columns' declared types.
            return "SELECT * FROM \(rows) GROUP BY NULL HAVING count(*) = 1 OR \(refusal)"
        }
        return "SELECT iif(count(*) > 1, \(refusal), \(quoted(column.name))) FROM \(rows)"
    }

    private func subquery(_ link: PgQuery__SubLink) throws -> Expression {
        self.subqueries += 1
        guard link.subselect.kind == PG_QUERY__NODE__NODE_SELECT_STMT else {
            throw LanguageError.unsupported("this subquery")
        }
        let query = try self.select(link.subselect.asSelect)
        switch link.sub_link_type {
        case PG_QUERY__SUB_LINK_TYPE__EXISTS_SUBLINK: return Expression("EXISTS (\(query.sql))", .bool)
        case PG_QUERY__SUB_LINK_TYPE__EXPR_SUBLINK:
            return Expression("(\(Self.atMostOneRow(query)))", query.columns?.first?.type)
        case PG_QUERY__SUB_LINK_TYPE__ANY_SUBLINK, PG_QUERY__SUB_LINK_TYPE__ALL_SUBLINK:
            return try self.quantified(
                strings(link.oper_name, link.n_oper_name).last ?? "=", link.testexpr, query,
                isAny: link.sub_link_type == PG_QUERY__SUB_LINK_TYPE__ANY_SUBLINK)
        case PG_QUERY__SUB_LINK_TYPE__ARRAY_SUBLINK:
            var type = query.columns?.first?.type ?? .text
            guard !type.isArray else { throw LanguageError.unsupported("an array of more than one dimension") }
            type.isArray = true
            return Expression(
                "(WITH q(v) AS (\(query.sql)) SELECT coalesce(pg_collect('\(type.kind.rawValue)[]', '-', v, ''), '{}') FROM q)",
                type)
        default: throw LanguageError.unsupported("this subquery")
        }
    }

    private func currentValue(_ function: PgQuery__SQLValueFunction) -> Expression {
        let now = self.currentValue(function.op)
        // CURRENT_TIMESTAMP(0) has so many digits of a second.
        guard function.typmod >= 0, let type = now.type, type.isMoment || type.kind == .time else { return now }
        return self.cast(now, to: PostgresType(type.kind, length: Int(function.typmod)))
    }

    private func currentValue(_ operation: PgQuery__SQLValueFunctionOp) -> Expression {
        let now = self.local(Expression("pg_now()", .timestamptz))
        return switch operation {
        case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_DATE:
            Expression("substr(\(now.sql), 1, 10)", PostgresType(.date))
        case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_TIME, PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_TIME_N,
            PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_LOCALTIME, PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_LOCALTIME_N:
            Expression("substr(\(now.sql), 12)", PostgresType(.time))
        case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_LOCALTIMESTAMP,
            PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_LOCALTIMESTAMP_N:
            now
        case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_TIMESTAMP,
            PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_TIMESTAMP_N:
            Expression("pg_now()", .timestamptz)
        case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_CATALOG:
            Expression(literal(self.schema.database), PostgresType(.name))
        case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_SCHEMA: self.currentSchema
        default: Expression(literal(self.schema.user), PostgresType(.name))
        }
    }

    /// Of a column in SQLite.
    static func declaration(of type: PostgresType, named name: PgQuery__TypeName) -> String {
        TextualType.declaration(of: strings(name.names, name.n_names).last ?? "", isArray: type.isArray)
            ?? type.declaration
    }

    func type(_ name: PgQuery__TypeName) throws -> PostgresType {
        let words = strings(name.names, name.n_names)
        let modifiers = list(name.typmods, name.n_typmods).compactMap(\.constantInteger)
        let last = words.last ?? ""
        guard
            var type = PostgresType(
                name: last, length: last == "interval" ? nil : modifiers.first, scale: modifiers.dropFirst().first,
                isArray: name.n_array_bounds > 0)
        else {
            if let type = self.schema.enumeration(self.name(words)) {
                guard name.n_array_bounds == 0 else { throw LanguageError.unsupported("an array of an enum") }
                return type
            }
            if last.hasPrefix("_"), let type = PostgresType(name: String(last.dropFirst()), isArray: true) {
                return type
            }
            if last == "tsvector" || last == "tsquery" { throw LanguageError.unsupported("full-text search") }
            if PostgresNames.types.contains(last) || self.schema.tables[self.name(words)] != nil {
                throw LanguageError.unsupported("the type \"\(last)\"")
            }
            throw LanguageError("42704", "type \"\(last)\" does not exist")
        }
        if !self.schema.isCurrent { type.storedAsText = nil }
        guard type.kind != .interval else { return try Self.interval(name, type) }
        if let length = type.length, type.kind == .numeric || type.isText {
            let limit = type.kind == .numeric ? 1000 : PostgresType.maxLength
            guard (1...limit).contains(length), (-1000...1000).contains(type.scale ?? 0) else {
                throw LanguageError("22023", "the length of type \(last) is 1 to \(limit)")
            }
        }
        if type.kind == .numeric, type.length != nil, type.scale == nil {
            return PostgresType(.numeric, length: type.length, scale: 0, isArray: type.isArray)
        }
        return type
    }
}
