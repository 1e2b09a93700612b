import CPgQuery
import SQLText

extension Translator {
    static let comparisons: Set<String> = ["=", "<>", "!=", "<", ">", "<=", ">="]

    func operation(_ expression: PgQuery__AExpr) throws -> Expression {
        let name = strings(expression.name, expression.n_name).last ?? ""
        switch expression.kind {
        case PG_QUERY__A__EXPR__KIND__AEXPR_OP:
            guard let left = expression.lexpr else { return try self.prefix(name, expression.rexpr) }
            return try self.binary(name, left, expression.rexpr)
        case PG_QUERY__A__EXPR__KIND__AEXPR_OP_ANY, PG_QUERY__A__EXPR__KIND__AEXPR_OP_ALL:
            return try self.arrayComparison(
                name, expression.lexpr, expression.rexpr,
                isAny: expression.kind == PG_QUERY__A__EXPR__KIND__AEXPR_OP_ANY)
        case PG_QUERY__A__EXPR__KIND__AEXPR_DISTINCT, PG_QUERY__A__EXPR__KIND__AEXPR_NOT_DISTINCT:
            let sides = try self.sides("=", expression.lexpr, expression.rexpr)
            let word = expression.kind == PG_QUERY__A__EXPR__KIND__AEXPR_DISTINCT ? "IS NOT" : "IS"
            return Expression("(\(sides.joined(separator: " \(word) ")))", .bool)
        case PG_QUERY__A__EXPR__KIND__AEXPR_NULLIF:
            var (left, right) = try self.pair(expression.lexpr, expression.rexpr)
            // The result has the type in which the two are compared.
            if let one = left.type, let other = right.type, one.isNumber, !one.isReal, other.isNumber, !other.isInteger
            {
                left = self.cast(left, to: other.isReal ? .float8 : .numeric)
            }
            let sides = try self.compared("=", [left, right])
            // A collation of `citext` has to stay out of the result.
            guard sides[0] == left.sql, !(right.type?.isCaseless ?? false) else {
                return Expression("(CASE WHEN \(sides[0]) = \(sides[1]) THEN NULL ELSE \(left.sql) END)", left.type)
            }
            return Expression("nullif(\(left.sql), \(sides[1]))", left.type)
        case PG_QUERY__A__EXPR__KIND__AEXPR_IN:
            let items = expression.rexpr.list
            let nodes = list(items.items, items.n_items)
            let values = try self.candidates([expression.lexpr] + nodes, isList: true)
            return Expression(
                "(\(values[0]) \(name == "=" ? "IN" : "NOT IN") (\(values.dropFirst().joined(separator: ", "))))", .bool
            )
        case PG_QUERY__A__EXPR__KIND__AEXPR_LIKE, PG_QUERY__A__EXPR__KIND__AEXPR_ILIKE:
            return try self.binary(name, expression.lexpr, expression.rexpr)
        case PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN, PG_QUERY__A__EXPR__KIND__AEXPR_NOT_BETWEEN,
            PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN_SYM, PG_QUERY__A__EXPR__KIND__AEXPR_NOT_BETWEEN_SYM:
            let bounds = expression.rexpr.list
            let values = try self.candidates([expression.lexpr] + list(bounds.items, bounds.n_items), isSorting: true)
            let ends = Array(values.dropFirst())
            let isPlain =
                expression.kind == PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN
                || expression.kind == PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN_SYM
            let isSymmetric =
                expression.kind == PG_QUERY__A__EXPR__KIND__AEXPR_BETWEEN_SYM
                || expression.kind == PG_QUERY__A__EXPR__KIND__AEXPR_NOT_BETWEEN_SYM
            let (low, high) =
                isSymmetric
                ? ("min(\(ends[0]), \(ends[1]))", "max(\(ends[0]), \(ends[1]))") : (ends[0], ends[1])
            return Expression("(\(values[0]) \(isPlain ? "" : "NOT ")BETWEEN \(low) AND \(high))", .bool)
        case PG_QUERY__A__EXPR__KIND__AEXPR_SIMILAR: throw LanguageError.unsupported("SIMILAR TO")
        default: throw LanguageError.unsupported("operator \(name)")
        }
    }

    /// Of a comparison, in forms that SQLite compares. Rows are compared field by field: `(at, id) > ($1, $2)`.
    func sides(_ name: String, _ left: Node, _ right: Node, isSorting: Bool = false) throws -> [String] {
        if let rows = try self.rows([left, right], { try self.sides(name, $0[0], $0[1], isSorting: isSorting) }) {
            return rows
        }
        if left.kind == PG_QUERY__NODE__NODE_ROW_EXPR, right.kind == PG_QUERY__NODE__NODE_SUB_LINK,
            right.pointee.sub_link.pointee.sub_link_type == PG_QUERY__SUB_LINK_TYPE__EXPR_SUBLINK
        {
            self.subqueries += 1
            let query = try self.select(right.pointee.sub_link.pointee.subselect.asSelect)
            let sides = try self.comparison(
                name, of: left, with: Self.atMostOneRow(query), query.columns, isSorting: isSorting)
            return [sides.subject, "(\(sides.query))"]
        }
        let (one, other) = try self.pair(left, right)
        return try self.compared(name, [one, other], isSorting: isSorting)
    }

    /// The same for the subject of IN or BETWEEN, followed by all that it is compared with.
    /// - Parameter isList: of IN. PostgreSQL first brings the constants of its list to a common type with the subject.
    private func candidates(_ nodes: [Node], isSorting: Bool = false, isList: Bool = false) throws -> [String] {
        if let rows = try self.rows(nodes, { try self.candidates($0, isSorting: isSorting) }) { return rows }
        let isUntyped = nodes[0].isParameter || nodes[0].constantText != nil
        let hint = try isUntyped ? self.alike(Array(nodes.dropFirst())).type : nil
        let subject = try self.expression(nodes[0], expecting: hint)
        let constants = nodes.dropFirst().filter { $0.kind != PG_QUERY__NODE__NODE_COLUMN_REF }
        let isRounded =
            try isList && subject.type == PostgresType(.float4) && constants.count > 1
            && constants.allSatisfy { try self.expression($0).type.map { $0.isNumber && $0.kind != .float8 } ?? true }
        let items = try nodes.dropFirst().map { node -> Expression in
            let item = try self.expression(node, expecting: subject.type)
            return isRounded && node.kind != PG_QUERY__NODE__NODE_COLUMN_REF
                ? self.cast(item, to: PostgresType(.float4)) : item
        }
        return try self.compared(isSorting ? ">=" : "=", [subject] + items, isSorting: isSorting)
    }

    /// Nil unless all are rows of one length.
    /// - Parameter translate: gets the fields that have the same place in each.
    private func rows(_ nodes: [Node], _ translate: ([Node]) throws -> [String]) throws -> [String]? {
        guard nodes.allSatisfy({ $0.kind == PG_QUERY__NODE__NODE_ROW_EXPR }) else { return nil }
        let fields = nodes.map { list($0.pointee.row_expr.pointee.args, $0.pointee.row_expr.pointee.n_args) }
        guard fields.allSatisfy({ $0.count == fields[0].count }) else { return nil }
        let columns = try fields[0].indices.map { at in try self.nested { try translate(fields.map { $0[at] }) } }
        return nodes.indices.map { row in "(\(columns.map { $0[row] }.joined(separator: ", ")))" }
    }

    /// Both sides of an operator: the one that tells its type first, so that the other one's constant is read as that.
    private func pair(_ left: Node, _ right: Node) throws -> (Expression, Expression) {
        if left.constantText != nil || left.isParameter, right.constantText == nil {
            let second = try self.expression(right)
            return (try self.expression(left, expecting: second.type), second)
        }
        let first = try self.expression(left)
        let second = try self.expression(right, expecting: first.type)
        // `pg_typeof(x) = 'int4'::regtype`: one is a type's name here, the other its number.
        if left.kind == PG_QUERY__NODE__NODE_FUNC_CALL, second.type == PostgresType(.oid),
            strings(left.call.funcname, left.call.n_funcname).last == "pg_typeof"
        {
            return (Expression("pg_type_oid(\(first.sql))", second.type), second)
        }
        return (first, second)
    }

    private func prefix(_ name: String, _ operand: Node) throws -> Expression {
        let value = try self.expression(operand)
        switch name {
        // Two of them side by side would begin a comment.
        case "-" where value.type == PostgresType(.interval) || value.type == PostgresType(.time):
            return Expression("pg_times(\(value.sql), -1)", PostgresType(.interval))
        case "-": return self.negated(value)
        case "+": return value
        case "~": return Expression("(~\(value.sql))", value.type)
        case "@" where value.type?.isLong ?? false: return self.number("pg_decimal_of('abs', \(value.sql), 0)")
        case "@": return self.checked([value], as: value.type) { "abs(\($0[0]))" }
        case "|/": return self.real("sqrt", self.cast(value, to: .float8), nil, as: .float8)
        case "||/": return self.real("cbrt", self.cast(value, to: .float8), nil, as: .float8)
        default: throw LanguageError.unsupported("operator \(name)")
        }
    }

    private func binary(_ name: String, _ leftNode: Node, _ rightNode: Node) throws -> Expression {
        switch name {
        case "=", "<>", "!=", "<", ">", "<=", ">=":
            let isSorting = name.contains("<") && name != "<>" || name.contains(">") && name != "<>"
            let sides = try self.sides(name, leftNode, rightNode, isSorting: isSorting)
            return Expression("(\(sides.joined(separator: " \(name) ")))", .bool)
        case "#-", "?|", "?&":
            let left = try self.expression(leftNode, expecting: PostgresType(.jsonb))
            guard let result = try self.jsonOperation(name, left, rightNode) else {
                throw LanguageError.unsupported("operator \(name)")
            }
            return result
        case "+", "-", "*", "/", "%": return try self.arithmetic(name, leftNode, rightNode)
        case "^":
            let (left, right) = try self.pair(leftNode, rightNode)
            let types = [left, right].compactMap(\.type)
            if types.contains(where: { $0.kind == .numeric }), !types.contains(where: \.isReal) {
                return self.decimal(name, left, right)
            }
            return self.real("power", self.cast(left, to: .float8), self.cast(right, to: .float8), as: .float8)
        case "<<", ">>":
            let (left, right) = try self.pair(leftNode, rightNode)
            // By as many places as the type has, at most: the count goes on from the beginning.
            guard left.type?.kind != .int8 else {
                return Expression("(\(left.sql) \(name) (\(right.sql) & 63))", left.type)
            }
            let shifted = "(\(left.sql) \(name) (\(right.sql) & 31))"
            guard name == "<<" else { return Expression(shifted, left.type) }
            // The bits that leave the type are lost, and the highest one that stays is the sign.
            let sign = left.type?.kind == .int2 && !self.writesLegacyForms ? 1 << 15 : 1 << 31
            let mask = 2 * sign - 1
            return Expression("((((\(shifted) & \(mask)) + \(sign)) & \(mask)) - \(sign))", left.type)
        case "&", "|":
            let (left, right) = try self.pair(leftNode, rightNode)
            return Expression("(\(left.sql) \(name) \(right.sql))", Self.common(left.type, right.type))
        case "#":
            let (left, right) = try self.pair(leftNode, rightNode)
            return Expression(
                "((\(left.sql) | \(right.sql)) - (\(left.sql) & \(right.sql)))", Self.common(left.type, right.type))
        case "||":
            let left = try self.expression(leftNode)
            let right = try self.expression(rightNode)
            if let array = [left.type, right.type].compactMap({ $0 }).first(where: \.isArray) {
                // Of an array and an element, or of two.
                func part(_ side: Expression, _ node: Node) throws -> String {
                    if side.type?.isArray ?? (side.sql == "NULL") { return side.sql }
                    let isArray = node.constantText?.startsExactly(with: "{") ?? (node.isParameter && side.type == nil)
                    return isArray ? try self.expression(node, expecting: array).sql : "pg_array(\(self.element(side)))"
                }
                return Expression("pg_join(\(try part(left, leftNode)), \(try part(right, rightNode)))", array)
            }
            for type in [PostgresType(.jsonb), PostgresType(.bytea)] where left.type == type || right.type == type {
                let sides = try [leftNode, rightNode].map { try self.expression($0, expecting: type) }
                guard sides.allSatisfy({ $0.type == type }) else { continue }
                let function = type.kind == .jsonb ? "pg_json_join" : "pg_bytes_join"
                return Expression("\(function)(\(sides[0].sql), \(sides[1].sql))", type)
            }
            return Expression("(\(self.cast(left, to: .text).sql) || \(self.cast(right, to: .text).sql))", .text)
        case "~~", "!~~", "~~*", "!~~*": return try self.like(name, leftNode, rightNode)
        case "~", "!~", "~*", "!~*":
            let subject = try self.expression(leftNode, expecting: .text)
            let text = self.shown(subject)
            let isCaseless = name.hasSuffix("*") || subject.type?.isCaseless ?? false
            let pattern = try self.expression(rightNode, expecting: .text)
            let test = "pg_matches(\(text.sql), \(pattern.sql), \(isCaseless ? 1 : 0))"
            return Expression(name.hasPrefix("!") ? "(NOT \(test))" : test, .bool)
        case "->", "->>", "#>", "#>>":
            let left = try self.expression(leftNode)
            guard !(left.type?.isText ?? false) else {
                throw LanguageError("42883", "operator does not exist: \(left.type!.description) \(name) unknown")
            }
            let isPath = name.hasPrefix("#")
            let key = try self.expression(rightNode, expecting: isPath ? PostgresType(.text, isArray: true) : .text)
            let isText = name.hasSuffix(">>")
            return Expression(
                "pg_json_\(isPath ? "path" : "get")\(isText ? "_text" : "")(\(left.sql), \(key.sql))",
                isText ? .text : PostgresType(left.type?.kind == .json ? .json : .jsonb))
        case "@>", "<@":
            let left = try self.expression(leftNode)
            let right = try self.expression(rightNode, expecting: left.type)
            let contains = self.writesLegacyForms ? JSONContainment.legacy : JSONContainment.current
            let (whole, part) = name == "@>" ? (left, right) : (right, left)
            let type = left.type ?? right.type
            guard type?.isArray ?? false else { return Expression("\(contains)(\(whole.sql), \(part.sql))", .bool) }
            return Expression(Self.arraySearch("pg_array_contains", [whole.sql, part.sql], in: type), .bool)
        case "&&" where try self.expression(leftNode).type?.isArray ?? false:
            let left = try self.expression(leftNode)
            let right = try self.expression(rightNode, expecting: left.type)
            return Expression(Self.arraySearch("pg_overlaps", [left.sql, right.sql], in: left.type), .bool)
        case "?":
            let left = try self.expression(leftNode, expecting: PostgresType(.jsonb))
            return Expression(
                "pg_json_has(\(left.sql), \(try self.expression(rightNode, expecting: .text).sql))", .bool)
        case "@@": throw LanguageError.unsupported("full-text search")
        default: throw LanguageError.unsupported("operator \(name)")
        }
    }

    private func like(_ name: String, _ leftNode: Node, _ rightNode: Node) throws -> Expression {
        var escape = "'\\'"
        var patternNode = rightNode
        if rightNode.kind == PG_QUERY__NODE__NODE_FUNC_CALL {
            let call = rightNode.call
            if strings(call.funcname, call.n_funcname).last == "like_escape", call.n_args == 2 {
                patternNode = call.args[0]!
                escape = try self.expression(call.args[1]!).sql
            }
        }
        let subject = try self.expression(leftNode, expecting: .text)
        let negation = name.hasPrefix("!") ? "NOT " : ""
        if subject.type == PostgresType(.bytea) {
            let pattern = try self.expression(patternNode, expecting: subject.type).sql
            return Expression("(\(negation)pg_bytes_like(\(subject.sql), \(pattern), \(escape)))", .bool)
        }
        let text = self.cast(self.shown(subject), to: .text)
        let pattern = try self.expression(patternNode, expecting: .text)
        guard name.hasSuffix("*") || subject.type?.isCaseless ?? false else {
            return Expression("(\(text.sql) \(negation)LIKE \(pattern.sql) ESCAPE \(escape))", .bool)
        }
        return Expression("(lower(\(text.sql)) \(negation)LIKE lower(\(pattern.sql)) ESCAPE \(escape))", .bool)
    }

    /// Patterns and `concat` see the blanks at the end of `char(n)`, which count nowhere else.
    func shown(_ value: Expression) -> Expression {
        guard let type = value.type, type.kind == .bpchar, !type.isArray, let length = type.length else { return value }
        return Expression("pg_text(\(value.sql), 'bpchar', \(length), 0)", .text)
    }

    private func arithmetic(_ name: String, _ leftNode: Node, _ rightNode: Node) throws -> Expression {
        var left = try self.expression(leftNode)
        if name == "-", let result = try self.jsonOperation(name, left, rightNode) { return result }
        var right = try self.expression(rightNode)
        if right.type == nil, let type = left.type.flatMap({ self.typeBeside($0, name, rightNode) }) {
            right = try self.expression(rightNode, expecting: type)
        } else if left.type == nil, let type = right.type.flatMap({ self.typeBeside($0, name, leftNode) }) {
            left = try self.expression(leftNode, expecting: type)
        } else if right.type == nil || left.type == nil {
            (left, right) = try self.pair(leftNode, rightNode)
        }
        if let result = try self.timeOperation(name, left, right) { return result }
        // As one of the dialect's exceptions, a truth value counts as 0 or 1.
        if left.type == .bool { left.type = .int4 }
        if right.type == .bool { right.type = .int4 }
        let type: PostgresType? =
            if let one = left.type, let other = right.type, one.isNumber, other.isNumber {
                if one.isInteger && other.isInteger {
                    one.kind == .int8 || other.kind == .int8
                        ? .int8 : one.kind == .int2 && other.kind == .int2 ? one : .int4
                } else {
                    one.kind == .numeric && !other.isReal || other.kind == .numeric && !one.isReal
                        ? .numeric : one.kind == .float4 && other.kind == .float4 ? one : .float8
                }
            } else { left.type ?? right.type }
        if type?.kind == .numeric {
            return self.continuing(left, name, right, nested: self.decimal(name, left, right)) {
                "\($0.sql), \(Self.digits($0).scale)"
            }
        }
        if type?.kind == .float8 || type?.kind == .float4 {
            let step = self.real(name, self.cast(left, to: .float8), self.cast(right, to: .float8), as: type!)
            return self.continuing(left, name, right, nested: step) { self.cast($0, to: .float8).sql }
        }
        // As another, SQLite converts a text. The result is sent as text, but is none.
        return try self.plainArithmetic(name, left, right, as: type?.isText ?? false ? nil : type)
    }

    private func plainArithmetic(_ name: String, _ left: Expression, _ right: Expression, as type: PostgresType?) throws
        -> Expression
    {
        switch name {
        case "/", "%":
            // SQLite's answer to a division by zero is NULL.
            let constant = Int(right.sql) ?? 0
            func quotient(_ parts: [String]) -> String {
                "(\(parts[0]) \(name) \(constant != 0 ? parts[1] : "pg_divisor(\(parts[1]))"))"
            }
            // Only the least integer divided by -1 overflows.
            guard name == "/", Int(right.sql) ?? -1 == -1 else {
                return Expression(quotient([left.sql, right.sql]), type)
            }
            return self.checked([left, right], as: type, quotient)
        default: return self.checked([left, right], as: type) { "(\($0[0]) \(name) \($0[1]))" }
        }
    }

    /// `x = ANY (array)` and its like.
    private func arrayComparison(_ name: String, _ leftNode: Node, _ rightNode: Node, isAny: Bool) throws -> Expression
    {
        var subject = try self.expression(leftNode)
        if subject.type == nil, leftNode.isParameter || leftNode.constantText != nil,
            let array = try self.expression(rightNode).type, array.isArray, !array.isTextual
        {
            subject = try self.expression(leftNode, expecting: Self.element(of: array))
        }
        var type = subject.type ?? .text
        type = PostgresType(type.kind, isArray: true)
        if rightNode.kind == PG_QUERY__NODE__NODE_A_ARRAY_EXPR, name == (isAny ? "=" : "<>") {
            let array = rightNode.array
            let items = try list(array.elements, array.n_elements).map {
                try self.expression($0, expecting: subject.type)
            }
            let values = try self.compared(name, [subject] + items)
            let list = values.dropFirst().joined(separator: ", ")
            return Expression("(\(values[0]) \(isAny ? "IN" : "NOT IN") (\(list)))", .bool)
        }
        var array = try self.expression(rightNode, expecting: type)
        try self.admitArray(array, else: "42809")
        if let own = array.type, own.isArray, own != type {
            // The elements are converted to the subject's type, as a column's affinity would convert them.
            var element = Expression("value", Self.element(of: own))
            element.origin = .derived
            _ = try self.compared(name, [subject, element], isSorting: !["=", "<>", "!="].contains(name))
        }
        if let own = array.type, Self.areWidenedArrays(own, type) {
            // The elements keep their type: as the subject's they would be rounded.
            type = PostgresType(own.kind, isArray: true)
        } else if type.kind == .timestamptz {
            array = self.cast(array, to: type)
        }
        let items = "pg_elements(\(array.sql), '\(type.kind.rawValue)')"
        // JSON has no bytes.
        let item = Expression(type.kind == .bytea ? "pg_cast(value, 'bytea')" : "value", PostgresType(type.kind))
        let sides = self.comparable([subject, item], isSorting: name != "=")
        if name == "=", isAny {
            // NULL is no empty array.
            let values = "SELECT \(sides[1]) FROM json_each(coalesce(\(items), '[null]'))"
            return Expression("(\(sides[0]) IN (\(values)))", .bool)
        }
        let elements = "json_each(\(items))"
        guard Self.comparisons.contains(name) || name == "~~" else {
            throw LanguageError.unsupported("\(name) \(isAny ? "ANY" : "ALL")")
        }
        // One comparison that is not known leaves the whole unknown, unless another one decides it.
        let test = name == "~~" ? "\(sides[0]) LIKE \(sides[1]) ESCAPE '\\'" : "\(sides[0]) \(name) \(sides[1])"
        return Expression(
            """
            (SELECT CASE WHEN \(array.sql) ISNULL THEN NULL WHEN \(isAny ? "max" : "min")(\(test)) = \(isAny ? 1 : 0) \
            THEN \(isAny ? 1 : 0) WHEN count(\(test)) < count(*) THEN NULL ELSE \(isAny ? 0 : 1) END FROM \(elements))
            """, .bool)
    }
}
