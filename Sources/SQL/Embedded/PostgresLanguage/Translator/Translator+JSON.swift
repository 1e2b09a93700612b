import CPgQuery
import SQLText

/// Functions and operators of `json` and `jsonb`. SQLite's own give truth values as numbers and lose digits.
extension Translator {
    /// Operators of `jsonb`. Nil: another one.
    func jsonOperation(_ name: String, _ left: Expression, _ rightNode: Node) throws -> Expression? {
        let jsonb = PostgresType(.jsonb)
        guard left.type == jsonb else { return nil }
        let names = PostgresType(.text, isArray: true)
        switch name {
        case "-":
            let key = try self.expression(rightNode, expecting: .text)
            let isList = key.type?.isArray ?? false
            return Expression("pg_json_without(\(left.sql), \(key.sql)\(isList ? ", 1" : ""))", jsonb)
        case "#-":
            let path = try self.expression(rightNode, expecting: names).sql
            return Expression("pg_json_without_path(\(left.sql), \(path))", jsonb)
        case "?|", "?&":
            let keys = try self.expression(rightNode, expecting: names).sql
            let (missing, test) = name == "?&" ? ("NOT ", "NOT ") : ("", "")
            return Expression(
                """
                (CASE WHEN \(Volatile.probe(left.sql)) NOTNULL AND \(Volatile.probe(keys)) NOTNULL \
                THEN \(missing)EXISTS (SELECT 1 FROM json_each(pg_elements(\(keys), 'text')) "$keys" \
                WHERE \(test)pg_json_has(\(left.sql), "$keys".value)) END)
                """, .bool)
        default: return nil
        }
    }

    /// The JSON text of a value, `null` for NULL.
    func json(_ value: Expression) -> String {
        guard let type = value.type else { return "pg_json(\(value.sql), 'unknown')" }
        if type.kind == .timestamptz, !type.isArray, self.isZoned {
            return "pg_json(pg_to_char_local('', 'json', \(value.sql)), 'text')"
        }
        let size = type.scale.map { ", \(type.length ?? 0), \($0)" } ?? type.length.map { ", \($0), 0" } ?? ""
        return "pg_json(\(value.sql), '\(type.kind.rawValue)\(type.isArray ? "[]" : "")'\(size))"
    }

    /// An expression; the name of a relation is one of its rows, as JSON.
    func row(_ node: Node) throws -> Expression {
        if node.kind == PG_QUERY__NODE__NODE_ROW_EXPR {
            let row = node.pointee.row_expr.pointee
            let items = try list(row.args, row.n_args).enumerated().map { index, item in
                "'f\(index + 1)', \(self.json(try self.row(item)))"
            }
            return Expression("pg_json_object('row', \(items.joined(separator: ", ")))", PostgresType(.json))
        }
        guard node.kind == PG_QUERY__NODE__NODE_COLUMN_REF else { return try self.expression(node) }
        guard let (relation, columns) = self.rowReference(node) else { return try self.expression(node) }
        let values = columns.enumerated().map { index, column in
            "\(literal(column.name)), \(self.json(Expression(relation.sql(of: index), column.type)))"
        }
        let object = "pg_json_object('row', \(values.joined(separator: ", ")))"
        guard relation.isOptional else { return Expression(object, PostgresType(.json)) }
        // Each row of `json_each` has a key. Any other counts as missing if all its columns are NULL.
        let signs: [String] =
            relation.expressions.isEmpty
            ? columns.indices.map { relation.sql(of: $0) } : ["\(quoted(relation.name)).key"]
        let isPresent = signs.map { "\($0) NOTNULL" }.joined(separator: " OR ")
        return Expression("CASE WHEN \(isPresent) THEN \(object) END", PostgresType(.json))
    }

    /// A name that means no column but a relation.
    private func rowReference(_ node: Node) -> (Relation, [OutputColumn])? {
        let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
        let relations = self.scopes.reversed().joined()
        guard fields.count == 1, !relations.contains(where: { $0.columns?.contains { $0.name == fields[0] } ?? false }),
            let relation = relations.first(where: { $0.name == fields[0] }), !relation.isScalar,
            let columns = relation.columns
        else { return nil }
        return (relation, columns)
    }

    func isRow(_ node: Node) -> Bool {
        node.kind == PG_QUERY__NODE__NODE_ROW_EXPR
            || node.kind == PG_QUERY__NODE__NODE_COLUMN_REF && self.rowReference(node) != nil
    }

    func jsonCall(_ name: String, _ nodes: [Node], _ call: PgQuery__FuncCall) throws -> Expression? {
        guard name.contains("json") || name == "array_to_json" else { return nil }
        let isBinary = name.contains("jsonb")
        let type = PostgresType(isBinary ? .jsonb : .json)
        let texts = PostgresType(.text, isArray: true)
        func argument(_ index: Int, _ expected: PostgresType? = nil) throws -> String {
            guard index < nodes.count else {
                throw LanguageError("42883", "function \(name) has too few arguments")
            }
            return try self.expression(nodes[index], expecting: expected ?? type).sql
        }
        /// As PostgreSQL writes the type that is asked for.
        func formed(_ sql: String) -> Expression { Expression(isBinary ? "pg_cast(\(sql), 'jsonb')" : sql, type) }
        switch name {
        case "to_json", "to_jsonb", "row_to_json", "array_to_json":
            guard nodes.count == 1 || nodes.count == 2 && nodes[1].constant == "off" else {
                throw LanguageError.unsupported("\(name) on several lines")
            }
            let value = try self.row(nodes[0])
            guard value.type != nil else {
                throw LanguageError("42804", "could not determine polymorphic type because input has type unknown")
            }
            let sql = self.json(value)
            // Only NULL becomes `null`, unless the value is JSON already.
            let isJSON = value.type == PostgresType(.json) || value.type == PostgresType(.jsonb)
            return formed(isJSON ? value.sql : "nullif(\(sql), 'null')")
        case "json_build_object", "jsonb_build_object", "json_build_array", "jsonb_build_array":
            let isObject = name.hasSuffix("object")
            let arguments = try self.spread(nodes, call).enumerated().map { index, node in
                isObject && index % 2 == 0
                    ? self.element(try self.expression(node, expecting: .text)) : self.json(try self.row(node))
            }
            let style = isBinary ? "'jsonb'" : "'build'"
            return Expression(
                "pg_json_\(isObject ? "object" : "array")(\(([style] + arguments).joined(separator: ", ")))", type)
        case "json_object_agg", "jsonb_object_agg":
            guard nodes.count == 2 else { return nil }
            let key = self.element(try self.expression(nodes[0], expecting: .text))
            let value = self.json(try self.row(nodes[1]))
            guard call.agg_distinct == 0 && call.n_agg_order == 0 else {
                let name = "pg_json(coalesce(\(key), pg_refuse('22023', 'field name must not be null')) || '', 'text')"
                let members = try self.collect("\(name) || ' : ' || \(value)", separatedBy: "', '", as: "text", call)
                return formed("('{ ' || \(members) || ' }')")
            }
            return Expression(
                "pg_json_object_agg('\(isBinary ? "jsonb" : "agg")', \(key), \(value))" + (try self.suffix(call)), type)
        case "json_typeof", "jsonb_typeof": return Expression("pg_json_typeof(\(try argument(0)))", .text)
        case "json_array_length", "jsonb_array_length":
            return Expression("pg_json_array_length(\(try argument(0)))", .int4)
        case "json_extract_path", "jsonb_extract_path", "json_extract_path_text", "jsonb_extract_path_text":
            let path = try self.spread(Array(nodes.dropFirst()), call).map {
                self.element(try self.expression($0, expecting: .text))
            }
            let isText = name.hasSuffix("_text")
            return Expression(
                "pg_json_path\(isText ? "_text" : "")(\(try argument(0)), pg_array(\(path.joined(separator: ", "))))",
                isText ? .text : type)
        case "jsonb_set", "jsonb_insert":
            let flag = nodes.count > 3 ? try argument(3, .bool) : name == "jsonb_set" ? "1" : "0"
            return Expression(
                "pg_json_\(name.dropFirst(6))(\(try argument(0)), \(try argument(1, texts)), \(try argument(2)), \(flag))",
                type)
        case "jsonb_strip_nulls", "json_strip_nulls":
            guard isBinary else { throw LanguageError.unsupported("json_strip_nulls, unlike jsonb_strip_nulls,") }
            return Expression("pg_json_strip(\(try argument(0)))", type)
        case "jsonb_pretty": return Expression("jsonb_pretty(\(try argument(0)))", .text)
        default: return nil
        }
    }

    /// The arguments of a call; of `VARIADIC ARRAY[…]` the elements.
    func spread(_ nodes: [Node], _ call: PgQuery__FuncCall) throws -> [Node] {
        guard call.func_variadic != 0, let last = nodes.last else { return nodes }
        self.consume(.variadic, of: call)
        guard last.kind == PG_QUERY__NODE__NODE_A_ARRAY_EXPR else {
            throw LanguageError.unsupported("VARIADIC with another array than ARRAY[…]")
        }
        let array = last.array
        return nodes.dropLast() + list(array.elements, array.n_elements)
    }

    /// Members and elements as rows.
    func jsonElements(_ name: String, _ nodes: [Node]) throws -> Elements? {
        let isBinary = name.hasPrefix("jsonb")
        let kind = PostgresType(isBinary ? .jsonb : .json)
        let function = isBinary ? name.replacing("jsonb", with: "json", maxReplacements: 1) : name
        guard
            ["json_array_elements", "json_array_elements_text", "json_object_keys", "json_each", "json_each_text"]
                .contains(function), let node = nodes.first
        else { return nil }
        let value = try self.expression(node, expecting: kind).sql
        return Elements(source: "json_each(pg_json_parts(\(value), '\(name)'))") { alias in
            func part(_ place: Int) -> String { "(\(quoted(alias)).value ->> \(place))" }
            return switch function {
            case "json_array_elements": [("value", part(1), kind)]
            case "json_array_elements_text": [("value", part(2), .text)]
            case "json_object_keys": [(name, part(0), .text)]
            case "json_each": [("key", part(0), .text), ("value", part(1), kind)]
            default: [("key", part(0), .text), ("value", part(2), .text)]
            }
        }
    }
}
