import CPgQuery
import SQLText

extension PostgresType {
    /// Whether equal values can be stored as different texts that no collation unites: `1 day` and `24:00:00`.
    package var hasSeveralForms: Bool {
        switch self.kind {
        case .interval, .jsonb: true
        case .numeric, .float4, .float8: self.isArray
        default: self.isAddress
        }
    }

    var isAddress: Bool { !self.isArray && self.storedAsText != nil && self.storedAsText != .xml }

    /// Whether values sort by a computed key, and not as they are stored.
    var sortsByKey: Bool { self.hasSeveralForms || self.isArray || self.enumeration != nil || self.kind == .timetz }
}

/// Equality and order. Everything that compares, deduplicates or sorts values gets its SQL from here, and so agrees with `=` and `<`.
extension Translator {
    /// Values that are compared with each other, in forms that SQLite compares as PostgreSQL does: intervals by their length, and a
    /// date beside a timestamp as its midnight.
    /// - Parameter isSorting: whether it matters which is the greater one.
    func comparable(_ values: [Expression], isSorting: Bool = false) -> [String] {
        let types = values.compactMap(\.type)
        let keyed = types.first { isSorting ? $0.sortsByKey : $0.hasSeveralForms || $0 == PostgresType(.timetz) }
        if let keyed {
            let operands = values.map { self.takesSessionOffset($0.type, as: keyed) ? self.cast($0, to: keyed) : $0 }
            return operands.map { $0.sql == "NULL" ? $0.sql : Self.sorting(Expression($0.sql, keyed)) }
        }
        if types.contains(where: \.isCaseless), types.allSatisfy(\.isText) {
            return values.map { "\($0.sql) COLLATE NOCASE" }
        }
        if let numbers = self.comparableNumbers(values, isSorting: isSorting) { return numbers }
        if types.contains(where: \.isReal) {
            // SQLite compares exactly, where PostgreSQL rounds a `bigint` first.
            return values.map { $0.type == .int8 ? self.cast($0, to: .float8).sql : $0.sql }
        }
        if types.contains(where: { $0.isText && $0.kind == .bpchar }) {
            // Beside `char(n)` the trailing spaces of a `varchar` do not count, but those of a `text` do.
            return values.map { $0.type?.kind == .varchar ? "rtrim(\($0.sql), ' ')" : $0.sql }
        }
        let moments = types.filter(\.isMoment)
        guard let common = [PostgresType.timestamptz, PostgresType(.timestamp)].first(where: moments.contains) else {
            return values.map(\.sql)
        }
        return values.map { $0.type?.isMoment ?? false ? self.cast($0, to: common).sql : $0.sql }
    }

    /// SQL that sorts and groups a value. Indexes store these keys, so a function's key for a value must never change.
    static func sorting(_ value: Expression) -> String {
        let sql = value.sql
        guard let type = value.type else { return sql }
        if let enumeration = type.enumeration { return enumeration.call("pg_label_place", sql) }
        if type.isAddress { return "pg_address_key(\(sql), \(type.storedAsText == .macaddr ? 1 : 0))" }
        if type.isArray {
            // Nodes of version 6 have `pg_array_key`, but take these elements for text.
            let isKeyed = [.interval, .jsonb, .timetz].contains(type.kind)
            return "\(isKeyed ? "pg_array_of_keys" : "pg_array_key")(\(sql), '\(type.kind.rawValue)')"
        }
        return switch type.kind {
        case .interval: "pg_span(\(sql))"
        case .jsonb: "pg_json_key(\(sql))"
        case .timetz: "pg_zoned_time(\(sql))"
        default: type.order.map { "\(sql) COLLATE \($0)" } ?? sql
        }
    }

    /// SQLite gives an expression any collation that is written within it, even in the condition of a CASE.
    func withOwnCollation(_ value: Expression) -> Expression {
        let isText = value.type.map { !$0.isNumber && $0 != .bool && $0.kind != .record && $0.order == nil } ?? true
        guard isText, !self.writesLegacyForms, !value.sql.hasSuffix(Self.binaryCollation),
            SQLPiece.code(of: value.sql, contains: " COLLATE ")
        else { return value }
        return Expression(value.sql + Self.binaryCollation, value.type)
    }

    static let binaryCollation = " COLLATE BINARY"

    /// The same for the argument of a function, which does not see collations.
    static func sortingArgument(_ value: Expression) -> String {
        if value.type?.isLong ?? false { return "pg_decimal_key(\(value.sql))" }
        return value.type?.isCaseless ?? false ? "lower(\(value.sql))" : self.sorting(value)
    }

    /// A value in the stored form of a common type: that of its column in a UNION, in VALUES or after USING.
    func converted(_ value: Expression, to type: PostgresType?) -> String {
        guard let from = value.type, let type else { return value.sql }
        if from.isNumber, type.isNumber {
            if type.isLong { return from.isLong ? value.sql : Self.ordered(value) }
            let isRounded = type.kind == .float4 ? !from.isReal : type.kind == .float8 && from.kind == .int8
            guard from.isLong || isRounded else { return value.sql }
            return self.cast(value, to: type.isReal ? type : .float8).sql
        }
        if type.isText, type.kind == .bpchar, from.isText, from.kind != .bpchar { return "rtrim(\(value.sql), ' ')" }
        let isWidened = from.kind != type.kind && (from.isMoment && type.isMoment || Self.areWidenedArrays(from, type))
        return isWidened ? self.cast(value, to: type).sql : value.sql
    }

    /// Whether both are arrays of numbers, or both arrays of dates and timestamps.
    static func areWidenedArrays(_ one: PostgresType, _ other: PostgresType) -> Bool {
        one.isArray && other.isArray
            && (one.isNumeric && other.isNumeric || [one, other].allSatisfy { PostgresType($0.kind).isMoment })
    }

    /// A call of a function that looks for elements in an array.
    static func arraySearch(_ name: String, _ arguments: [String], in array: PostgresType?) -> String {
        let list = arguments.joined(separator: ", ")
        guard let array, array.isArray, array.hasSeveralForms else { return "\(name)(\(list))" }
        return "\(name)_typed('\(array.kind.rawValue)', \(list))"
    }

    // MARK: Subqueries

    /// A value or a row that is compared with the rows of a query.
    struct QueryComparison {
        var subject: String
        /// The other side, from the columns of `Translator.rowsName`.
        var values: [String]
        /// The WITH that defines these rows.
        var with: String
        /// A query for `values`.
        var query: String
    }

    /// - Parameter rows: the SQL of a query that has `columns`.
    func comparison(_ name: String, of node: Node, with rows: String, _ columns: [OutputColumn]?, isSorting: Bool)
        throws
        -> QueryComparison
    {
        let isRow = node.kind == PG_QUERY__NODE__NODE_ROW_EXPR
        let fields = isRow ? list(node.pointee.row_expr.pointee.args, node.pointee.row_expr.pointee.n_args) : [node]
        if let count = columns?.count, count != fields.count {
            throw LanguageError("42601", "subquery has too \(count > fields.count ? "many" : "few") columns")
        }
        let names = Self.columnNames(fields.count)
        let sides = try fields.indices.map { index -> [String] in
            let type = columns?[index].type
            let field = try self.expression(fields[index], expecting: type)
            var column = Expression(names[index], type)
            column.origin = .derived
            if columns?[index].isLoose ?? false { self.gate.hasLooseValues = true }
            return try self.compared(name, [field, column], isSorting: isSorting)
        }
        let (subject, values) = (sides.map { $0[0] }.joined(separator: ", "), sides.map { $0[1] })
        let with = self.withRows(rows, names)
        return QueryComparison(
            subject: isRow ? "(\(subject))" : subject, values: values, with: with,
            query: values == names ? rows : "\(with) SELECT \(values.joined(separator: ", ")) FROM \(Self.rowsName)")
    }

    /// `x = ANY (query)`, `x IN (query)` and their like.
    func quantified(_ name: String, _ node: Node, _ query: Query, isAny: Bool) throws -> Expression {
        guard Self.comparisons.contains(name) else { throw LanguageError.unsupported("\(name) with a subquery") }
        let isMembership = name == (isAny ? "=" : "<>")
        let sides = try self.comparison(name, of: node, with: query.sql, query.columns, isSorting: !isMembership)
        if isMembership { return Expression("(\(sides.subject) \(isAny ? "IN" : "NOT IN") (\(sides.query)))", .bool) }
        // One true comparison decides ANY, and one false comparison ALL. Otherwise a NULL leaves the result unknown.
        let test = "\(sides.subject) \(name) (\(sides.values.joined(separator: ", ")))"
        let decided = isAny ? "max(\(test)) = 1 THEN 1" : "min(\(test)) = 0 THEN 0"
        return Expression(
            """
            (\(sides.with) SELECT CASE WHEN \(decided) WHEN count(\(test)) < count(*) THEN NULL \
            ELSE \(isAny ? 0 : 1) END FROM \(Self.rowsName))
            """, .bool)
    }
}
