import SQLText

/// The name that PostgreSQL gives a check or a foreign key that has none. Migrations drop constraints by such names.
private struct GeneratedName {
    private static let maxBytes = 63

    private let table: String
    private let columns: [String]
    private let label: String

    /// A check is named after a column only if it uses no other.
    init(of constraint: TableDefinition.Listed, in table: String) {
        let isCheck = constraint.kind == .check
        self.table = QualifiedName.plain(table)
        self.columns = isCheck && constraint.columns.count > 1 ? [] : constraint.columns
        self.label = isCheck ? "check" : "fkey"
    }

    func firstFree(among taken: Set<String>) -> String {
        var number = 0
        while taken.contains(self.text(number: number)) { number += 1 }
        return self.text(number: number)
    }

    /// Bytes are taken from the longer of the table's part and the columns' until all fits.
    ///
    /// - Parameter number: follows the label, unless it is 0.
    private func text(number: Int) -> String {
        let ending = number == 0 ? "_\(self.label)" : "_\(self.label)\(number)"
        let columnPart = self.columns.joined(separator: "_")
        let separator = self.columns.isEmpty ? "" : "_"
        let room = Self.maxBytes - ending.utf8.count - separator.utf8.count
        var tableBytes = self.table.utf8.count
        var columnBytes = columnPart.utf8.count
        while tableBytes + columnBytes > room {
            if tableBytes > columnBytes { tableBytes -= 1 } else { columnBytes -= 1 }
        }
        let start = Self.clipped(self.table, to: tableBytes) + separator + Self.clipped(columnPart, to: columnBytes)
        return start + ending
    }

    /// No character is cut in two.
    private static func clipped(_ text: String, to bytes: Int) -> String {
        var kept = text.unicodeScalars.prefix(bytes)
        while String(scalars: kept).utf8.count > bytes { kept = kept.dropLast() }
        return String(scalars: kept)
    }
}

extension TableDefinition {
    /// Names the checks and foreign keys that a statement has added without a name. Those that were stored without one
    /// need `storeNames` first, because programs know them by what `listed` calls them.
    ///
    /// - Parameter columnsBefore: for each of the table's last constraints, how many columns were written before it.
    ///   PostgreSQL numbers equal names in the written order.
    /// - Returns: whether any had no name.
    @discardableResult
    mutating func nameNewConstraints(of table: String, columnsBefore: [Int] = []) -> Bool {
        let written = Array(zip(self.placedConstraints(columnsBefore), self.listed(of: table)))
        var names = written.map(\.0.name)
        guard names.contains(nil) else { return false }
        var taken = Set((self.columns.flatMap(\.constraints) + self.constraints).compactMap(\.name))
        let order = written.indices.sorted { (written[$0].0.place, $0) < (written[$1].0.place, $1) }
        for index in order where names[index] == nil {
            let name = GeneratedName(of: written[index].1, in: table).firstFree(among: taken)
            taken.insert(name)
            names[index] = name
        }
        self.setNames(names, of: table)
        return true
    }

    /// In the order of `listed`. Columns have the odd places, and the table's constraints those between them.
    private func placedConstraints(_ columnsBefore: [Int]) -> [(name: String?, place: Int)] {
        let ofColumns = self.columns.enumerated().flatMap { number, column in
            column.constraints.filter(\.isListed).map { ($0.name, 2 * number + 1) }
        }
        let unplaced = repeatElement(self.columns.count, count: max(0, self.constraints.count - columnsBefore.count))
        let ofTable = zip(self.constraints, Array(unplaced) + columnsBefore).filter(\.0.isListed)
        return ofColumns + ofTable.map { constraint, before in (constraint.name, 2 * before) }
    }
}
