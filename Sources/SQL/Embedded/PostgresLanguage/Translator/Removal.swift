/// What goes with a table, a view or a column, or keeps it from being dropped: foreign keys of others, and views. Rows of other
/// tables never go.
struct Removal {
    private let schema: Schema
    /// Tables whose text changes.
    private(set) var definitions: [String: TableDefinition]
    /// Those that read another one of them come first.
    private(set) var views: [String] = []
    /// One line each, as PostgreSQL tells them.
    private var dependents: [String] = []

    /// - Parameter definitions: of tables that the statement has changed already.
    init(_ schema: Schema, _ definitions: [String: TableDefinition] = [:]) {
        self.schema = schema
        self.definitions = definitions
    }

    /// Takes out the foreign keys that refer to a table.
    /// - Parameters:
    ///   - what: that they depend on.
    ///   - leaving: tables that go, too, so that nobody misses theirs.
    mutating func dropKeys(
        to target: String, of what: String, leaving: [String] = [], where isIt: (Set<String>) -> Bool = { _ in true }
    ) {
        let primary = self.schema.tables[target]?.key ?? []
        for (name, table) in self.schema.tables.sorted(by: { $0.key < $1.key }) {
            guard table.foreignKeys.contains(where: { $0.target == target }) else { continue }
            let dropped = self.dropKeys(of: name) { key in
                key.target == target && isIt(Set(key.targetColumns.isEmpty ? primary : key.targetColumns))
            }
            guard !leaving.contains(name) else { continue }
            self.dependents += dropped.map { "constraint \($0.name) on table \(name) depends on \(what)" }
        }
    }

    @discardableResult
    private mutating func dropKeys(
        of table: String, where isIt: (TableDefinition.Listed) -> Bool
    ) -> [TableDefinition.Listed] {
        guard
            var definition = self.definitions[table]
                ?? self.schema.tables[table].flatMap({ TableDefinition($0.definition) })
        else { return [] }
        let dropped = definition.remove(of: table) { $0.kind == .foreignKey && isIt($0) }
        if !dropped.isEmpty { self.definitions[table] = definition }
        return dropped
    }

    /// Takes out a table's foreign keys to tables that are gone: SQLite would refuse every change of its rows. PostgreSQL lets
    /// no table get there, but files from elsewhere may be so.
    mutating func dropDeadKeys(of table: String) {
        let schema = self.schema
        func isDead(_ key: TableDefinition.Listed) -> Bool { key.target.map { schema.tables[$0] == nil } ?? false }
        guard schema.tables[table]?.foreignKeys.contains(where: isDead) ?? false else { return }
        self.dropKeys(of: table, where: isDead)
    }

    /// Drops the views that read a table or a view, and those that read them.
    /// - Parameter column: nil: any.
    mutating func dropViews(reading source: String, _ column: String? = nil, of what: String, leaving: [String] = []) {
        for (name, view) in self.schema.tables.sorted(by: { $0.key < $1.key }) {
            guard let columns = view.reads[source], column.map(columns.contains) ?? true, !self.views.contains(name),
                !leaving.contains(name)
            else { continue }
            let shown = MaterializedView.table(of: name) ?? name
            guard !leaving.contains(shown) else { continue }
            self.dependents.append("view \(shown) depends on \(what)")
            self.dropViews(reading: shown, of: "view \(shown)", leaving: leaving)
            self.views.append(name)
        }
    }

    /// Takes out the defaults that draw from a sequence.
    mutating func dropDefaults(of sequence: String) {
        for (name, table) in self.schema.tables.sorted(by: { $0.key < $1.key }) {
            for column in table.columns where column.defaultValue.flatMap(NumberSequence.drawn) == sequence {
                self.dependents.append(
                    "default value for column \(column.name) of table \(name) depends on sequence \(sequence)")
                guard var definition = self.definitions[name] ?? TableDefinition(table.definition) else { continue }
                for place in definition.columns.indices where definition.columns[place].name == column.name {
                    definition.columns[place].constraints.removeAll { $0.kind == .defaultValue }
                }
                self.definitions[name] = definition
            }
        }
    }

    /// Ends the statement where others depend on what is to go, unless CASCADE is said.
    func allow(_ cascades: Bool, dropping what: String?) throws(LanguageError) {
        guard !cascades, !self.dependents.isEmpty else { return }
        throw LanguageError(
            "2BP01",
            what.map { "cannot drop \($0) because other objects depend on it" }
                ?? "cannot drop desired object(s) because other objects depend on them",
            detail: self.dependents.joined(separator: "\n"),
            hint: "Use DROP ... CASCADE to drop the dependent objects too.")
    }

    func redefinitions(at place: Int = 0) -> [Statement.Redefinition] {
        self.definitions.sorted { $0.key < $1.key }.map { .init(table: $0, definition: $1.sql, place: place) }
    }
}
