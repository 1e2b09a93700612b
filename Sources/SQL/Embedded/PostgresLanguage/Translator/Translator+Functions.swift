import CPgQuery
import SQLText

extension Translator {
    /// Functions that SQLite has, or that the server adds, under PostgreSQL's name; and what they return (nil: what their
    /// first argument is). The result of any other that `Dialect` has is of no known type.
    private static let results: [String: PostgresType?] = [
        "count": .int8, "sum": nil, "avg": .shortNumeric(), "min": nil, "max": nil, "abs": nil, "round": nil,
        "ceil": nil,
        "ceiling": nil, "floor": nil, "trunc": nil, "mod": nil,
        "sign": nil,
        "lower": .text, "upper": .text, "length": .int4, "ltrim": .text, "rtrim": .text,
        "replace": .text, "concat": .text, "concat_ws": .text, "left": .text, "right": .text, "repeat": .text,
        "reverse": .text, "lpad": .text, "rpad": .text, "initcap": .text, "split_part": .text,
        "translate": .text, "ascii": .int4, "chr": .text, "quote_ident": .text, "quote_literal": .text,
        "format_type": .text, "row_number": .int8, "rank": .int8, "dense_rank": .int8, "ntile": .int4, "lag": nil,
        "lead": nil, "first_value": nil, "last_value": nil, "nth_value": nil, "percent_rank": .float8,
        "cume_dist": .float8, "gen_random_uuid": PostgresType(.uuid), "uuid_generate_v4": PostgresType(.uuid),
        "regexp_replace": .text, "justify_days": PostgresType(.interval), "justify_hours": PostgresType(.interval),
        "justify_interval": PostgresType(.interval), "date": PostgresType(.date),
        "pg_size_pretty": .text, "format": .text,
        "regexp_split_to_array": PostgresType(.text, isArray: true),
        "string_to_array": PostgresType(.text, isArray: true), "regexp_count": .int4, "regexp_like": .bool,
        "regexp_substr": .text, "regexp_instr": .int4,
        "array_remove": nil, "array_position": .int4, "array_replace": nil, "trim_array": nil,
        "array_positions": PostgresType(.int4, isArray: true), "array_ndims": .int4, "array_dims": .text,
        "set_config": .text, "current_setting": .text,
        "to_regtype": PostgresType(.oid), "make_date": PostgresType(.date),

        "pg_backend_pid": .int4, "pg_cancel_backend": .bool, "pg_terminate_backend": .bool,
        "array_length": .int4, "array_lower": .int4,
        "array_upper": .int4, "cardinality": .int4,
        "array_to_string": .text,

        "pg_sleep": PostgresType(.void), "pg_get_serial_sequence": .text,
        "bool_and": .bool, "bool_or": .bool, "every": .bool,
        "lastval": .int8, "bit_count": .int8,
        // SQLite's own.
        "ifnull": nil, "total": .float8, "pi": .float8, "instr": .int4, "unicode": .int4, "julianday": .float8,
    ]

    private static let aggregates: Set<String> = [
        "count", "sum", "avg", "min", "max", "array_agg", "string_agg", "json_agg", "jsonb_agg", "bool_and", "bool_or",
        "every",
    ]

    /// The same function under SQLite's name.
    private static let names: [String: String] = [
        "char_length": "length", "character_length": "length", "bool_and": "min", "every": "min",
        "bool_or": "max", "format": "pg_format", "uuid_generate_v4": "gen_random_uuid", "ceiling": "ceil",
    ]

    func call(_ call: PgQuery__FuncCall, _ expected: PostgresType?) throws -> Expression {
        let name = strings(call.funcname, call.n_funcname).last ?? ""
        var result = try self.function(name, call)
        var ignored = CallClauses(of: call).subtracting(self.consumed[call.location] ?? [])
        // The order of its rows means nothing to an aggregate that only computes.
        if name == "count" || Self.exists(name, for: .int4) != nil { ignored.remove(.order) }
        try ignored.requireNone(of: name)
        if let mark = Volatile.mark(name, at: call.location) {
            self.hasVolatileCalls = true
            result.sql = mark + result.sql
        }
        return result
    }

    private func function(_ name: String, _ call: PgQuery__FuncCall) throws -> Expression {
        let nodes = name == "concat" ? Self.concatenated(call) : list(call.args, call.n_args)
        if call.over != nil || call.agg_star != 0 || Self.aggregates.contains(name),
            !(nodes.count > 1 && name.hasPrefix("m"))
        {
            self.gatherings += 1
        }
        // An aggregate sees the rows as they are.
        let isOpen = self.grouping.isOpen
        defer { self.grouping.isOpen = isOpen }
        if call.over == nil, Self.aggregates.contains(name) || Self.isAggregate(name) {
            self.grouping.isGathered = self.grouping.isGathered || isOpen
            self.grouping.isOpen = false
        }
        let ungrouped = self.ungrouped
        if ungrouped != nil {
            guard call.over == nil else { throw LanguageError.unsupported("a window function beside GROUPING SETS") }
            if Self.aggregates.contains(name) || Self.isAggregate(name) { self.ungrouped = [] }
        }
        defer { self.ungrouped = ungrouped }
        if let result = try self.timeCall(name, nodes) ?? self.aggregate(name, nodes, call)
            ?? self.jsonCall(name, nodes, call) ?? self.decimalCall(name, nodes, call) ?? self.digitsCall(name, nodes)
            ?? self.templateCall(name, nodes, call)
            ?? self.special(name, nodes, call) ?? self.collection(name, nodes, call)
        {
            return result
        }
        guard call.func_variadic == 0 || ["concat", "concat_ws", "format"].contains(name) else {
            throw LanguageError.unsupported("VARIADIC with \(name)")
        }
        var arguments = try nodes.map { try self.expression($0) }
        // Of a function that is SQLite's alone nothing is known.
        var type = Self.results[name].map { $0 ?? arguments.first?.type } ?? nil
        switch name {
        case "sum" where type?.kind == .int8: type = .shortNumeric()
        case "lag" where nodes.count > 2, "lead" where nodes.count > 2:
            let values = try self.alike([nodes[0], nodes[2]])
            (arguments[0].sql, arguments[2].sql, type) = (values.sql[0], values.sql[1], values.type)
        case "quote_literal": arguments = arguments.map { self.cast($0, to: .text) }
        case "sum" where type?.isInteger ?? false: type = .int8
        // NaN is a text, which SQLite would count as nothing.
        case "sum" where type?.isReal ?? false, "avg" where arguments.first?.type?.isReal ?? false:
            let sql = try self.called(name, call, arguments, isRecomputed: true)
            let most = Volatile.probe(try self.called("max", call, arguments))
            let count = Volatile.probe(try self.called("count", call, arguments))
            return Expression(
                "iif(\(most) = 'NaN', 'NaN', coalesce(\(sql), iif(\(count) > 0, 'NaN', NULL)))",
                name == "avg" ? .float8 : type)
        case "mod" where arguments.count == 2 && type?.isInteger ?? false:
            return Expression(
                "(\(arguments[0].sql) % pg_divisor(\(arguments[1].sql)))",
                arguments[1].type?.kind == .int8 ? .int8 : type)
        case "abs" where arguments.count == 1: return self.checked(arguments, as: type) { "abs(\($0[0]))" }
        case "ceil", "ceiling", "floor", "round", "trunc": if type?.isInteger ?? false { type = .float8 }
        case "concat", "concat_ws", "format":
            arguments = try self.spread(nodes, call).map {
                let value = try self.expression($0)
                return value.type == .bool
                    ? Expression(self.element(value), .text) : self.cast(self.shown(value), to: .text)
            }
        case "array_remove", "array_position", "array_positions", "array_replace":
            guard let array = arguments.first else { break }
            for index in 1..<max(1, min(arguments.count, name == "array_replace" ? 3 : 2)) {
                let value = try self.expression(nodes[index], expecting: array.type.map { Self.element(of: $0) })
                arguments[index] = Expression(self.element(value), .text)
            }
            return Expression(Self.arraySearch(name, arguments.map(\.sql), in: array.type), type)
        case "array_lower", "array_upper":
            guard arguments.first?.type?.isVector ?? false else { break }
            arguments[0].sql = "string_to_array(\(arguments[0].sql), ' ')"
            return Expression("(\(try self.called(name, call, arguments)) - 1)", type)
        case "length", "char_length", "character_length": type = .int4
        default: break
        }
        return Expression(try self.called(Self.names[name] ?? quotedFunction(name), call, arguments), type)
    }

    /// With all that may stand in and after the brackets.
    private func called(
        _ name: String, _ call: PgQuery__FuncCall, _ arguments: [Expression], isRecomputed: Bool = false
    ) throws -> String {
        var sql = call.agg_star != 0 ? "*" : arguments.map(\.sql).joined(separator: ", ")
        if call.agg_distinct != 0 {
            // Those that are alike count once.
            sql = "DISTINCT " + (name == "count" && arguments.count == 1 ? Self.sorting(arguments[0]) : sql)
        }
        return "\(name)(\(sql))" + (try self.suffix(call, isRecomputed: isRecomputed))
    }

    /// The arguments of `concat`, with those of the `concat` calls among them: frameworks nest it in pairs, and SQLite's parser
    /// takes few levels.
    private static func concatenated(_ call: PgQuery__FuncCall) -> [Node] {
        var (nodes, place) = (list(call.args, call.n_args), 0)
        // SQLite's functions take 127 arguments.
        while place < nodes.count, nodes.count + nodes[place].call.n_args <= 127, call.func_variadic == 0 {
            let inner = nodes[place].call
            guard strings(inner.funcname, inner.n_funcname).last == "concat", inner.n_args > 0,
                CallClauses(of: inner).isEmpty
            else {
                place += 1
                continue
            }
            nodes.replaceSubrange(place...place, with: list(inner.args, inner.n_args))
        }
        return nodes
    }

    private static func argument(_ nodes: [Node], _ index: Int, of name: String) throws -> Node {
        guard index < nodes.count else { throw LanguageError("42883", "function \(name) has too few arguments") }
        return nodes[index]
    }

    private func quotedFunction(_ name: String) -> String {
        // In SQLite these two are words of joins.
        !["left", "right"].contains(name) && name.utf8.first.map { $0 > 57 } ?? false
            && name.utf8.allSatisfy { (97...122).contains($0 | 0x20) || "0123456789_".utf8.contains($0) }
            ? name : quoted(name)
    }

    private func special(_ name: String, _ nodes: [Node], _ call: PgQuery__FuncCall) throws -> Expression? {
        func argument(_ index: Int, _ type: PostgresType? = nil) throws -> String {
            try self.expression(try Self.argument(nodes, index, of: name), expecting: type).sql
        }
        if name.hasPrefix("pg_get_") { self.gate.hasLooseValues = true }
        // These ignore their options, but a parameter among them still gets the type of its cast.
        for option in nodes.dropFirst() where name.hasPrefix("pg_get_") && option.kind == PG_QUERY__NODE__NODE_TYPE_CAST
        { _ = try self.expression(option) }
        switch name {
        case "now", "transaction_timestamp", "statement_timestamp": return Expression("pg_now()", .timestamptz)
        case "clock_timestamp": return Expression("pg_clock()", .timestamptz)
        case "current_database": return Expression(literal(self.schema.database), PostgresType(.name))
        case "current_schema": return self.currentSchema
        case "current_schemas":
            let own = nodes.first?.constant == "off" ? [] : ["pg_catalog"]
            return Expression(
                literal(ArrayText.encode(own + self.schema.knownPath)), PostgresType(.name, isArray: true))
        case "pg_table_is_visible" where !self.schema.schemas.isEmpty:
            let path = self.schema.knownPath.map(literal).joined(separator: ", ")
            let hidden =
                "SELECT oid FROM (\(Catalog.relations["pg_class"]!.sql)) WHERE pg_schema(name_) NOT IN (\(path))"
            return Expression("(\(try argument(0, PostgresType(.oid))) NOT IN (\(hidden)))", .bool)
        case "version":
            return Expression("'PostgreSQL 15.0 (Kintsugi, on SQLite ' || sqlite_version() || ')'", .text)
        case "random": return Expression("pg_random()", .float8)
        case "substring", "substr":
            if nodes.count == 2, nodes[1].constantText != nil {
                return Expression("pg_substring(\(try argument(0, .text)), \(try argument(1, .text)))", .text)
            }
            if nodes.count == 3, let escape = nodes[2].constantText, Int(escape) == nil {
                throw LanguageError.unsupported("substring with SIMILAR")
            }
            let whole = try self.expression(try Self.argument(nodes, 0, of: name), expecting: .text)
            let places = try nodes.dropFirst().map { try self.expression($0, expecting: .int4) }
            guard
                !places.contains(where: {
                    $0.type?.isText ?? false || $0.type == nil && $0.sql.startsExactly(with: "'")
                })
            else {
                guard places.count == 1 else { throw LanguageError.unsupported("substring with SIMILAR") }
                return Expression("pg_substring(\(whole.sql), \(places[0].sql))", .text)
            }
            let arguments = [whole.sql] + places.map(\.sql)
            let type = whole.type == PostgresType(.bytea) ? whole.type : .text
            // SQLite counts from the end where a place is not positive, and no bytes are NULL to it.
            let isPlain = type == .text && arguments.dropFirst().allSatisfy { Int($0).map { $0 > 0 } ?? false }
            return Expression("\(isPlain ? "substr" : "pg_substr")(\(arguments.joined(separator: ", ")))", type)
        case "position", "strpos":
            let whole = try self.expression(try Self.argument(nodes, 0, of: name), expecting: .text)
            return Expression("instr(\(whole.sql), \(try argument(1, whole.type)))", .int4)
        case "btrim", "ltrim", "rtrim":
            let whole = try self.expression(try Self.argument(nodes, 0, of: name), expecting: .text)
            let arguments = try [whole.sql] + nodes.indices.dropFirst().map { try argument($0, whole.type) }
            if whole.type == PostgresType(.bytea), arguments.count == 2 {
                let ends = name.hasPrefix("b") ? "b" : name.hasPrefix("l") ? "l" : "r"
                return Expression("pg_bytes_trim(\(arguments.joined(separator: ", ")), '\(ends)')", whole.type)
            }
            let function = name == "btrim" ? "trim" : name
            return Expression("\(function)(\(arguments.joined(separator: ", ")))", .text)
        case "nextval", "currval", "setval": return try self.sequenceCall(name, nodes)
        case "pg_get_userbyid": return Expression(literal(self.schema.user), PostgresType(.name))
        case _ where name.hasPrefix("pg_") && name.hasSuffix("_is_visible"): return Expression("1", .bool)
        case "has_table_privilege",
            "has_schema_privilege", "has_database_privilege", "has_column_privilege":
            return Expression("1", .bool)
        case "pg_get_expr": return try self.expression(try Self.argument(nodes, 0, of: name))
        case "acldefault": return Expression("NULL", PostgresType(.text, isArray: true))
        case "obj_description": return self.description(of: try argument(0, PostgresType(.oid)), column: "0")
        case "col_description":
            return self.description(of: try argument(0, PostgresType(.oid)), column: try argument(1, .int4))
        case "shobj_description", "pg_get_partkeydef", "pg_tablespace_location",
            "pg_get_statisticsobjdef_columns", "pg_get_function_result", "pg_get_function_arguments",
            "pg_get_triggerdef", "pg_get_ruledef":
            return Expression("NULL", .text)
        case "pg_get_viewdef":
            return Expression(
                Self.look(
                    "text", in: Catalog.viewTexts,
                    where: "pg_name_oid(q.name)", is: try argument(0, PostgresType(.oid))), .text)
        case "pg_database_size":
            return Expression(
                "(SELECT c.page_count * s.page_size FROM pragma_page_count() c, pragma_page_size() s)", .int8)
        case "pg_table_size", "pg_relation_size", "pg_indexes_size", "pg_total_relation_size":
            let object = "main.sqlite_schema WHERE pg_name_oid(name) = \(try argument(0, PostgresType(.oid)))"
            let names =
                name == "pg_total_relation_size" || name == "pg_indexes_size"
                ? "SELECT name FROM main.sqlite_schema WHERE type IN ('index'\(name == "pg_indexes_size" ? "" : ", 'table'")) AND tbl_name IN (SELECT name FROM \(object))"
                : "SELECT name FROM \(object)"
            return Expression("(SELECT sum(pgsize) FROM dbstat WHERE aggregate AND name IN (\(names)))", .int8)
        case "pg_get_indexdef" where nodes.count == 3 && nodes[1].constantInteger != 0:
            // One column of it: its name, or an expression.
            let (index, column) = (
                self.catalog("pg_index", about: nodes[0]), self.catalog("pg_attribute", about: nodes[0])
            )
            let place = try argument(1, .int4)
            return Expression(
                """
                (SELECT coalesce(a.attname, pg_index_part(i.indexprs, \(place))) FROM (\(index)) i LEFT JOIN (\(column)) a \
                ON a.attrelid = i.indrelid AND a.attnum = CAST(pg_element(i.indkey, \(place)) AS INTEGER) \
                WHERE i.indexrelid = \(try argument(0, PostgresType(.oid))))
                """, .text)
        case "pg_get_constraintdef", "pg_get_indexdef":
            let (relation, key) = name == "pg_get_indexdef" ? ("pg_index", "indexrelid") : ("pg_constraint", "oid")
            let sql = self.catalog(relation, about: nodes.first)
            return Expression(
                Self.look("definition_", in: sql, where: "q.\(key)", is: try argument(0, PostgresType(.oid))), .text)
        case "pg_my_temp_schema":
            let oid = self.schema.temporary.keys.min().map { "pg_schema_oid(\(literal($0)))" }
            return Expression(oid ?? "0", PostgresType(.oid))
        case _ where name.hasSuffix("to_tsvector") || name.hasSuffix("to_tsquery") || name.hasPrefix("ts_"):
            throw LanguageError.unsupported("full-text search")
        case "pg_encoding_to_char": return Expression("'UTF8'", PostgresType(.name))
        case "pg_is_in_recovery", "pg_is_other_temp_schema", "pg_relation_is_publishable": return Expression("0", .bool)
        case "to_regclass":
            return Expression(
                Self.look(
                    "oid", in: self.catalog("pg_class"), where: "q.name_",
                    is: "pg_relation(\(try nodes.first?.constantText.map(self.named) ?? argument(0, .text)))"),
                PostgresType(.oid))
        case _ where name.hasPrefix("pg_advisory_") || name.hasPrefix("pg_try_advisory_"):
            let type: PostgresType = nodes.count == 1 ? .int8 : .int4
            let arguments = try nodes.indices.map { try argument($0, type) }
            let isAnswered = name.hasPrefix("pg_try_") || name.hasPrefix("pg_advisory_unlock") && !nodes.isEmpty
            return Expression(
                "\(name)(\(arguments.joined(separator: ", ")))", isAnswered ? .bool : PostgresType(.void))
        case "pg_notify":
            return Expression("pg_notify(\(try argument(0, .text)), \(try argument(1, .text)))", PostgresType(.void))
        case "pg_stat_clear_snapshot": return Expression("''", PostgresType(.void))
        default: return nil
        }
    }

    /// A function that gives more than one row, in a select list: one more relation.
    private func hoist(_ source: String) -> String {
        let alias = "srf\(self.hoisted.count + 1)"
        self.hoisted.append((source, alias))
        return alias
    }

    static let unnestedAlias = "unnested"

    /// Elements of arrays, or their places: those of one select list go side by side.
    private func unnest(_ name: String, _ node: Node) throws -> Expression {
        let array = try self.expression(node)
        let type = Self.element(of: array.type)
        let item = "\(array.sql), '\(type.kind.rawValue)'"
        let place = self.unnested.firstIndex(of: item) ?? self.unnested.count
        if place == self.unnested.count { self.unnested.append(item) }
        let alias = quoted(Self.unnestedAlias)
        guard name != "unnest" else { return Expression("(\(alias).value ->> \(place))", type) }
        // An `int2vector` begins at 0.
        let isVector = array.type?.isVector ?? false
        return Expression("(\(alias).key + \(isVector && name == "generate_subscripts" ? 0 : 1))", .int4)
    }

    /// - Returns: what wraps an expression in the part of the check that needs the values.
    private func checkSubscripts(_ name: String, _ nodes: [Node]) throws -> (String) -> String {
        guard name == "generate_subscripts" else { return { $0 } }
        let options = try zip(nodes.dropFirst(), [PostgresType.int4, .bool]).map {
            try self.expression($0, expecting: $1).sql
        }
        let what = "generate_subscripts in reverse, or of a dimension other than 1"
        let open = zip(options, ["1", "0"]).filter { $0 != $1 }
        guard !options.isEmpty, open.allSatisfy({ Int($0.0) == nil }) else { throw LanguageError.unsupported(what) }
        guard !open.isEmpty else { return { $0 } }
        let condition = open.map { "(\($0)) = \($1)" }.joined(separator: " AND ")
        return {
            "CASE WHEN \(condition) THEN \($0) ELSE pg_refuse('0A000', \(literal(what + ", is not supported"))) END"
        }
    }

    /// Aggregates that gather values, and functions that give many.
    private func collection(_ name: String, _ nodes: [Node], _ call: PgQuery__FuncCall) throws -> Expression? {
        switch name {
        case "unnest" where nodes.count == 1, "generate_subscripts" where nodes.count == 2:
            let checked = try self.checkSubscripts(name, nodes)
            var element = try self.unnest(name, nodes[0])
            element.sql = checked(element.sql)
            return element
        case "_pg_expandarray" where nodes.count == 1:
            let (value, place) = try (self.unnest("unnest", nodes[0]), self.unnest("places", nodes[0]))
            return Expression("json_object('x', \(value.sql), 'n', \(place.sql))", PostgresType(.record))
        case "generate_series":
            let relation = try self.tableFunction(name, nodes)
            return Expression("\(quoted(self.hoist(relation.sql))).\(quoted(name))", relation.type)
        case "array_agg", "string_agg", "json_agg", "jsonb_agg":
            guard let first = nodes.first else { return nil }
            var value = try name == "string_agg" ? self.expression(first, expecting: .text) : self.row(first)
            let original = value
            let type: PostgresType
            switch name {
            case "array_agg":
                guard !(value.type?.isArray ?? false) else {
                    throw LanguageError.unsupported("an array of more than one dimension")
                }
                type = PostgresType(value.type?.kind ?? .text, scale: value.type?.scale, isArray: true)
            case "string_agg":
                type = value.type == PostgresType(.bytea) ? value.type! : .text
                value = self.cast(value, to: type)
            default:
                value = Expression(self.json(value), PostgresType(.json))
                type = PostgresType(name == "json_agg" ? .json : .jsonb)
            }
            let separator =
                nodes.count > 1
                ? try self.expression(nodes[1], expecting: type.kind == .bytea ? type : .text).sql : "''"
            let form =
                switch name {
                case "array_agg": "\(type.kind.rawValue)\(type.scale.map { "(0,\($0))" } ?? "")[]"
                case "string_agg": type.kind.rawValue
                case "json_agg" where self.isRow(first): "rows"
                default: type.kind.rawValue
                }
            let sql = try self.collect(
                value.sql, separatedBy: separator, as: form, call, distinctBy: name == "string_agg" ? nil : original)
            return Expression(sql, type)
        default:
            guard let elements = try self.elements(name, nodes) else { return nil }
            let fields = elements.columns(self.hoist(elements.source))
            guard fields.count == 1 else { throw LanguageError.unsupported("\(name) outside FROM") }
            return Expression(fields[0].sql, fields[0].type)
        }
    }

    /// What SQLite's `json_each` makes of an array: it may name columns of the relations before it.
    struct Elements {
        var source: String
        var columns: (_ alias: String) -> [(name: String, sql: String, type: PostgresType?)]
    }

    static func element(of array: PostgresType?) -> PostgresType {
        switch array?.kind {
        case .int2vector: PostgresType(.int2)
        case .oidvector: PostgresType(.oid)
        default: PostgresType(array?.kind ?? .text)
        }
    }

    func elements(_ name: String, _ nodes: [Node]) throws -> Elements? {
        func value(_ type: PostgresType?) -> (String) -> [(name: String, sql: String, type: PostgresType?)] {
            { [(name, "\(quoted($0)).value", type)] }
        }
        switch name {
        case "unnest", "generate_subscripts":
            _ = try Self.argument(nodes, 0, of: name)
            let checked = try self.checkSubscripts(name, nodes)
            let count = name == "unnest" ? nodes.count : 1
            let arrays = try nodes.prefix(count).map { try self.expression($0) }
            let types = arrays.map { Self.element(of: $0.type) }
            let list = zip(arrays, types).map { "\(checked($0.sql)), '\($1.kind.rawValue)'" }.joined(separator: ", ")
            guard count > 1 else {
                let first = arrays[0].type?.isVector ?? false ? 0 : 1
                return Elements(source: "json_each(pg_elements(\(list)))") { alias in
                    name == "unnest"
                        ? [(name, "\(quoted(alias)).value", types[0])]
                        : [(name, "(\(quoted(alias)).key + \(first))", .int4)]
                }
            }
            return Elements(source: "json_each(pg_zip(\(list)))") { alias in
                types.enumerated().map { (name, "(\(quoted(alias)).value ->> \($0))", $1) }
            }
        case "regexp_matches" where nodes.count > 1, "regexp_split_to_table" where nodes.count > 1:
            let arguments = try nodes.map { try self.expression($0, expecting: .text).sql }.joined(separator: ", ")
            return name == "regexp_matches"
                ? Elements(
                    source: "json_each(pg_match_rows(\(arguments)))", columns: value(PostgresType(.text, isArray: true))
                )
                : Elements(
                    source: "json_each(pg_elements(regexp_split_to_array(\(arguments)), 'text'))", columns: value(.text)
                )
        case "pg_get_keywords":
            let words = reservedWords.sorted().map(literal).joined(separator: ", ")
            return Elements(source: "json_each(json_array(\(words)))") { alias in
                [
                    ("word", "\(quoted(alias)).value", .text), ("catcode", "'R'", PostgresType(.char)),
                    ("catdesc", "'reserved'", .text),
                ]
            }
        case "pg_options_to_table":
            return Elements(source: "json_each('[]')") { alias in
                [("option_name", "\(quoted(alias)).value", .text), ("option_value", "\(quoted(alias)).value", .text)]
            }
        case "pg_partition_ancestors":
            return Elements(
                source: "json_each(json_array(\(try self.expression(try Self.argument(nodes, 0, of: name)).sql)))",
                columns: value(PostgresType(.oid)))
        default: return try self.jsonElements(name, nodes)
        }
    }

    /// A relation with one column, named as the function.
    func tableFunction(_ name: String, _ nodes: [Node]) throws -> Expression {
        // What tells no type has that of the other end, and would never come to it as a text. A step of moments is an interval.
        let plain = try nodes.map { try self.expression($0) }
        guard name == "generate_series" else { return try self.series(name, plain) }
        let end = plain.prefix(2).compactMap(\.type).first ?? .int4
        let arguments = try nodes.indices.map { at in
            guard plain[at].type == nil, nodes[at].isParameter || nodes[at].constantText != nil else {
                return plain[at]
            }
            return try self.expression(nodes[at], expecting: at == 2 && end.isMoment ? PostgresType(.interval) : end)
        }
        guard arguments.contains(where: { self.isVolatile($0.sql) }) else { return try self.series(name, arguments) }
        // A series looks at its bounds for each row.
        let columns = arguments.indices.map { "c\($0)" }
        let series = try self.series(
            name, zip(columns, arguments).map { Expression("(SELECT \($0) FROM \"$bounds\")", $1.type) })
        return Expression(
            """
            (WITH "$bounds"(\(columns.joined(separator: ", "))) AS MATERIALIZED (SELECT \(arguments.map(\.sql).joined(separator: ", "))) \
            SELECT * FROM \(series.sql))
            """, series.type)
    }

    private func series(_ name: String, _ arguments: [Expression]) throws -> Expression {
        switch name {
        case "generate_series" where arguments.count == 2 || arguments.count == 3:
            let step = arguments.count == 3 ? arguments[2].sql : "1"
            if arguments.prefix(2).contains(where: { $0.type?.isMoment ?? false }) {
                return try self.momentSeries(arguments)
            }
            if step == "0" { throw LanguageError("22023", "step size cannot equal zero") }
            if arguments.contains(where: { $0.type?.kind == .numeric }) { return self.decimalSeries(arguments) }
            return Expression(
                """
                (WITH RECURSIVE g(v) AS (SELECT \(arguments[0].sql) WHERE CASE WHEN \(step) > 0 THEN \(arguments[0].sql) \
                <= \(arguments[1].sql) WHEN \(step) < 0 THEN \(arguments[0].sql) >= \(arguments[1].sql) \
                WHEN \(step) = 0 THEN pg_refuse('22023', 'step size cannot equal zero') END UNION ALL SELECT v + \(step) \
                FROM g WHERE CASE WHEN \(step) > 0 THEN v + \(step) <= \(arguments[1].sql) ELSE v + \(step) >= \
                \(arguments[1].sql) END) SELECT v AS generate_series FROM g)
                """, arguments.contains { $0.type?.kind == .int8 } ? .int8 : arguments[0].type ?? .int4)
        case _ where Dialect.verdict(onFunction: name, arguments.map { DialectType($0.type) }) == .nonexistent:
            throw LanguageError.noFunction(
                "\(name)(\(arguments.map { DialectType($0.type).description }.joined(separator: ", ")))")
        default: throw LanguageError.unsupported("\(name) as a relation")
        }
    }

}
