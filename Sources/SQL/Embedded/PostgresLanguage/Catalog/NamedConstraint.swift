import SQLText

/// A key, a foreign key or a check, as a search by name finds it.
struct NamedConstraint {
    let table: String
    /// Without its schema. It can be longer than PostgreSQL allows (`ShortName`).
    let name: String
    let isDeferrable: Bool

    fileprivate init(_ name: String, of table: String, isDeferrable: Bool = false) {
        self.table = table
        self.name = Self.plain(name, in: table)
        self.isDeferrable = isDeferrable
    }

    /// A name that the translator gave has its table's schema in it.
    static func plain(_ name: String, in table: String) -> String {
        QualifiedName.parts(name).schema == QualifiedName.parts(table).schema ? QualifiedName.plain(name) : name
    }
}

extension Schema {
    /// In no particular order. Temporary tables count as part of "public".
    func constraints(startingWith prefix: String, in namespace: String) -> [NamedConstraint] {
        let tables = self.tables.filter { QualifiedName.parts($0.key).schema == namespace }
        let candidates = tables.flatMap { name, table in
            table.keysOfAllKinds(of: name) + table.checks(of: name, ifAnyMayStartWith: prefix)
        }
        return candidates.filter { $0.name.startsExactly(with: prefix) }
    }
}

extension Schema.Table {
    fileprivate func keysOfAllKinds(of table: String) -> [NamedConstraint] {
        var keys = self.foreignKeys.map { NamedConstraint($0.name, of: table, isDeferrable: $0.isDeferrable) }
        for (name, index) in self.indexes where index.constraint != nil {
            keys.append(NamedConstraint(name, of: table, isDeferrable: !index.isUnique))
        }
        if self.hasInlineKey { keys.append(NamedConstraint(self.keyName, of: table)) }
        return keys
    }

    /// Parsing all tables would slow down each statement of a migration. A check's name is either in the definition, or
    /// it begins with the table's name, which the definition has too.
    fileprivate func checks(of table: String, ifAnyMayStartWith prefix: String) -> [NamedConstraint] {
        let isInDefinition = self.definition.containsExactly(prefix.replacingExactly("\"", with: "\"\""))
        guard isInDefinition || prefix.startsExactly(with: QualifiedName.plain(table) + "_") else { return [] }
        let listed = TableDefinition(self.definition)?.listed(of: table) ?? []
        return listed.filter { $0.kind == .check }.map { NamedConstraint($0.name, of: table) }
    }
}
