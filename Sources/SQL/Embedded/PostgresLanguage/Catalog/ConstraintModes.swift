import SQLText

/// When a transaction checks its deferrable constraints, as far as `SET CONSTRAINTS` has changed that.
package struct ConstraintModes: Equatable, Sendable {
    package struct Name: Sendable {
        /// Empty for the search path.
        var schema: String
        var name: String
    }

    package struct ForeignKey {
        package var table: String
        package var key: TableDefinition.Listed
    }

    private struct Identity: Hashable {
        var table: String
        var name: String
    }

    private var all: Bool?
    private var named: [Identity: Bool] = [:]

    package init() {}

    package mutating func set(_ names: [Name], isDeferred: Bool, in schema: Schema) throws {
        guard !names.isEmpty else {
            self.all = isDeferred
            self.named = [:]
            return
        }
        for name in names {
            let path = name.schema.isEmpty ? schema.knownPath : [name.schema]
            guard
                let found = path.lazy.map({ Self.constraints(name.name, of: $0, in: schema) }).first(where: {
                    !$0.isEmpty
                })
            else { throw LanguageError("42704", "constraint \"\(name.name)\" does not exist") }
            for constraint in found {
                guard constraint.isDeferrable || !isDeferred else {
                    throw LanguageError("42809", "constraint \"\(name.name)\" is not deferrable")
                }
                self.named[Identity(table: constraint.table, name: constraint.name)] = isDeferred
            }
        }
    }

    package func isDeferred(_ constraint: Schema.Deferrable) -> Bool {
        self.mode(of: constraint.name, in: constraint.table) ?? constraint.isDeferred
    }

    /// The foreign keys that `former` defers, and these modes do not.
    package func keysDue(since former: ConstraintModes, in schema: Schema) -> [ForeignKey] {
        Self.foreignKeys(in: schema).filter { former.isDeferred($0) && !self.isDeferred($0) }
    }

    /// The texts of the tables whose foreign keys have another mode than their own, with these modes written into them.
    package func definitions(in schema: Schema) -> [(table: String, definition: String)] {
        let changed = Self.foreignKeys(in: schema).filter { self.isDeferred($0) != $0.key.isInitiallyDeferred }
        return Dictionary(grouping: changed, by: \.table).compactMap { table, keys in
            guard var definition = schema.tables[table].flatMap({ TableDefinition($0.definition) }) else { return nil }
            for changed in keys {
                definition.change(of: table, where: { $0.name == changed.key.name }) { key in
                    var key = key
                    key.tokens = key.tokens.prefix { $0.uppercased() != "DEFERRABLE" }
                    key.tokens.append(changed.key.isInitiallyDeferred ? "DEFERRABLE" : "DEFERRABLE INITIALLY DEFERRED")
                    return key
                }
            }
            return (table, definition.sql)
        }
    }

    private func isDeferred(_ key: ForeignKey) -> Bool {
        self.mode(of: key.key.name, in: key.table) ?? key.key.isInitiallyDeferred
    }

    private func mode(of name: String, in table: String) -> Bool? {
        self.named[Identity(table: table, name: NamedConstraint.plain(name, in: table))] ?? self.all
    }

    /// Those that are deferrable.
    private static func foreignKeys(in schema: Schema) -> [ForeignKey] {
        schema.tables.filter { schema.temporary[$0.key] == nil }.sorted { $0.key < $1.key }.flatMap { name, table in
            table.foreignKeys.filter(\.isDeferrable).map { ForeignKey(table: name, key: $0) }
        }
    }

    /// A long name is found as the catalog shows it, and also in full, as release 0.9.0 showed it. The parser has cut
    /// that off, so it can fit several constraints. Only the deferrable ones among them can be meant.
    private static func constraints(_ name: String, of namespace: String, in schema: Schema) -> [NamedConstraint] {
        let similar = schema.constraints(startingWith: ShortName.prefix(behind: name), in: namespace)
        let shown = similar.filter { ShortName.of($0.name) == name }
        guard shown.isEmpty else { return shown }
        let long = similar.filter { ShortName.clipped($0.name, to: ShortName.maxBytes) == name }
        let deferrable = long.filter(\.isDeferrable)
        return deferrable.isEmpty ? long : deferrable
    }
}

extension TableDefinition.Listed {
    var isDeferrable: Bool {
        let words = self.rest.uppercased()
        return words.containsExactly(" DEFERRABLE") && !words.containsExactly(" NOT DEFERRABLE")
    }

    fileprivate var isInitiallyDeferred: Bool { self.rest.uppercased().containsExactly(" INITIALLY DEFERRED") }
}
