import CPgQuery
import SQLText

extension Translator {
    /// The items of FROM. SQLite joins from left to right, also across commas: it would take `a, b RIGHT JOIN c` for
    /// `(a, b) RIGHT JOIN c`.
    /// - Parameter isFirst: nothing stands before them.
    func relations(_ nodes: [Node], isFirst: Bool = true) throws -> [String] {
        try nodes.enumerated().map { index, node in
            let sql = try self.relation(node)
            return (index > 0 || !isFirst) && Self.hasRightJoin(node) ? "(\(sql))" : sql
        }
    }

    private static func hasRightJoin(_ node: Node) -> Bool {
        guard node.kind == PG_QUERY__NODE__NODE_JOIN_EXPR else { return false }
        let join = node.pointee.join_expr.pointee
        return join.jointype == PG_QUERY__JOIN_TYPE__JOIN_RIGHT || join.jointype == PG_QUERY__JOIN_TYPE__JOIN_FULL
            || self.hasRightJoin(join.larg)
    }

    /// One item of FROM, in SQLite's SQL. What it is called goes into the innermost scope.
    func relation(_ node: Node) throws -> String {
        try self.nested {
            let value = node.pointee
            switch node.kind {
            case PG_QUERY__NODE__NODE_RANGE_VAR: return try self.table(value.range_var.pointee)
            case PG_QUERY__NODE__NODE_JOIN_EXPR: return try self.join(value.join_expr.pointee)
            case PG_QUERY__NODE__NODE_RANGE_SUBSELECT:
                let part = value.range_subselect.pointee
                if part.lateral != 0 { return try self.lateral(part) }
                let query = try self.derivedTable { try self.withoutScope { try self.select(part.subquery.asSelect) } }
                return self.add(query.sql, query.columns, as: part.alias, else: "subquery")
            case PG_QUERY__NODE__NODE_RANGE_FUNCTION:
                let part = value.range_function.pointee
                guard part.n_functions == 1, let item = part.functions[0],
                    let node = list(item.list.items, item.list.n_items).first,
                    node.kind == PG_QUERY__NODE__NODE_FUNC_CALL
                else { throw LanguageError.unsupported("this function as a relation") }
                let call = node.call
                let name = strings(call.funcname, call.n_funcname).last ?? ""
                try CallClauses(of: call).requireNone(of: name)
                let definitions = list(item.list.items, item.list.n_items).dropFirst().first
                guard definitions?.list.n_items ?? 0 == 0, part.n_coldeflist == 0 || part.ordinality == 0 else {
                    throw LanguageError.unsupported("this list of columns")
                }
                // An alias without columns names the column too, unless the function calls it `value`.
                let alias = part.alias.map { text($0.pointee.aliasname) } ?? name
                let names = part.alias.map { strings($0.pointee.colnames, $0.pointee.n_colnames) } ?? []
                if part.n_coldeflist > 0 {
                    let columns = list(part.coldeflist, part.n_coldeflist).map(\.columnDefinition)
                    return try self.records(name, list(call.args, call.n_args), columns, alias: alias)
                }
                if let elements = try self.elements(name, list(call.args, call.n_args)) {
                    try self.admit(call: node)
                    var fields = elements.columns(alias)
                    let isScalar = fields.count == 1
                    if isScalar, fields[0].name != "value" { fields[0].name = alias }
                    if part.ordinality != 0 { fields.append(("ordinality", "(\(quoted(alias)).key + 1)", .int8)) }
                    var relation = Relation(name: alias, columns: [])
                    relation.isScalar = isScalar && (part.ordinality == 0 || names.isEmpty)
                    for (index, field) in fields.enumerated() {
                        let called = index < names.count ? names[index] : field.name
                        relation.columns?.append(OutputColumn(name: called, type: field.type))
                        relation.expressions.append(field.sql)
                    }
                    self.scopes[self.scopes.count - 1].append(relation)
                    return "\(elements.source) AS \(quoted(alias))"
                }
                guard part.ordinality == 0 else { throw LanguageError.unsupported("\(name) WITH ORDINALITY") }
                let relation = try self.tableFunction(name, list(call.args, call.n_args))
                try self.admit(call: node)
                let column = names.first ?? alias
                self.scopes[self.scopes.count - 1].append(
                    Relation(name: alias, columns: [OutputColumn(name: column, type: relation.type)]))
                return
                    "(WITH q(\(quoted(column))) AS (SELECT * FROM \(relation.sql)) SELECT * FROM q) AS \(quoted(alias))"
            default: throw LanguageError.unsupported("this relation")
            }
        }
    }

    /// `jsonb_to_recordset(x) AS r(a int, b text)`: members of objects as columns of their types.
    private func records(
        _ name: String, _ nodes: [Node], _ definitions: [PgQuery__ColumnDef], alias: String
    ) throws -> String {
        let isOne = name == "json_to_record" || name == "jsonb_to_record"
        guard isOne || name == "json_to_recordset" || name == "jsonb_to_recordset", nodes.count == 1 else {
            throw LanguageError.unsupported("\(name) with a list of columns")
        }
        let value = try self.expression(nodes[0], expecting: PostgresType(.jsonb)).sql
        var relation = Relation(name: alias, columns: [])
        for definition in definitions {
            let type = try self.type(definition.type_name.pointee)
            let isJSON = type.kind == .json || type.kind == .jsonb
            let found =
                "pg_json_get\(isJSON ? "" : "_text")((\(quoted(alias)).value ->> 1), \(literal(text(definition.colname))))"
            relation.columns?.append(OutputColumn(name: text(definition.colname), type: type.withoutPrecision))
            let member = isJSON ? "nullif(\(found), 'null')" : found
            relation.expressions.append(self.cast(Expression(member, isJSON ? type : .text), to: type).sql)
        }
        self.scopes[self.scopes.count - 1].append(relation)
        let list = isOne ? "'[' || \(value) || ']'" : value
        return "json_each(pg_json_parts(\(list), 'json_array_elements')) AS \(quoted(alias))"
    }

    /// SQLite's subqueries do not see the relations beside them, but the arguments of its table functions do: the rows go
    /// through JSON.
    private func lateral(_ part: PgQuery__RangeSubselect) throws -> String {
        let query = try self.select(part.subquery.asSelect)
        guard let columns = query.columns else { throw LanguageError.unsupported("LATERAL with * of this relation") }
        let alias = part.alias.map { text($0.pointee.aliasname) } ?? "lateral"
        let names = part.alias.map { strings($0.pointee.colnames, $0.pointee.n_colnames) } ?? []
        var relation = Relation(name: alias, columns: [])
        let values = columns.enumerated().map { index, column in
            let called = index < names.count ? names[index] : column.name
            relation.columns?.append(OutputColumn(name: called, type: column.type))
            let value = "(\(quoted(alias)).value ->> \(index))"
            // As a number in JSON it would lose its last digits.
            let isReal = [.float4, .float8].contains(column.type?.kind)
            relation.expressions.append(isReal ? "pg_cast(\(value), 'float8')" : value)
            return isReal ? "pg_text(c\(index), 'float8')" : "c\(index)"
        }
        self.scopes[self.scopes.count - 1].append(relation)
        return """
            json_each((WITH q(\(columns.indices.map { "c\($0)" }.joined(separator: ", "))) AS (\(query.sql)) \
            SELECT json_group_array(json_array(\(values.joined(separator: ", ")))) FROM q)) AS \(quoted(alias))
            """
    }

    /// A subquery does not see the relations beside it.
    private func withoutScope<Result>(_ body: () throws -> Result) throws -> Result {
        let scope = self.scopes.removeLast()
        defer { self.scopes.append(scope) }
        return try body()
    }

    private func join(_ join: PgQuery__JoinExpr) throws -> String {
        guard join.alias == nil else { throw LanguageError.unsupported("an alias of a join") }
        let before = self.scopes[self.scopes.count - 1].count
        let left = try self.relation(join.larg)
        let middle = self.scopes[self.scopes.count - 1].count
        let right = try self.relation(join.rarg)
        let word =
            switch join.jointype {
            case PG_QUERY__JOIN_TYPE__JOIN_LEFT: "LEFT JOIN"
            case PG_QUERY__JOIN_TYPE__JOIN_RIGHT: "RIGHT JOIN"
            case PG_QUERY__JOIN_TYPE__JOIN_FULL: "FULL JOIN"
            default: "JOIN"
            }
        // An outer join gives NULL for columns that their table has none in.
        let end = self.scopes[self.scopes.count - 1].count
        let isLeftOpen = word == "RIGHT JOIN" || word == "FULL JOIN"
        let isRightOpen = word == "LEFT JOIN" || word == "FULL JOIN"
        for index in (isLeftOpen ? before : middle)..<(isRightOpen ? end : middle) {
            self.scopes[self.scopes.count - 1][index].neverNull = []
            self.scopes[self.scopes.count - 1][index].isOptional = true
        }
        let start = "\(left) \(join.is_natural != 0 ? "NATURAL " : "")\(word) "
        let other = join.rarg.kind == PG_QUERY__NODE__NODE_JOIN_EXPR ? "(\(right))" : right
        if let condition = join.quals {
            self.joinStarts[self.scopes.count - 1] = before
            defer { self.joinStarts[self.scopes.count - 1] = nil }
            return "\(start)\(other) ON \(try self.truth(condition).sql)"
        }
        let names = strings(join.using_clause, join.n_using_clause)
        guard join.is_natural != 0 || !names.isEmpty else { return start + other }
        guard let one = self.shown(before..<middle), let two = self.shown(middle..<end) else {
            return start + other + (names.isEmpty ? "" : " USING (\(names.map(quoted).joined(separator: ", ")))")
        }
        return "\(left) \(word) \(other) ON " + (try self.share(names, of: one, two, word, in: before..<end))
    }

    /// Joins by columns of the same names: all that there are, where none are given. They are one column afterwards, and the
    /// first that `*` shows.
    private func share(
        _ names: [String], of left: [ShownColumn], _ right: [ShownColumn], _ word: String, in relations: Range<Int>
    ) throws -> String {
        let common = left.map(\.column.name).filter { name in right.contains { $0.column.name == name } }
        let names = names.isEmpty ? common : names
        var (conditions, columns) = ([String](), [ShownColumn]())
        for name in names {
            guard let one = left.first(where: { $0.column.name == name }),
                let two = right.first(where: { $0.column.name == name })
            else {
                let side = left.contains { $0.column.name == name } ? "right" : "left"
                throw LanguageError(
                    "42703", "column \"\(name)\" specified in USING clause does not exist in \(side) table")
            }
            var sides = [Expression(one.sql, one.column.type), Expression(two.sql, two.column.type)]
            for index in sides.indices { sides[index].origin = .stored }
            if one.column.isLoose || two.column.isLoose { self.gate.hasLooseValues = true }
            conditions.append(try self.compared("=", sides).joined(separator: " = "))
            // The column has the common type. Other numbers keep their own where they come from one side, and with it their index.
            var column = one.column
            let common = Self.common(one.column.type, two.column.type)
            let isCommon = word == "FULL JOIN" || common.map { $0.isMoment || $0.isInteger } ?? false
            column.type = isCommon ? common : word == "RIGHT JOIN" ? two.column.type : one.column.type
            let values = sides.map { isCommon ? self.converted($0, to: common) : $0.sql }
            let sql =
                switch word {
                case "RIGHT JOIN": values[1]
                case "FULL JOIN": "coalesce(\(values[0]), \(values[1]))"
                default: values[0]
                }
            columns.append((sql, column))
            for index in relations {
                self.scopes[self.scopes.count - 1][index].shared[name] = Expression(sql, column.type)
            }
        }
        columns += (left + right).filter { !names.contains($0.column.name) }
        self.joins.removeAll { relations.contains($0.relations.lowerBound) }
        self.joins.append((relations, columns))
        return conditions.isEmpty ? "1" : conditions.joined(separator: " AND ")
    }

    /// What `*` shows of some relations of the innermost scope; nil where it is not known.
    func shown(_ relations: Range<Int>) -> [ShownColumn]? {
        var result: [ShownColumn] = []
        var place = relations.lowerBound
        while place < relations.upperBound {
            if let join = self.joins.first(where: { $0.relations.lowerBound == place }) {
                result += join.columns
                place = join.relations.upperBound
                continue
            }
            let relation = self.scopes.last![place]
            guard let columns = relation.columns else { return nil }
            result += columns.indices.map { (relation.sql(of: $0), columns[$0]) }
            place += 1
        }
        return result
    }

    /// - Parameter isTarget: the table is written or defined, not read: its name never means a query of a WITH.
    func table(_ table: PgQuery__RangeVar, isTarget: Bool = false) throws -> String {
        let name = text(table.relname)
        let alias = table.alias.map { text($0.pointee.aliasname) }
        let schema = text(table.schemaname)
        var relation = Relation(name: alias ?? name)
        var sql: String
        if !isTarget, schema.isEmpty, let common = self.commonTables[name] {
            try self.spend(bytes: self.commonBytes[name] ?? 0)
            self.copiedBytes += self.commonBytes[name] ?? 0
            relation.columns = common
            self.checkSpellings(of: common ?? [])
            sql = quoted(name)
        } else {
            let full = self.name(table)
            let hasComments = full == "pg_description" && self.schema.tables[Catalog.comments] != nil
            let described = hasComments ? Catalog.descriptions : nil
            if self.schema.tables[full] == nil, let view = described ?? Catalog.relations[full] {
                self.gate.hasLooseValues = true
                let columns = view.columns.filter { !$0.name.hasSuffix("_") }
                // The limit keeps it a relation of its own. Taken apart among others of a join, SQLite may read a PRAGMA's rows before
                // it knows of which table they are to be, and finds none.
                let focus = self.focus[alias ?? name]
                let rows = focus.map { CatalogFocus.narrowed(view.sql, to: $0) } ?? view.sql
                let sql = self.add("(\(self.withTemporary(rows)) LIMIT -1)", columns, as: table.alias, else: name)
                let last = self.scopes[self.scopes.count - 1].count - 1
                self.scopes[self.scopes.count - 1][last].catalogName = name
                self.scopes[self.scopes.count - 1][last].focus = focus
                return sql
            }
            if self.schema.tables[full] == nil, full == Obstacles.relation {
                return self.add("(\(Obstacles(in: self.schema).sql))", Obstacles.columns, as: table.alias, else: name)
            }
            if self.schema.tables[full] == nil, let sequence = self.ownSequence(full) {
                return self.add(sequence.sql, sequence.columns, as: table.alias, else: name)
            }
            if self.schema.tables[full] == nil, PostgresNames.hasRelation(full) {
                throw LanguageError.unsupported("the system relation \"\(full)\"")
            }
            if let known = self.schema.tables[full] {
                relation.table = full
                if known.hasWideIntegers { self.readsWideIntegers = true }
                relation.columns = known.columns.map { column in
                    var output = OutputColumn(name: column.name, type: column.type.withoutPrecision)
                    output.isLoose = column.isLoose
                    return output
                }
                relation.neverNull = Set(known.columns.filter { $0.isNotNull || $0.keyPlace > 0 }.map(\.name))
            }
            sql = quoted(full)
            if self.shadowed.contains(full.lowercased()) {
                sql = (self.schema.temporary[full] == nil ? "main." : "temp.") + sql
            }
            if !isTarget {
                self.reads[full, default: 0] += 1
                sql = try self.formerRows(of: full, sql) ?? sql
            }
        }
        let names = table.alias.map { strings($0.pointee.colnames, $0.pointee.n_colnames) } ?? []
        if !names.isEmpty { return self.add("(SELECT * FROM \(sql))", relation.columns, as: table.alias, else: name) }
        self.scopes[self.scopes.count - 1].append(relation)
        if let alias {
            sql += " AS \(quoted(alias))"
        } else if sql != quoted(name) {
            sql += " AS \(quoted(name))"
        }
        return sql
    }

    private func add(
        _ sql: String, _ columns: [OutputColumn]?, as alias: UnsafeMutablePointer<PgQuery__Alias>?, else name: String
    ) -> String {
        let alias = alias?.pointee
        let called = alias.map { text($0.aliasname) } ?? name
        let names = alias.map { strings($0.colnames, $0.n_colnames) } ?? []
        guard !names.isEmpty else {
            self.checkSpellings(of: columns ?? [])
            self.scopes[self.scopes.count - 1].append(Relation(name: called, columns: columns))
            return "\(sql) AS \(quoted(called))"
        }
        let all = (columns ?? names.map { OutputColumn(name: $0) }).enumerated().map { index, column in
            var renamed = OutputColumn(name: index < names.count ? names[index] : column.name, type: column.type)
            renamed.isLoose = column.isLoose
            return renamed
        }
        self.checkSpellings(of: all)
        self.scopes[self.scopes.count - 1].append(Relation(name: called, columns: all))
        let list = all.map { quoted($0.name) }.joined(separator: ", ")
        return "(WITH q(\(list)) AS (SELECT * FROM \(sql)) SELECT * FROM q) AS \(quoted(called))"
    }

    // MARK: Order

    /// PostgreSQL sorts NULL as the greatest value, SQLite as the least.
    /// - Parameter selected: the select list, if the order is written in a window, which cannot name the result's columns.
    func order(
        _ nodes: [Node], leading: String = "", _ targets: [OutputColumn]? = nil, selected: [Node] = [],
        form: (String) -> String = { $0 }
    ) throws -> String {
        guard !nodes.isEmpty else { return "" }
        let parts = try nodes.map { node in
            let sort = node.sortKey
            let starred = self.starColumn(sort.node, selected).map { (sql: Self.sorting($0), isNeverNull: false) }
            let key = try starred ?? self.sortKey(Self.meant(sort.node, selected), targets)
            let isDescending = try Self.isDescending(sort)
            var sql = form(key.sql) + (isDescending ? " DESC" : "")
            switch sort.sortby_nulls {
            case PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_FIRST: sql += isDescending ? " NULLS FIRST" : ""
            case PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_LAST: sql += isDescending ? "" : " NULLS LAST"
            default: if !key.isNeverNull { sql += isDescending ? " NULLS FIRST" : " NULLS LAST" }
            }
            return sql
        }
        return "\(leading)ORDER BY \(parts.joined(separator: ", "))"
    }

    static func isDescending(_ sort: PgQuery__SortBy) throws -> Bool {
        let using = strings(sort.use_op, sort.n_use_op).last
        guard using == nil || using == "<" || using == ">" else {
            throw LanguageError.unsupported("ORDER BY … USING \(using!)")
        }
        return sort.sortby_dir == PG_QUERY__SORT_BY_DIR__SORTBY_DESC || using == ">"
    }

    /// A name in ORDER BY or GROUP BY means a column of the result first, then one of a relation.
    func sortKey(_ node: Node, _ targets: [OutputColumn]? = nil) throws -> (sql: String, isNeverNull: Bool) {
        if let place = node.constantInteger {
            guard place > 0 else { throw LanguageError("42P10", "position \(place) is not in select list") }
            guard let target = targets?.dropFirst(place - 1).first else { return ("\(place)", false) }
            let key = target.key ?? Self.sorting(Expression(quoted(target.name), target.type))
            return (key == quoted(target.name) ? "\(place)" : key, false)
        }
        guard node.kind == PG_QUERY__NODE__NODE_COLUMN_REF else {
            let key = Self.sorting(try self.expression(node))
            // SQLite would take what remains of `1::int` for a position.
            return (Int(key) == nil ? key : "CAST(\(key) AS INTEGER)", false)
        }
        let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
        let name = fields.last ?? ""
        if fields.count == 1, let target = targets?.first(where: { $0.name == name }) {
            return (target.key ?? Self.sorting(Expression(quoted(name), target.type)), target.isNeverNull)
        }
        return (Self.sorting(try self.expression(node)), self.isNeverNull(fields))
    }

    /// In GROUP BY a name means a column of a relation first, then one of the result.
    func groupKey(_ node: Node, _ targets: [OutputColumn]?) throws -> String {
        if let place = node.constantInteger {
            guard place > 0 else { throw LanguageError("42P10", "position \(place) is not in select list") }
            return targets?.dropFirst(place - 1).first?.key ?? "\(place)"
        }
        if node.kind == PG_QUERY__NODE__NODE_COLUMN_REF {
            let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
            if fields.count == 1, !self.isInputColumn(fields[0]),
                let place = targets?.firstIndex(where: { $0.name == fields[0] })
            {
                // By its name, SQLite might find a column of `json_each` first.
                return targets?[place].key ?? "\(place + 1)"
            }
        }
        return try self.sortKey(node).sql
    }

    /// Whether a column of the innermost query's relations has no NULL.
    func isNeverNull(_ fields: [String]) -> Bool {
        (self.scopes.last ?? []).contains {
            (fields.count == 1 || $0.name == fields.dropLast().last) && $0.neverNull.contains(fields.last ?? "")
        }
    }

    func limits(_ statement: PgQuery__SelectStmt) throws -> String {
        if statement.limit_option == PG_QUERY__LIMIT_OPTION__LIMIT_OPTION_WITH_TIES {
            guard statement.op == PG_QUERY__SET_OPERATION__SETOP_NONE, statement.n_values_lists == 0,
                !self.hasGroupingSets(statement)
            else { throw LanguageError.unsupported("WITH TIES of several queries") }
            return ""
        }
        var sql = ""
        if let count = statement.limit_count {
            let value = try self.expression(count, expecting: .int8).sql
            sql =
                value == "NULL"
                ? " LIMIT -1" : " LIMIT \(count.constantInteger == nil ? "coalesce(\(value), -1)" : value)"
        }
        if let offset = statement.limit_offset {
            if sql.isEmpty { sql = " LIMIT -1" }
            let value = try self.expression(offset, expecting: .int8).sql
            sql += " OFFSET \(offset.constantInteger == nil ? "coalesce(\(value), 0)" : value)"
        }
        return sql
    }
}
