import SQLText

/// A hidden index beside a unique one whose columns have equal values in several stored forms. It holds the keys by which `=`
/// compares them, so that `1 day` and `24:00:00` collide.
///
/// The visible index remains for the catalog and for foreign keys. A unique index from an earlier release has no hidden one, because
/// its rows may collide already.
///
/// An ordinary index on an address has one too, which serves comparisons as the visible one did in release 0.9.0.
package struct EqualityIndex: Sendable {
    /// What its name has after that of the visible index.
    static let mark = "$equal"

    /// Differs for each definition.
    package let name: String
    /// The name of the visible index, as clients know it.
    package let constraint: String
    package let columns: [String]
    let isPartial: Bool
    /// False for an ordinary index, and for a deferrable constraint, which the session checks with the help of this index.
    let isUnique: Bool
    private let table: String
    private let types: [PostgresType]
    private let condition: String

    /// Nil where the index needs none.
    fileprivate init?(beside index: Schema.Index, named name: String, of table: String, _ content: Schema.Table) {
        let types = index.columns.compactMap { content.column($0)?.type }
        guard types.count == index.columns.count, types.contains(where: \.hasSeveralForms) else { return nil }
        self.isUnique = index.isUnique || index.definition.hasPrefix("CREATE UNIQUE ")
        guard self.isUnique || index.constraint != nil || types.contains(where: \.isAddress) else { return nil }
        let condition = TableDefinition.tokens(index.definition).drop { $0.uppercased() != "WHERE" }
        self.condition = condition.map { " " + $0 }.joined()
        self.isPartial = !condition.isEmpty
        self.table = table
        self.types = types
        self.columns = index.columns
        let ending = index.constraint == .primaryKey ? ["pkey"] : index.columns + ["key"]
        self.constraint = name.hasPrefix("sqlite_") ? ([table] + ending).joined(separator: "_") : name
        let parts = [table, "\(self.isUnique)", self.condition] + index.columns + types.map(\.kind.rawValue)
        self.name = self.constraint + Self.mark + String(ViewSource.hash(parts.joined(separator: "\0")), radix: 16)
    }

    /// - Parameter prefix: qualifies each column.
    package func keys(prefix: String = "") -> [String] {
        zip(self.columns, self.types).map { column, type in
            let sql = prefix + quoted(column)
            return type.hasSeveralForms ? Translator.sorting(Expression(sql, type)) : sql
        }
    }

    func mentions(_ column: String) -> Bool {
        self.columns.contains(column) || self.condition.containsExactly(quoted(column))
    }

    fileprivate var hasAddress: Bool { self.types.contains(where: \.isAddress) }

    var definition: String {
        """
        CREATE \(self.isUnique ? "UNIQUE " : "")INDEX \(quoted(self.name)) ON \(quoted(self.table)) \
        (\(self.keys().joined(separator: ", ")))\(self.condition)
        """
    }
}

extension Schema.Table {
    /// Those that its indexes call for, whether they exist or not.
    fileprivate func wantedEqualityIndexes(of table: String) -> [EqualityIndex] {
        self.indexes.sorted { $0.key < $1.key }.compactMap {
            EqualityIndex(beside: $0.value, named: $0.key, of: table, self)
        }
    }

    /// Those that indexes on addresses from before version 10 lack.
    func missingAddressIndexes(of table: String) -> [EqualityIndex] {
        self.wantedEqualityIndexes(of: table).filter { $0.hasAddress && !self.hiddenIndexes.contains($0.name) }
    }

    package func equalityIndexes(of table: String) -> [EqualityIndex] {
        guard !self.hiddenIndexes.isEmpty else { return [] }
        return self.wantedEqualityIndexes(of: table).filter { self.hiddenIndexes.contains($0.name) }
    }
}

extension Schema {
    /// SQL that brings the hidden indexes in line with the visible ones, after a statement has changed the schema.
    package func equalityIndexChanges(since before: Schema) -> [String] {
        var (drops, creations) = ([String](), [String]())
        for (name, table) in self.tables.sorted(by: { $0.key < $1.key }) {
            let wanted = table.wantedEqualityIndexes(of: name)
            drops += table.hiddenIndexes.subtracting(wanted.map(\.name)).sorted().map { "DROP INDEX \(quoted($0))" }
            let missing = wanted.filter { !table.hiddenIndexes.contains($0.name) }
            guard !missing.isEmpty else { continue }
            let former = before.tables[name] ?? Table(columns: [])
            let inherited = Set(former.wantedEqualityIndexes(of: name).map(\.name)).subtracting(former.hiddenIndexes)
            creations += missing.filter { !inherited.contains($0.name) }.map(\.definition)
        }
        return drops + creations
    }
}
