import SQLText

/// The name that PostgreSQL gives a check or a foreign key that has none. Migrations drop constraints by such names.
private struct GeneratedName: Hashable {
    /// Every name keeps this many bytes of its table's, however long its columns and its number are.
    private static let minTableBytes = 20

    private let table: String
    /// Their names, joined.
    private let columns: String
    private let label: String

    /// A check is named after a column only if it uses no other.
    init(of constraint: TableDefinition.Listed, in table: String) {
        let isCheck = constraint.kind == .check
        self.table = QualifiedName.plain(table)
        self.columns = isCheck && constraint.columns.count > 1 ? "" : constraint.columns.joined(separator: "_")
        self.label = isCheck ? "check" : "fkey"
    }

    /// What all generated names of a table begin with.
    static func prefix(in table: String) -> String {
        ShortName.clipped(QualifiedName.plain(table) + "_", to: Self.minTableBytes)
    }

    /// Bytes are taken from the longer of the table's part and the columns' until all fits.
    ///
    /// - Parameter number: follows the label, unless it is 0.
    func text(number: Int) -> String {
        let ending = number == 0 ? "_\(self.label)" : "_\(self.label)\(number)"
        let separator = self.columns.isEmpty ? "" : "_"
        let room = ShortName.maxBytes - ending.utf8.count - separator.utf8.count
        var tableBytes = self.table.utf8.count
        var columnBytes = self.columns.utf8.count
        while tableBytes + columnBytes > room {
            if tableBytes > columnBytes { tableBytes -= 1 } else { columnBytes -= 1 }
        }
        let tablePart = ShortName.clipped(self.table, to: tableBytes)
        let columnPart = ShortName.clipped(self.columns, to: columnBytes)
        return tablePart + separator + columnPart + ending
    }
}

/// Gives each generated name the lowest number that makes it unique.
private struct NameNumbering {
    private var taken: Set<String>
    /// All lower numbers of the name are taken.
    private var nextNumbers: [GeneratedName: Int] = [:]

    init(taken: [String]) { self.taken = Set(taken) }

    mutating func take(_ name: GeneratedName) -> String {
        var number = self.nextNumbers[name] ?? 0
        while self.taken.contains(name.text(number: number)) { number += 1 }
        let text = name.text(number: number)
        self.taken.insert(text)
        self.nextNumbers[name] = number + 1
        return text
    }
}

extension TableDefinition {
    /// A check or a foreign key, and where its statement has it.
    private struct Written {
        var name: String?
        /// Columns have the odd places, and the table's constraints those between them.
        var place: Int
    }

    /// Names the checks and foreign keys that a statement has added without a name. Those that were stored without one
    /// need `storeNames` first, because programs know them by what `listed` calls them.
    ///
    /// - Parameter columnsBefore: for each of the table's last constraints, how many columns were written before it.
    ///   PostgreSQL numbers equal names in the written order.
    /// - Returns: whether any had no name.
    @discardableResult
    mutating func nameNewConstraints(
        of table: String, isTemporary: Bool, in schema: Schema, columnsBefore: [Int] = []
    ) -> Bool {
        let written = self.writtenConstraints(columnsBefore)
        let unnamed = written.indices.filter { written[$0].name == nil }
        guard !unnamed.isEmpty else { return false }
        let ownNames = (self.columns.flatMap(\.constraints) + self.constraints).compactMap(\.name)
        let otherNames = Self.namesBeside(table, isTemporary: isTemporary, in: schema)
        var numbering = NameNumbering(taken: ownNames + otherNames)
        let listed = self.listed(of: table)
        var names = written.map(\.name)
        // The sort is stable, so the constraints of one place keep their order.
        for index in unnamed.sorted(by: { written[$0].place < written[$1].place }) where index < listed.count {
            names[index] = numbering.take(GeneratedName(of: listed[index], in: table))
        }
        self.setNames(names, of: table)
        return true
    }

    /// PostgreSQL makes a generated name unique in its table's schema. Temporary tables have a schema of their own.
    private static func namesBeside(_ table: String, isTemporary: Bool, in schema: Schema) -> [String] {
        let namespace = QualifiedName.parts(table).schema
        let similar = schema.constraints(startingWith: GeneratedName.prefix(in: table), in: namespace)
        let others = similar.filter { $0.table != table && (schema.temporary[$0.table] != nil) == isTemporary }
        return others.map(\.name)
    }

    /// In the order of `listed`.
    private func writtenConstraints(_ columnsBefore: [Int]) -> [Written] {
        let ofColumns = self.columns.enumerated().flatMap { number, column in
            column.constraints.filter(\.isListed).map { Written(name: $0.name, place: 2 * number + 1) }
        }
        let unplaced = repeatElement(self.columns.count, count: max(0, self.constraints.count - columnsBefore.count))
        let ofTable = zip(self.constraints, Array(unplaced) + columnsBefore).compactMap { constraint, before in
            constraint.isListed ? Written(name: constraint.name, place: 2 * before) : nil
        }
        return ofColumns + ofTable
    }
}
