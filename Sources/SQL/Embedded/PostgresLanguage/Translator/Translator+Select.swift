import CPgQuery
import SQLText

/// A query in SQLite's SQL, and its columns; nil where they are not known.
struct Query {
    var sql: String
    var columns: [OutputColumn]?
    /// It may stand in a UNION as it is.
    var isPlain = true
    /// It cannot have more than one row.
    var isSingle = false
    /// LIMIT may be appended to it.
    var takesLimit = true
    /// Of a UNION that groups its rows: the UNION ALL within. A longer chain groups only once, as SQLite's parser takes few levels.
    var withDuplicates: String?
}

extension Translator {
    /// - Parameter isPart: of a UNION or its like.
    func select(_ statement: PgQuery__SelectStmt, isPart: Bool = false) throws -> Query {
        try self.nested {
            let operands = self.operands.take()
            defer { self.operands = operands }
            let common = self.commonTables
            let isRecursive = self.isRecursive
            self.isRecursive = false
            defer { self.commonTables = common }
            // What may read these queries cannot move out of their reach.
            let lifted = statement.with_clause == nil ? nil : self.lifted.take()
            defer { if let lifted { self.lifted = lifted } }
            let with = try self.with(statement.with_clause)
            for clause in list(statement.locking_clause, statement.n_locking_clause)
            where clause.kind == PG_QUERY__NODE__NODE_LOCKING_CLAUSE {
                self.locksRows = true
                let policy = clause.pointee.locking_clause.pointee.wait_policy
                if policy == PG_QUERY__LOCK_WAIT_POLICY__LockWaitError { self.isImpatient = true }
                if policy == PG_QUERY__LOCK_WAIT_POLICY__LockWaitSkip { self.claimsWork = true }
            }
            var query =
                statement.op == PG_QUERY__SET_OPERATION__SETOP_NONE
                    || statement.op == PG_QUERY__SET_OPERATION__SET_OPERATION_UNDEFINED
                ? try self.simple(statement, isRecursive) : try self.combination(statement, isRecursive)
            if statement.n_sort_clause > 0 || statement.limit_count != nil || statement.limit_offset != nil
                || !with.isEmpty
            {
                query.isPlain = false
            }
            let hasTies = statement.limit_option == PG_QUERY__LIMIT_OPTION__LIMIT_OPTION_WITH_TIES
            if !hasTies, let count = statement.limit_count?.constantInteger, (0...1).contains(count) {
                query.isSingle = true
            }
            var limits = try self.limits(statement)
            if self.isVolatile(query.sql), !(isPart && query.isPlain) {
                // SQLite neither merges a query that has an OFFSET into the one around it, nor moves conditions into it. Both
                // would copy its expressions.
                if limits.isEmpty { limits = " LIMIT -1" }
                if statement.limit_offset == nil || hasTies { limits += " OFFSET 0" }
                query.isPlain = false
            }
            if !limits.isEmpty {
                if !query.takesLimit { query.sql = "SELECT * FROM (\(query.sql))" }
                query.takesLimit = false
            }
            query.sql = with + query.sql + limits
            try self.spend(bytes: isPart ? 0 : query.sql.utf8.count)
            return query
        }
    }

    /// - Parameter set: one of GROUPING SETS.
    func simple(_ statement: PgQuery__SelectStmt, _ isRecursive: Bool, _ set: GroupingSet? = nil) throws -> Query {
        if statement.n_values_lists > 0 { return try self.values(statement, isRecursive) }
        // Those of a query do not hold for what is within it.
        let ungrouped = self.ungrouped
        let grouping = self.grouping
        self.ungrouped = nil
        self.grouping = Grouping()
        defer { (self.ungrouped, self.grouping) = (ungrouped, grouping) }
        guard set != nil || !self.hasGroupingSets(statement) else { return try self.grouped(statement, isRecursive) }
        guard statement.into_clause == nil else { throw LanguageError("42601", "SELECT ... INTO is not allowed here") }
        let before = (self.hoisted, self.unnested, self.joins)
        self.hoisted = []
        self.unnested = []
        self.joins = []
        defer { (self.hoisted, self.unnested, self.joins) = before }
        let selecting = self.selecting
        self.selecting.insert(self.scopes.count)
        self.scopes.append([])
        defer {
            self.scopes.removeLast()
            self.selecting = selecting
        }
        let windows = self.windows
        defer { self.windows = windows }
        try self.defineWindows(list(statement.window_clause, statement.n_window_clause))
        let aliases = self.gate.aliases
        defer { self.gate.aliases = aliases }
        self.gate.aliases.formUnion(
            list(statement.target_list, statement.n_target_list).map { text($0.target.name).lowercased() })
        let outerFocus = self.focus
        self.focus = try self.focus(of: statement)
        defer { self.focus = outerFocus }
        var from = try self.relations(list(statement.from_clause, statement.n_from_clause))
        let condition =
            try statement.where_clause.map { " WHERE \(try self.truth($0).sql)" } ?? ""
        let distinct = list(statement.distinct_clause, statement.n_distinct_clause)
        // Of a plain DISTINCT the list holds one empty node, which `list` may leave out.
        let firstOf = distinct.filter { $0.kind != PG_QUERY__NODE__NODE__NOT_SET }
        let nodes = list(statement.target_list, statement.n_target_list)
        let gatherings = self.gatherings
        let absent = try set.map { set in
            let present = try set.keys.map { try self.expression(self.groupedValue($0, nodes)).sql }
            return Set(try set.others.map { try self.expression(self.groupedValue($0, nodes)).sql }).subtracting(
                present)
        }
        let keys = set?.others ?? list(statement.group_clause, statement.n_group_clause)
        try self.openGrouping(keys, nodes)
        self.ungrouped = absent
        let targets = try self.targets(nodes, isRecursive: isRecursive)
        let order = list(statement.sort_clause, statement.n_sort_clause)
        if self.gatherings > gatherings || !keys.isEmpty {
            try self.requireExpansion(in: keys.map { self.groupedValue($0, nodes) }, beside: "aggregates or windows")
        }
        if !firstOf.isEmpty, !order.isEmpty {
            let sorted: [Node] = order.map { $0.sortKey.node }
            try self.requireExpansion(in: (firstOf + sorted).map { Self.meant($0, nodes) }, beside: "DISTINCT ON")
        }
        if !self.unnested.isEmpty {
            self.hoisted.append(("json_each(pg_zip(\(self.unnested.joined(separator: ", "))))", Self.unnestedAlias))
        }
        from += self.hoisted.map { "\($0.source) AS \(quoted($0.alias))" }
        guard self.hoisted.count <= 1 else {
            throw LanguageError.unsupported("two functions that return rows in one list")
        }
        var selection = targets.sql.isEmpty ? "NULL" : targets.sql
        let hasTies = statement.limit_option == PG_QUERY__LIMIT_OPTION__LIMIT_OPTION_WITH_TIES
        if hasTies || !firstOf.isEmpty, order.contains(where: { $0.sortKey.node.constantInteger != nil }),
            nodes.contains(where: { $0.target.val.columnReference.fields?[0]?.kind == PG_QUERY__NODE__NODE_A_STAR })
        {
            throw LanguageError.unsupported("the number of a column beside * here")
        }
        if hasTies {
            guard statement.n_distinct_clause == 0 else { throw LanguageError.unsupported("DISTINCT and WITH TIES") }
            selection += try self.ties(order, nodes)
        }
        if !firstOf.isEmpty { selection += try self.places(firstOf, order, nodes) }
        var sql = "SELECT \(statement.n_distinct_clause > 0 && firstOf.isEmpty ? "DISTINCT " : "")\(selection)"
        if !from.isEmpty { sql += " FROM " + from.joined(separator: ", ") }
        sql += condition
        let groups = try (set?.keys ?? list(statement.group_clause, statement.n_group_clause)).map {
            try self.groupKey($0, targets.columns)
        }
        if !groups.isEmpty { sql += " GROUP BY " + groups.joined(separator: ", ") }
        if let condition = statement.having_clause {
            sql += " HAVING \(try self.truth(condition).sql)"
        } else if groups.isEmpty, set != nil, !self.grouping.isGathered {
            // All rows are one group, and nothing is gathered of them.
            sql = "SELECT \(selection) FROM (SELECT count(*) FROM \(from.joined(separator: ", "))\(condition))"
        }
        try self.checkGrouping(statement)
        guard firstOf.isEmpty else { return try self.numbered(sql, targets.columns, where: "same = 1") }
        if hasTies {
            let offset = try statement.limit_offset.map { try self.expression($0, expecting: .int8).sql } ?? "0"
            let count = try self.expression(statement.limit_count, expecting: .int8).sql
            return try self.numbered(
                sql, targets.columns, where: "same <= (\(count)) + (\(offset)) AND place > (\(offset))")
        }
        sql += try self.order(order, leading: " ", targets.columns)
        try self.checkGrouping(statement)
        // Outside the query what sorts its columns means nothing.
        let columns = targets.columns?.map { column in
            var column = column
            column.key = nil
            return column
        }
        if statement.n_distinct_clause > 0, !isRecursive, let columns, Self.haveSeveralForms(columns) {
            return try self.distinct(sql, columns)
        }
        let isOneGroup = self.grouping.isGathered && groups.isEmpty && self.hoisted.isEmpty
        return Query(sql: sql, columns: columns, isSingle: from.isEmpty || isOneGroup)
    }

    /// Functions of the select list that return rows run before rows are grouped. PostgreSQL does that only for those in the keys.
    private func requireExpansion(in keys: [Node], beside what: String) throws {
        let (hoisted, unnested) = (self.hoisted, self.unnested)
        guard !hoisted.isEmpty || !unnested.isEmpty else { return }
        let grouping = self.grouping
        defer { (self.hoisted, self.unnested, self.grouping) = (hoisted, unnested, grouping) }
        (self.hoisted, self.unnested) = ([], [])
        for key in keys { _ = try self.expression(key) }
        guard self.hoisted.count >= hoisted.count, Set(self.unnested).isSuperset(of: unnested) else {
            throw LanguageError.unsupported("a function that returns rows beside \(what)")
        }
    }

    /// `DISTINCT ON`: two more columns, a row's place among those that are alike, and its place in the whole result.
    private func places(_ keys: [Node], _ order: [Node], _ targets: [Node]) throws -> String {
        let partition = try keys.map {
            Self.sorting(try self.starColumn($0, targets) ?? self.expression(Self.meant($0, targets)))
        }
        let sorting = try self.order(order, selected: targets)
        return
            ", row_number() OVER (PARTITION BY \(partition.joined(separator: ", ")) \(sorting)), row_number() OVER (\(Volatile.probe(sorting)))"
    }

    /// `FETCH FIRST … WITH TIES`: two more columns, the first place of those that sort alike, and a row's own.
    private func ties(_ order: [Node], _ targets: [Node]) throws -> String {
        guard !order.isEmpty else {
            throw LanguageError("42601", "WITH TIES cannot be specified without ORDER BY clause")
        }
        let sorting = try self.order(order, selected: targets)
        return ", rank() OVER (\(sorting)), row_number() OVER (\(sorting))"
    }

    /// Within a window neither numbers nor names mean columns of the result.
    static func meant(_ node: Node, _ targets: [Node]) -> Node {
        let values = targets.map { $0.target }
        if let place = node.constantInteger, values.indices.contains(place - 1) { return values[place - 1].val }
        guard node.kind == PG_QUERY__NODE__NODE_COLUMN_REF else { return node }
        let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
        let named = values.first { target in
            let isDerived = text(target.name).isEmpty && Self.starredRelation(target.val) == nil
            return fields.count == 1 && (isDerived ? Self.name(of: target.val) : text(target.name)) == fields[0]
        }
        return named?.val ?? node
    }

    /// The `t` of `t.*`.
    private static func starredRelation(_ node: Node) -> String? {
        let names = strings(node.columnReference.fields, node.columnReference.n_fields)
        return names.count < node.columnReference.n_fields ? names.last : nil
    }

    /// The column that a bare name means because the select list has it in a `t.*`.
    func starColumn(_ node: Node, _ targets: [Node]) -> Expression? {
        let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
        let starred = targets.compactMap { Self.starredRelation($0.target.val) }
        for relation in self.scopes.last ?? [] where starred.contains(relation.name) {
            if let found = Self.all(of: relation)?.first(where: { [$0.column.name] == fields }) {
                return Expression(found.sql, found.column.type)
            }
        }
        return nil
    }

    /// The rows of a query that has two more columns, in their order.
    private func numbered(_ sql: String, _ columns: [OutputColumn]?, where condition: String) throws -> Query {
        guard let columns else {
            throw LanguageError.unsupported("DISTINCT ON or WITH TIES with * of this relation")
        }
        let names = columns.indices.map { "c\($0)" }
        return Query(
            sql: """
                WITH q(\((names + ["same", "place"]).joined(separator: ", "))) AS (\(sql)) \
                SELECT \(zip(names, columns).map { "\($0) AS \(quoted($1.name))" }.joined(separator: ", ")) \
                FROM q WHERE \(condition) ORDER BY place
                """, columns: columns, isPlain: false)
    }

    private func values(_ statement: PgQuery__SelectStmt, _ isRecursive: Bool) throws -> Query {
        var types: [PostgresType?] = []
        let values = try list(statement.values_lists, statement.n_values_lists).map {
            row -> [(node: Node, value: Expression)] in
            let items = row.list
            return try list(items.items, items.n_items).enumerated().map {
                index, node -> (node: Node, value: Expression) in
                let value = try self.expression(node, expecting: index < types.count ? types[index] : nil)
                if index >= types.count {
                    types.append(value.type)
                } else {
                    if value.sql != "NULL" { try self.admitMixing(types[index], value.type) }
                    types[index] = Self.common(types[index], value.type)
                }
                return (node, value)
            }
        }
        if isRecursive { types = types.map { $0?.isShort ?? false ? .numeric : $0 } }
        let rows = try values.map { row -> String in
            let items = try row.enumerated().map { index, item -> String in
                // A constant of an early row has the type that a later row tells.
                let isOpen = item.value.type == nil && item.node.constantText != nil
                let value = try isOpen ? self.expression(item.node, expecting: types[index]) : item.value
                return types[index]?.isLong ?? false ? Self.ordered(value) : self.converted(value, to: types[index])
            }
            return "(\(items.joined(separator: ", ")))"
        }
        return Query(
            sql: "VALUES " + rows.joined(separator: ", ")
                + (try self.order(list(statement.sort_clause, statement.n_sort_clause), leading: " ")),
            columns: types.enumerated().map { OutputColumn(name: "column\($0 + 1)", type: $1) },
            isSingle: rows.count == 1, takesLimit: false)
    }

    /// A select list, or what RETURNING asks for.
    /// - Parameter isRecursive: each `numeric` is to be a text.
    func targets(_ nodes: [Node], isRecursive: Bool = false) throws -> (sql: String, columns: [OutputColumn]?) {
        var parts: [String] = []
        var columns: [OutputColumn]? = []
        for node in nodes {
            // Each `*` may multiply them. SQLite takes no more.
            guard parts.count <= 2000 else {
                throw LanguageError("54011", "target lists can have at most 2000 entries")
            }
            let target = node.target
            if target.val.kind == PG_QUERY__NODE__NODE_COLUMN_REF {
                let reference = target.val.columnReference
                if let last = list(reference.fields, reference.n_fields).last, last.kind == PG_QUERY__NODE__NODE_A_STAR
                {
                    let table = strings(reference.fields, reference.n_fields).last
                    let relations = self.scopes.last ?? []
                    let place = table.flatMap { name in relations.firstIndex { $0.name == name } }
                    if let table, place == nil {
                        throw LanguageError("42P01", "missing FROM-clause entry for table \"\(table)\"")
                    }
                    let all = place.map { relations[$0] }.map(Self.all) ?? self.shown(relations.indices)
                    if let all {
                        for (sql, shown) in all {
                            let value = Expression(sql, shown.type)
                            let key = Self.sorting(value)
                            let isOrdered = value.type?.order != nil && !value.isColumn
                            parts.append("\(isOrdered ? key : sql) AS \(quoted(shown.name))")
                            var column = OutputColumn(name: shown.name, type: shown.type)
                            column.isLoose = shown.isLoose
                            column.key = key == sql ? nil : key
                            columns?.append(column)
                        }
                    } else {
                        parts.append((table.map { quoted($0) + "." } ?? "") + "*")
                        columns = nil
                    }
                    continue
                }
            }
            var value = try self.expression(target.val, expecting: self.constantTypes[target.val])
            if isRecursive, value.type?.isShort ?? false { value = Expression(Self.exact(value), .numeric) }
            let given = text(target.name)
            let name = given.isEmpty ? Self.name(of: target.val) ?? "?column?" : given
            let key = Self.sorting(value)
            // Also where rows that are alike become one. A column has its order.
            let isOrdered = value.type?.order != nil && !value.isColumn
            parts.append("\(isOrdered ? key : value.sql) AS \(quoted(name))")
            var column = OutputColumn(name: name, type: value.type)
            column.isLoose = value.isLoose
            // Where only the collation differs, a volatile value is sorted by its name, and not computed again.
            if key != value.sql, !(isOrdered && self.isVolatile(key)) { column.key = key }
            if target.val.kind == PG_QUERY__NODE__NODE_COLUMN_REF {
                let reference = target.val.columnReference
                column.isNeverNull = self.isNeverNull(strings(reference.fields, reference.n_fields))
            }
            columns?.append(column)
        }
        return (parts.joined(separator: ", "), columns)
    }

    /// The columns of a relation's own `*`; nil where they are not known.
    private static func all(of relation: Relation) -> [ShownColumn]? {
        relation.columns.map { columns in columns.indices.map { (relation.sql(of: $0), columns[$0]) } }
    }

    /// What PostgreSQL calls a column that has no name.
    private static func name(of node: Node) -> String? {
        let value = node.pointee
        switch node.kind {
        case PG_QUERY__NODE__NODE_COLUMN_REF:
            return strings(value.column_ref.pointee.fields, value.column_ref.pointee.n_fields).last
        case PG_QUERY__NODE__NODE_FUNC_CALL:
            return strings(value.func_call.pointee.funcname, value.func_call.pointee.n_funcname).last
        case PG_QUERY__NODE__NODE_TYPE_CAST:
            let type = value.type_cast.pointee.type_name.pointee
            return self.name(of: value.type_cast.pointee.arg) ?? strings(type.names, type.n_names).last
        case PG_QUERY__NODE__NODE_COLLATE_CLAUSE: return self.name(of: value.collate_clause.pointee.arg)
        case PG_QUERY__NODE__NODE_A_INDIRECTION: return self.name(of: value.a_indirection.pointee.arg)
        case PG_QUERY__NODE__NODE_CASE_EXPR: return value.case_expr.pointee.defresult.flatMap(self.name) ?? "case"
        case PG_QUERY__NODE__NODE_COALESCE_EXPR: return "coalesce"
        case PG_QUERY__NODE__NODE_MIN_MAX_EXPR:
            return value.min_max_expr.pointee.op == PG_QUERY__MIN_MAX_OP__IS_GREATEST ? "greatest" : "least"
        case PG_QUERY__NODE__NODE_A_ARRAY_EXPR: return "array"
        case PG_QUERY__NODE__NODE_ROW_EXPR: return "row"
        case PG_QUERY__NODE__NODE_SUB_LINK:
            let link = value.sub_link.pointee
            switch link.sub_link_type {
            case PG_QUERY__SUB_LINK_TYPE__EXISTS_SUBLINK: return "exists"
            case PG_QUERY__SUB_LINK_TYPE__ARRAY_SUBLINK: return "array"
            case PG_QUERY__SUB_LINK_TYPE__EXPR_SUBLINK:
                guard let query = try? link.subselect.asSelect,
                    let first = list(query.target_list, query.n_target_list).first
                else { return nil }
                let name = text(first.target.name)
                return name.isEmpty ? self.name(of: first.target.val) : name
            default: return nil
            }
        case PG_QUERY__NODE__NODE_SQLVALUE_FUNCTION:
            switch value.sqlvalue_function.pointee.op {
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_DATE: return "current_date"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_TIME: return "current_time"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_TIMESTAMP: return "current_timestamp"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_LOCALTIME: return "localtime"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_LOCALTIMESTAMP: return "localtimestamp"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_CATALOG: return "current_catalog"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_CURRENT_SCHEMA: return "current_schema"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_SESSION_USER: return "session_user"
            case PG_QUERY__SQLVALUE_FUNCTION_OP__SVFOP_USER: return "user"
            default: return "current_user"
            }
        default: return nil
        }
    }
}
