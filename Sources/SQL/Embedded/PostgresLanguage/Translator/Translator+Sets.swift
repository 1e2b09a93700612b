import CPgQuery
import SQLText

/// UNION, INTERSECT, EXCEPT and DISTINCT. SQLite's own compare stored values, so rows with values that have several forms are
/// grouped by their keys instead.
extension Translator {
    /// A query's rows, for a query around it that reads the columns by position.
    static let rowsName = "\"$rows\""

    static func columnNames(_ count: Int) -> [String] { (0..<count).map { "c\($0)_" } }

    func withRows(_ sql: String, _ names: [String]) -> String {
        // The OFFSET keeps SQLite from copying a volatile call to each use of its column.
        let rows = self.isVolatile(sql) ? "SELECT * FROM (\(sql)) LIMIT -1 OFFSET 0" : sql
        return "WITH \(Self.rowsName)(\(names.joined(separator: ", "))) AS (\(rows))"
    }

    static func haveSeveralForms(_ columns: [OutputColumn]?) -> Bool {
        columns?.contains { $0.type?.hasSeveralForms ?? false } ?? false
    }

    func combination(_ statement: PgQuery__SelectStmt, _ isRecursive: Bool) throws -> Query {
        let word =
            switch statement.op {
            case PG_QUERY__SET_OPERATION__SETOP_INTERSECT: "INTERSECT"
            case PG_QUERY__SET_OPERATION__SETOP_EXCEPT: "EXCEPT"
            default: statement.all != 0 ? "UNION ALL" : "UNION"
            }
        guard statement.all == 0 || word.hasPrefix("UNION") else { throw LanguageError.unsupported("\(word) ALL") }
        func part(_ part: PgQuery__SelectStmt) throws -> Query {
            self.isRecursive = isRecursive
            return try self.select(part, isPart: true)
        }
        var left = try part(statement.larg.pointee)
        self.typeConstants(of: statement.rarg.pointee, as: left.columns)
        var right = try part(statement.rarg.pointee)
        if self.typeConstants(of: statement.larg.pointee, as: right.columns) { left = try part(statement.larg.pointee) }
        var columns = left.columns
        for index in columns?.indices ?? 0..<0 { columns![index].key = nil }
        if let others = right.columns, columns?.count == others.count {
            for index in others.indices {
                if columns![index].isLoose || others[index].isLoose { self.gate.hasLooseValues = true }
                try self.admitMixing(columns![index].type, others[index].type)
                columns![index].type = Self.common(columns![index].type, others[index].type)
            }
            left = self.aligned(left, to: columns!)
            right = self.aligned(right, to: columns!)
        }
        // SQLite knows no brackets around a part, and goes from left to right.
        let isSimple =
            statement.rarg.pointee.op == PG_QUERY__SET_OPERATION__SETOP_NONE
            || statement.rarg.pointee.op == PG_QUERY__SET_OPERATION__SET_OPERATION_UNDEFINED
        let first = left.isPlain ? left.sql : "SELECT * FROM (\(left.sql))"
        let second = right.isPlain && right.takesLimit && isSimple ? right.sql : "SELECT * FROM (\(right.sql))"
        let order = list(statement.sort_clause, statement.n_sort_clause)
        // A recursive query has to remain a compound of SQLite's.
        guard let columns, Self.haveSeveralForms(columns), word != "UNION ALL", !isRecursive else {
            return try self.sorted("\(first) \(word) \(second)", columns, by: order)
        }
        guard word != "UNION" else {
            let all = "\((left.isPlain ? left.withDuplicates : nil) ?? first) UNION ALL \(second)"
            return try self.union(all, columns, sortedBy: order)
        }
        let with = self.withRows(
            "SELECT *, 0 FROM (\(left.sql)) UNION ALL SELECT *, 1 FROM (\(right.sql))",
            Self.columnNames(columns.count) + ["side"])
        // With a single `min`, SQLite takes a group's other columns from the row that has the minimum.
        let condition = "min(r_.side) = 0 AND sum(r_.side) \(word == "EXCEPT" ? "=" : ">") 0"
        return try self.query(
            from: "\(with) SELECT * FROM \(Self.rowsName)", columns, groups: " HAVING " + condition, sortedBy: order)
    }

    /// Has the string constants and parameters of a select list read as the types of the other part's columns.
    /// - Returns: whether there are any that had no type.
    @discardableResult
    private func typeConstants(of part: PgQuery__SelectStmt, as columns: [OutputColumn]?) -> Bool {
        guard let columns, columns.count == part.n_target_list else { return false }
        var isTyped = false
        for (target, column) in zip(list(part.target_list, part.n_target_list), columns) {
            guard let node = target.target.val, node.constantText != nil || node.isParameter,
                self.constantTypes[node] == nil, let type = column.type, !type.isText || type.enumeration != nil
            else { continue }
            self.constantTypes[node] = type.enumeration != nil ? type : PostgresType(type.kind, isArray: type.isArray)
            isTyped = true
        }
        return isTyped
    }

    /// A query whose values have the stored forms of `columns`.
    func aligned(_ query: Query, to columns: [OutputColumn]) -> Query {
        let names = Self.columnNames(columns.count)
        let values = columns.indices.map {
            self.converted(Expression(names[$0], query.columns![$0].type), to: columns[$0].type)
        }
        guard values != names else { return query }
        let list = zip(values, query.columns!).map { "\($0) AS \(quoted($1.name))" }.joined(separator: ", ")
        var result = query
        result.sql = "\(self.withRows(query.sql, names)) SELECT \(list) FROM \(Self.rowsName)"
        result.isPlain = false
        return result
    }

    /// A compound query with its ORDER BY, in which SQLite allows no expressions.
    func sorted(_ sql: String, _ columns: [OutputColumn]?, by order: [Node]) throws -> Query {
        if let columns, !order.isEmpty, columns.contains(where: { $0.type?.sortsByKey ?? false }) {
            let with = self.withRows(sql, Self.columnNames(columns.count))
            return try self.query(from: "\(with) SELECT * FROM \(Self.rowsName)", columns, groups: nil, sortedBy: order)
        }
        self.scopes.append([Relation(name: "", columns: columns)])
        self.gate.sortsCompound = true
        defer {
            self.scopes.removeLast()
            self.gate.sortsCompound = false
        }
        return Query(sql: sql + (try self.order(order, leading: " ")), columns: columns)
    }

    /// The first of each set of equal rows of a UNION ALL.
    func union(_ sql: String, _ columns: [OutputColumn], sortedBy order: [Node]) throws -> Query {
        var result = try self.query(
            from: self.numbering(sql, columns), columns, groups: " HAVING min(r_.place) > 0", sortedBy: order)
        result.withDuplicates = sql
        return result
    }

    /// The first of each set of equal rows of a SELECT, in its order.
    func distinct(_ sql: String, _ columns: [OutputColumn]) throws -> Query {
        // Without a LIMIT, SQLite may drop the ORDER BY of a subquery.
        let rows = self.numbering(sql + " LIMIT -1 OFFSET 0", columns)
        var result = try self.query(from: rows, columns, groups: " ORDER BY min(r_.place)", sortedBy: [])
        result.isPlain = false
        return result
    }

    private func numbering(_ sql: String, _ columns: [OutputColumn]) -> String {
        let with = self.withRows(sql, Self.columnNames(columns.count))
        return "\(with) SELECT *, row_number() OVER () AS place FROM \(Self.rowsName)"
    }

    /// - Parameters:
    ///   - rows: a query whose columns have `columnNames`. It is called `r_`.
    ///   - groups: what follows a GROUP BY of all columns; nil: rows are not grouped.
    private func query(from rows: String, _ columns: [OutputColumn], groups: String?, sortedBy order: [Node]) throws
        -> Query
    {
        let values = zip(Self.columnNames(columns.count), columns).map { Expression("r_." + $0, $1.type) }
        let keys = values.map { Self.sorting($0) }
        let list = zip(values, columns).map { "\($0.sql) AS \(quoted($1.name))" }
        var sql = "SELECT \(list.joined(separator: ", ")) FROM (\(rows)) r_"
        if let groups { sql += " GROUP BY " + keys.joined(separator: ", ") + groups }
        var targets = columns.map { OutputColumn(name: $0.name, type: $0.type) }
        for index in targets.indices { targets[index].key = keys[index] }
        self.scopes.append([Relation(name: "", columns: columns)])
        defer { self.scopes.removeLast() }
        return Query(sql: sql + (try self.order(order, leading: " ", targets)), columns: columns)
    }
}
