import SQLText

/// Names that PostgreSQL tells apart and SQLite does not: SQLite ignores the case of A to Z, even within quotes.
extension Translator {
    /// Whether SQLite finds a column by this name in any relation of these scopes.
    func hasColumn(like name: String, in scopes: some Sequence<[Relation]>) -> Bool {
        scopes.joined().contains { $0.columns?.contains { $0.name.isSameToSQLite(as: name) } ?? false }
    }

    /// SQLite would read the first of two such columns for both.
    func checkSpellings(of columns: [OutputColumn]) {
        var seen: [[UInt8]: String] = [:]
        for column in columns {
            if let other = seen.updateValue(column.name, forKey: Array(column.name.foldedBytes)), other != column.name {
                self.nameConflict = "a relation with columns that differ only in case (\"\(column.name)\")"
            }
        }
    }

    /// Of a relation, as the statement names it.
    func checkSpelling(_ schema: String, _ name: String) {
        guard schema.isEmpty || schema == "public" else { return }
        if self.schema.schemas.contains(QualifiedName.parts(name).schema) {
            self.nameConflict = "a name that begins with a schema's name and a dot (\"\(name)\")"
        }
        if self.schema.temporary.keys.contains(where: { $0 != name && $0.isSameToSQLite(as: name) }) {
            self.nameConflict = "a name that differs from a temporary table's only in case (\"\(name)\")"
        }
    }
}

extension String {
    fileprivate var foldedBytes: some Sequence<UInt8> { self.utf8.lazy.map { (65...90).contains($0) ? $0 + 32 : $0 } }

    func isSameToSQLite(as other: String) -> Bool {
        self.utf8.count == other.utf8.count && self.foldedBytes.elementsEqual(other.foldedBytes)
    }
}
