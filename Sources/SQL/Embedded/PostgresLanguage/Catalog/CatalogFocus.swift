import CPgQuery
import SQLText

/// Finds the tables that a query of the catalog is about. A relation of the catalog is computed whole before it is joined,
/// so a question about one table would otherwise take time for every table.
///
/// It follows the query's equalities from a table's name or OID to the relations that are joined to it. The query keeps
/// its conditions, so a relation may be left with more rows than it needs, but never with fewer.
struct CatalogFocus {
    /// What a column says about the table that its row belongs to.
    fileprivate enum Key {
        case name, oid
        /// The row's table has an index with this OID.
        case index
    }

    fileprivate struct Column {
        var alias: String
        var key: Key
    }

    private static let keys: [String: [String: Key]] = [
        "pg_class": ["oid": .oid, "relname": .name], "pg_attribute": ["attrelid": .oid],
        "pg_attrdef": ["adrelid": .oid], "pg_sequence": ["seqrelid": .oid],
        "pg_index": ["indrelid": .oid, "indexrelid": .index], "pg_constraint": ["conrelid": .oid],
        "pg_indexes": ["tablename": .name], "information_schema.tables": ["table_name": .name],
        "information_schema.columns": ["table_name": .name],
        "information_schema.table_constraints": ["table_name": .name],
        "information_schema.key_column_usage": ["table_name": .name],
    ]
    fileprivate static let maxNames = 8

    /// The name of each relation of the catalog, by its alias.
    fileprivate private(set) var relations: [String: String] = [:]
    /// Each must hold for the rows of some relations; nil means all.
    fileprivate private(set) var conditions: [(node: Node, restricts: Set<String>?)] = []

    /// Nil if the query has no such relation, or has a right or a full join.
    fileprivate init?(_ query: PgQuery__SelectStmt, name: (PgQuery__RangeVar) -> String?) {
        for node in list(query.from_clause, query.n_from_clause) {
            guard self.add(node, name: name) != nil else { return nil }
        }
        guard !self.relations.isEmpty else { return nil }
        self.add(condition: query.where_clause, restricting: nil)
    }

    /// Keeps the rows of SQLite's schema for the tables that may have, or may be, a relation with one of these names. A
    /// key and a sequence that SQLite does not list begin with their table's name, or stand in its text. A
    /// `ShortName` may belong to any table.
    static func narrowed(_ sql: String, to names: [String]) -> String {
        let tests = names.map {
            """
            instr(\($0), name) = 1 OR instr(\($0), substr(name, instr(name, '.') + 1)) = 1 \
            OR length(CAST(\($0) AS BLOB)) >= \(ShortName.minBytes)
            """
        }
        let owners =
            "SELECT tbl_name FROM \(Catalog.wholeSchema) WHERE instr(sql, '\(KeyName.mark)') OR \(tests.joined(separator: " OR "))"
        return ["main.sqlite_master", "main.sqlite_schema"].reduce(sql) { sql, table in
            sql.replacingExactly(table, with: "(SELECT * FROM \(table) WHERE tbl_name IN (\(owners)) LIMIT -1)")
        }
    }

    /// - Returns: the aliases within this item of FROM.
    private mutating func add(_ node: Node, name: (PgQuery__RangeVar) -> String?) -> Set<String>? {
        guard node.kind == PG_QUERY__NODE__NODE_JOIN_EXPR else {
            let table = node.rangeVariable
            guard node.kind == PG_QUERY__NODE__NODE_RANGE_VAR, table.alias.pointee.n_colnames == 0,
                let name = name(table), Self.keys[name] != nil
            else { return [] }
            let alias = text(table.alias == nil ? table.relname : table.alias.pointee.aliasname)
            return self.relations.updateValue(name, forKey: alias) == nil ? [alias] : nil
        }
        let join = node.pointee.join_expr.pointee
        let isLeft = join.jointype == PG_QUERY__JOIN_TYPE__JOIN_LEFT
        guard isLeft || join.jointype == PG_QUERY__JOIN_TYPE__JOIN_INNER, let left = self.add(join.larg, name: name),
            let right = self.add(join.rarg, name: name)
        else { return nil }
        self.add(condition: join.quals, restricting: isLeft ? right : left.union(right))
        return left.union(right)
    }

    private mutating func add(condition: Node?, restricting aliases: Set<String>?) {
        guard let condition else { return }
        guard condition.kind == PG_QUERY__NODE__NODE_BOOL_EXPR else {
            return self.conditions.append((condition, aliases))
        }
        let parts = condition.pointee.bool_expr.pointee
        guard parts.boolop == PG_QUERY__BOOL_EXPR_TYPE__AND_EXPR else { return }
        for part in list(parts.args, parts.n_args) { self.add(condition: part, restricting: aliases) }
    }

    fileprivate func column(_ node: Node) -> Column? {
        let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
        guard let name = fields.last else { return nil }
        let owners = self.relations.filter { alias, relation in
            fields.count > 1 ? alias == fields.dropLast().last : Self.keys[relation]?[name] != nil && name != "oid"
        }
        guard owners.count == 1, let (alias, relation) = owners.first else { return nil }
        return Self.keys[relation]?[name].map { Column(alias: alias, key: $0) }
    }
}

extension Translator {
    private typealias Link = (from: CatalogFocus.Column, to: CatalogFocus.Column)

    /// See `Translator.focus`.
    func focus(of query: PgQuery__SelectStmt) throws -> [String: [String]] {
        guard !self.definesSchema, !self.storesQuery, let focus = CatalogFocus(query, name: self.catalogName) else {
            return [:]
        }
        var names: [String: [String]] = [:]
        var links: [Link] = []
        for (node, restricted) in focus.conditions where node.kind == PG_QUERY__NODE__NODE_A_EXPR {
            let test = node.pointee.a_expr.pointee
            guard [PG_QUERY__A__EXPR__KIND__AEXPR_OP, PG_QUERY__A__EXPR__KIND__AEXPR_IN].contains(test.kind),
                strings(test.name, test.n_name).last == "=", let left = test.lexpr, let right = test.rexpr
            else { continue }
            for (one, other) in [(left, right), (right, left)] {
                guard let column = focus.column(one), restricted?.contains(column.alias) ?? true else { continue }
                if let source = focus.column(other) {
                    links.append((source, column))
                } else if let given = try self.names(in: other, for: column.key) {
                    names[column.alias] = given
                }
            }
        }
        // Past an index's OID the names are no longer those of the rows' own relations, so only OIDs lead further.
        Self.spread(&names, along: links.filter { $0.from.key == $0.to.key && $0.to.key != .index })
        Self.spread(&names, along: links.filter { $0.from.key != .name && $0.to.key != .name })
        return names
    }

    /// For a column that holds the OID of its own row's index or constraint.
    func focus(ofColumn node: Node) -> [String]? {
        let fields = strings(node.columnReference.fields, node.columnReference.n_fields)
        guard fields.count == 2, ["oid", "indexrelid"].contains(fields[1]) else { return nil }
        return self.scopes.last?.first { $0.name == fields[0] }?.focus
    }

    private func catalogName(_ table: PgQuery__RangeVar) -> String? {
        let name = QualifiedName.full(text(table.schemaname), text(table.relname))
        let isHidden = self.commonTables[name] != nil || self.schema.tables[name] != nil
        return isHidden ? nil : name
    }

    private static func spread(_ names: inout [String: [String]], along links: [Link]) {
        while let link = links.first(where: { names[$0.from.alias] != nil && names[$0.to.alias] == nil }) {
            names[link.to.alias] = names[link.from.alias]
        }
    }

    /// SQL for the names that a constant, a parameter or a list of them stands for.
    private func names(in node: Node, for key: CatalogFocus.Key) throws -> [String]? {
        let items = node.kind == PG_QUERY__NODE__NODE_LIST ? list(node.list.items, node.list.n_items) : [node]
        guard items.count <= CatalogFocus.maxNames, key != .index else { return nil }
        let names = try items.compactMap { item -> String? in
            let value = item.cast.arg ?? item
            guard key == .oid else {
                guard value.isParameter || value.constantText != nil else { return nil }
                return try self.expression(item, expecting: PostgresType(.name)).sql
            }
            guard let constant = value.constant else { return nil }
            guard let oid = Int64(constant) else {
                // A name that is no table's may have to fail, which takes a row.
                let (schema, name) = QualifiedName.read(constant)
                return self.schema.tables[self.name(schema, name)] == nil ? nil : literal(name)
            }
            let relations = self.schema.tables.lazy.flatMap { [$0.key] + $0.value.keySequences(of: $0.key) }
            return relations.first { QualifiedName.oid($0) == oid }.map { literal(QualifiedName.plain($0)) }
        }
        return names.count == items.count ? names : nil
    }
}
