import CPgQuery
import SQLText

/// Aggregates: SQLite's take any value and make a number of it, PostgreSQL's exist for some types alone.
extension Translator {
    static func exists(_ name: String, for type: PostgresType) -> Bool? {
        switch name {
        case "sum", "avg":
            type.isNumber && type.kind != .oid || type == PostgresType(.interval) || type == PostgresType(.time)
        case "min", "max":
            type.isArray || ![.bool, .uuid, .json, .jsonb, .bytea, .record, .xid, .void].contains(type.kind)
        case "bool_and", "bool_or", "every": type == .bool
        case "bit_and", "bit_or", "bit_xor": type.isInteger && type.kind != .oid
        case "stddev", "stddev_pop", "stddev_samp", "variance", "var_pop", "var_samp":
            type.isNumber && type.kind != .oid
        default: nil
        }
    }

    static func isAggregate(_ name: String) -> Bool {
        self.exists(name, for: .int4) != nil || ["percentile_cont", "percentile_disc", "mode"].contains(name)
            || name.hasSuffix("_agg")
    }

    /// Nil: none that has to be written in another way than it is.
    func aggregate(_ name: String, _ nodes: [Node], _ call: PgQuery__FuncCall) throws -> Expression? {
        if call.agg_within_group != 0 { return try self.orderedSet(name, nodes, call) }
        /// A function of SQLite's or ours, with what may follow it.
        func apply(_ function: String, _ arguments: String) throws -> String {
            try "\(function)(\(call.agg_distinct != 0 ? "DISTINCT " : "")\(arguments))" + self.suffix(call)
        }
        guard nodes.count == 1, Self.exists(name, for: .int4) != nil else { return nil }
        let value = try self.expression(nodes[0])
        guard let type = value.type else { return nil }
        guard !type.isArray || name != "min" && name != "max" else {
            throw LanguageError.unsupported("\(name) of arrays")
        }
        guard Self.exists(name, for: type) ?? true else {
            throw LanguageError.noFunction("\(name)(\(type.description))")
        }
        let interval = PostgresType(.interval)
        switch name {
        case "sum" where !type.isNumber && call.agg_distinct != 0, "avg" where !type.isNumber && call.agg_distinct != 0:
            let length = Expression(value.sql, interval)
            let values = try self.collect(value.sql, separatedBy: "''", as: "interval[]", call, distinctBy: length)
            let sum = "pg_sum_intervals(\(values))"
            return Expression(
                name == "sum" ? sum : "pg_over(\(sum), \(try apply("count", Self.sorting(length))))", interval)
        case "sum" where !type.isNumber, "avg" where !type.isNumber:
            // Of a random value the parts come from different draws: the sum has the same mean.
            let again = Volatile.probe(value.sql)
            let parts = try ["pg_months(\(again))", "pg_days(\(again))", "pg_microseconds(\(value.sql))"].map {
                try apply("sum", $0)
            }
            let sum = "pg_interval(\(parts.joined(separator: ", ")))"
            return Expression(name == "sum" ? sum : "pg_over(\(sum), \(try apply("count", again)))", interval)
        case "min" where type == interval, "max" where type == interval:
            return Expression("substr(\(try apply(name, "pg_spanned(\(value.sql))")), 21)", interval)
        case "bit_and", "bit_or", "bit_xor":
            return Expression(try apply("pg_statistic", "'\(name)', \(value.sql)"), type)
        case "stddev", "stddev_pop", "stddev_samp", "variance", "var_pop", "var_samp":
            if type.isReal { return Expression(try apply("pg_statistic", "'\(name)', \(value.sql)"), .float8) }
            return self.number(try apply("pg_deviation", "'\(name)', \(value.sql)"))
        case "min" where type == PostgresType(.timetz), "max" where type == PostgresType(.timetz):
            let key = "printf('%020d', \(Self.sorting(value)) + 20000000000000000)"
            return Expression("substr(\(try apply(name, "\(key) || \(value.sql)")), 21)", type)
        case "min" where type.isAddress, "max" where type.isAddress:
            let width = NetworkAddress.maxKeyBytes
            let key = "printf('%!-\(width).\(width)s', \(Self.sorting(value)))"
            return Expression("substr(\(try apply(name, "\(key) || \(value.sql)")), \(width + 1))", type)
        case "min" where type.enumeration != nil, "max" where type.enumeration != nil:
            return Expression(type.enumeration!.call("pg_label_at", try apply(name, Self.sorting(value))), type)
        case "min" where type.order != nil, "max" where type.order != nil:
            return Expression(try apply(name, Self.sorting(value)), type)
        default: return nil
        }
    }

    /// An aggregate that gathers its values in the order that the call asks for.
    /// - Parameters:
    ///   - form: see `pg_collect`.
    ///   - original: what `value` was made from, which DISTINCT compares and sorts.
    func collect(
        _ value: String, separatedBy separator: String, as form: String, _ call: PgQuery__FuncCall,
        distinctBy original: Expression? = nil
    ) throws -> String {
        self.consume(.order, of: call)
        // How each key sorts: ascending or descending, NULL first or last.
        var flags = call.agg_distinct != 0 ? "D" : "-"
        let keys = try list(call.agg_order, call.n_agg_order).map(\.sortKey).map { sort in
            let isDescending = try Self.isDescending(sort)
            let isNullFirst =
                sort.sortby_nulls == PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_FIRST
                || isDescending && sort.sortby_nulls != PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_LAST
            flags += isDescending ? isNullFirst ? "d" : "e" : isNullFirst ? "b" : "a"
            return Self.sortingArgument(try self.expression(sort.node))
        }
        var arguments = [literal(form), literal(flags), value, separator] + keys
        if call.agg_distinct != 0, let original, case let key = Self.sortingArgument(original), key != value,
            !self.isVolatile(key)
        {
            arguments.append(key)
        }
        return "pg_collect(\(arguments.joined(separator: ", ")))" + (try self.suffix(call))
    }

    /// FILTER and OVER. Whoever calls this has dealt with DISTINCT.
    func suffix(_ call: PgQuery__FuncCall, isRecomputed: Bool = false) throws -> String {
        self.consume(.aggregation, of: call)
        var sql = ""
        if let filter = call.agg_filter {
            sql += " FILTER (WHERE \(try self.truth(filter).sql))"
        }
        if let window = call.over { sql += " OVER \(try self.window(window.pointee, isRecomputed: isRecomputed))" }
        return sql
    }

    /// `percentile_cont(0.5) WITHIN GROUP (ORDER BY x)`.
    private func orderedSet(_ name: String, _ nodes: [Node], _ call: PgQuery__FuncCall) throws -> Expression {
        let order = list(call.agg_order, call.n_agg_order).map { $0.sortKey }
        guard ["percentile_cont", "percentile_disc", "mode"].contains(name), order.count == 1 else {
            throw LanguageError.unsupported("\(name) WITHIN GROUP")
        }
        let value = try self.expression(order[0].node)
        guard name != "percentile_cont" || value.type?.isNumber ?? true else {
            throw LanguageError.unsupported("percentile_cont of \(value.type!.description)")
        }
        // `pg_statistic` sorts numbers and texts: intervals and enums go through a form that sorts, and back.
        let (enumeration, isInterval) = (value.type?.enumeration, value.type == PostgresType(.interval))
        let sorted = isInterval ? "pg_spanned(\(value.sql))" : enumeration != nil ? Self.sorting(value) : value.sql
        guard name == "mode" || sorted != value.sql || value.type?.isLong ?? false || Self.sorting(value) == value.sql
        else {
            throw LanguageError.unsupported("\(name) of \(value.type!.description)")
        }
        self.consume(.order, of: call)
        let isDescending = try Self.isDescending(order[0])
        let fraction = try nodes.first.map { try self.expression($0, expecting: .float8) }
        guard !(fraction?.type?.isArray ?? false) else {
            throw LanguageError.unsupported("\(name) of several fractions")
        }
        let isLong = value.type?.isLong ?? false
        var arguments = "'\(name)', \(sorted), \(fraction?.sql ?? "0"), \(isDescending ? 1 : 0), \(isLong ? 1 : 0)"
        let key = Self.sortingArgument(value)
        if name == "mode", key != sorted, !self.isVolatile(key) { arguments += ", " + key }
        let sql = "pg_statistic(\(arguments))" + (try self.suffix(call))
        return Expression(
            isInterval ? "substr(\(sql), 21)" : enumeration?.call("pg_label_at", sql) ?? sql,
            name == "percentile_cont" ? .float8 : value.type)
    }
}
