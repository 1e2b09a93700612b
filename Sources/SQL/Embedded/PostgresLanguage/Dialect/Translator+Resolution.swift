import SQLText

/// Names of columns that mean several, or none. SQLite would take any column of the relations that the translation adds.
extension Translator {
    private static let rowNumbers = ["rowid", "oid", "_rowid_"]
    private static let systemColumns = ["xmin", "xmax", "cmin", "cmax"]

    /// The first relation's column is meant.
    /// - Parameter candidates: the relations that the name can see in the scope where it was found.
    func noteAmbiguity(of name: String, among candidates: ArraySlice<Relation>) {
        let owners = candidates.count { $0.shared[name] == nil && $0.columns?.contains { $0.name == name } ?? false }
        if owners > 1 { self.tolerate("the ambiguous name \"\(name)\"") }
    }

    /// A name that is not exactly that of a known column.
    func unresolved(_ name: String, of table: String?) throws -> Expression {
        let asWritten = Expression((table.map { quoted($0) + "." } ?? "") + quoted(name), nil)
        let relations = self.scopes.reversed().joined().filter { table?.isSameToSQLite(as: $0.name) ?? true }
        self.gate.leavesNames = true
        // A definition can only name the columns of its own table, which SQLite checks.
        let isDefinition = self.definesSchema && self.selecting.isEmpty
        if isDefinition || relations.contains(where: self.hasUnlistedColumns) { return asWritten }
        let shown = "\"\((table.map { $0 + "." } ?? "") + name)\""
        for relation in relations {
            guard let column = relation.columns?.first(where: { $0.name.isSameToSQLite(as: name) }) else { continue }
            self.tolerate("the name \(shown), which differs from its column's in case")
            return try self.column(column.name, of: table == nil ? nil : relation.name)
        }
        let isRowNumber = Self.rowNumbers.contains(name.lowercased()) && relations.contains { !$0.table.isEmpty }
        // SQLite sorts a UNION by the column that one of its parts has written in the same way.
        let isOfResult = table == nil ? self.gate.aliases.contains(name.lowercased()) : self.gate.sortsCompound
        if isRowNumber || isOfResult {
            self.tolerate("the name \(shown) in this place")
            return asWritten
        }
        if let table, relations.isEmpty {
            throw LanguageError("42P01", "missing FROM-clause entry for table \"\(table)\"")
        }
        if table == nil, relations.contains(where: { $0.name == name }) {
            throw LanguageError.unsupported("a row as a value")
        }
        if Self.systemColumns.contains(name) && !relations.isEmpty
            || relations.contains(where: { $0.catalogName != nil })
        {
            throw LanguageError.unsupported("the system column \(shown)")
        }
        throw LanguageError("42703", "column \(shown) does not exist")
    }

    /// A virtual table has hidden ones.
    private func hasUnlistedColumns(_ relation: Relation) -> Bool {
        relation.columns == nil || self.schema.tables[relation.table]?.isVirtual ?? false
    }
}
