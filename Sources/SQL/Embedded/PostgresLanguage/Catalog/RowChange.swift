import SQLText

/// What sets off the actions of foreign keys. SQLite runs them after each row, PostgreSQL after the whole statement.
enum RowChange: Hashable {
    case delete
    case update(columns: Set<String>)

    /// By table, what the actions do after this change of a table, directly or through other tables.
    func consequences(from name: String, in schema: Schema) -> [String: Set<RowChange>] {
        var reached: [String: Set<RowChange>] = [:]
        var open = [(name, self)]
        while let (parent, change) = open.popLast() {
            for (child, table) in schema.tables {
                for key in table.foreignKeys where key.target == parent {
                    guard let action = change.action(of: key, primaryKey: schema.tables[parent]?.key ?? []) else {
                        continue
                    }
                    if reached[child, default: []].insert(action).inserted { open.append((child, action)) }
                }
            }
        }
        return reached
    }

    private func action(of key: TableDefinition.Listed, primaryKey: [String]) -> RowChange? {
        let referred = key.targetColumns.isEmpty ? primaryKey : key.targetColumns
        if case .update(let columns) = self, columns.isDisjoint(with: referred) { return nil }
        let (rest, event) = (key.rest.uppercased(), self == .delete ? "DELETE" : "UPDATE")
        let update = RowChange.update(columns: Set(key.columns))
        if rest.containsExactly("ON \(event) CASCADE") { return self == .delete ? self : update }
        return rest.containsExactly("ON \(event) SET") ? update : nil
    }
}
