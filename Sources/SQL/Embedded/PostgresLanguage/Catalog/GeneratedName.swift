import SQLText

/// The name that PostgreSQL gives a check or a foreign key that has none. Migrations drop constraints by such names.
struct GeneratedName {
    private static let maxBytes = 63

    private let table: String
    private let columns: [String]
    private let label: String

    /// - Parameters:
    ///   - table: with its schema.
    ///   - label: the name's ending, such as "fkey".
    init(table: String, columns: [String], label: String) {
        self.table = table
        self.columns = columns
        self.label = label
    }

    /// With the table's schema. Bytes are taken from the longer of the table's part and the columns' until all fits.
    ///
    /// - Parameter number: follows the label, unless it is 0.
    func text(number: Int = 0) -> String {
        let ending = number == 0 ? "_\(self.label)" : "_\(self.label)\(number)"
        let tablePart = QualifiedName.plain(self.table)
        let columnPart = self.columns.joined(separator: "_")
        let separator = self.columns.isEmpty ? "" : "_"
        let room = Self.maxBytes - ending.utf8.count - separator.utf8.count
        var tableBytes = tablePart.utf8.count
        var columnBytes = columnPart.utf8.count
        while tableBytes + columnBytes > room {
            if tableBytes > columnBytes { tableBytes -= 1 } else { columnBytes -= 1 }
        }
        let start = Self.clipped(tablePart, to: tableBytes) + separator + Self.clipped(columnPart, to: columnBytes)
        return QualifiedName.beside(self.table, start + ending)
    }

    /// No character is cut in two.
    private static func clipped(_ text: String, to bytes: Int) -> String {
        var kept = text.unicodeScalars.prefix(bytes)
        while String(scalars: kept).utf8.count > bytes { kept = kept.dropLast() }
        return String(scalars: kept)
    }
}
