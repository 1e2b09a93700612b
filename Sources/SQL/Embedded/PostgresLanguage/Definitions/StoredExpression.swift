import CPgQuery
import SQLText

/// An expression in the definition of a table or an index.
package struct StoredExpression: Hashable {
    package enum Role: Hashable {
        /// Of a check or a partial index.
        case condition
        /// Of an index.
        case key
        case defaultValue(PostgresType)
        case generated(PostgresType)
    }

    private struct Translation {
        let sql: String
        let type: PostgresType?
        let warnings: [String]
    }

    let table: String
    let role: Role
    /// As SQLite keeps it.
    let sql: String

    package init(_ sql: String, as role: Role, of table: String) {
        self.sql = sql
        self.role = role
        self.table = table
    }

    /// For the catalog: its source if that is certain, and otherwise its translation.
    package func shown(in schema: Schema) -> String {
        if let source = self.source(in: schema) { return source }
        let pieces = SQLPiece.all(in: QualifiedName.spread(self.sql)).filter { $0.kind != .comment }
        return unquoted(pieces.map(\.text).joined())
    }

    /// Why PostgreSQL cannot take it, or nil.
    func obstacle(in schema: Schema) -> String? {
        guard let source = self.source(in: schema) else {
            return "it is stored without its source, or in SQLite's dialect: define it again"
        }
        return self.translation(of: source, in: schema)?.warnings.first
    }

    /// Nil if its source is not certain.
    func type(in schema: Schema) -> PostgresType? {
        self.source(in: schema).flatMap { self.translation(of: $0, in: schema)?.type }
    }

    private func source(in schema: Schema) -> String? {
        if let source = SourceNote.source(in: self.sql) { return self.needsBrackets(source) ? "(\(source))" : source }
        return self.releasedSource(in: schema) ?? self.translatedBack(in: schema)
    }

    /// Release 0.9.0 noted a generated column's source as a view's, and may have dropped brackets from it.
    private func releasedSource(in schema: Schema) -> String? {
        guard case .generated = self.role else { return nil }
        let (rest, source) = ViewSource.taken(from: self.sql.replacingExactly("*/", with: "*/ AS ", maxReplacements: 1))
        guard let source else { return nil }
        var legacy = schema
        legacy.downgrade()
        let translations = [legacy, schema].compactMap { self.translation(of: source, in: $0, checksOverflow: true) }
        return translations.contains { rest.isExactly(" AS " + $0.sql) } ? "(\(source))" : nil
    }

    /// An operation has them, as in PostgreSQL's catalog. Clients put a default after `DEFAULT` as it is, where the grammar
    /// takes only some expressions.
    private func needsBrackets(_ source: String) -> Bool {
        if self.sql.startsExactly(with: "(") { return true }
        switch self.role {
        case .condition, .key: return false
        case .generated: return true
        case .defaultValue:
            let column = try? PostgresLanguage.parse("CREATE TABLE t (c int DEFAULT \(source))") { _ in true }
            return column == nil
        }
    }

    private func translatedBack(in schema: Schema) -> String? {
        let columns = schema.tables[self.table]?.columns.filter { $0.type == .bool }.map { quoted($0.name) } ?? []
        let stored = StoredCheck.removed(from: self.sql)
        var legacy = schema
        legacy.downgrade()
        var guesses = [false, true].map {
            BackTranslation(truthColumns: Set(columns), keepsCasts: $0).source(of: stored)
        }
        // The current time is stored without a source, also where the column's precision rounds it.
        if case .defaultValue(let type) = self.role, type.isMoment { guesses.append("now()") }
        for guess in guesses {
            let translations = [legacy, schema].compactMap { self.translation(of: guess, in: $0) }
            let isCertain = translations.contains {
                $0.warnings.isEmpty && Self.gist(of: $0.sql) == Self.gist(of: stored)
            }
            if isCertain { return unquoted(guess) }
        }
        return nil
    }

    private func translation(of source: String, in schema: Schema, checksOverflow: Bool = false) -> Translation? {
        try? PostgresLanguage.parse("SELECT WHERE " + source) { root -> Translation? in
            guard let node = try root.asSelect.where_clause, let table = schema.tables[self.table] else { return nil }
            let translator = Translator(schema, in: .utc)
            translator.definesSchema = true
            translator.checksOverflow = checksOverflow
            let columns = table.columns.map { OutputColumn(name: $0.name, type: $0.type.withoutPrecision) }
            translator.scopes = [[Translator.Relation(name: self.table, columns: columns)]]
            let value =
                switch self.role {
                case .condition: try translator.truth(node)
                case .key: try translator.expression(node)
                case .defaultValue(let type): Expression(try translator.defaultValue(node, type), type)
                case .generated(let type): try translator.coerce(translator.expression(node, expecting: type), to: type)
                }
            return Translation(sql: value.sql, type: value.type, warnings: translator.gate.warnings)
        }
    }

    /// Without what does not change the meaning of a translation. Brackets do not, as a guess has the stored ones.
    private static func gist(of sql: String) -> String {
        let pieces = SQLPiece.all(in: sql).map { piece in
            switch piece.kind {
            case .literal: piece.text
            case .comment: ""
            case .name: TableDefinition.plain(piece.text).lowercased()
            case .code:
                piece.text.lowercased().filter { !$0.isWhitespace && $0 != "(" && $0 != ")" }
                    .replacingExactly("isnotnull", with: "notnull").replacingExactly("!=", with: "<>")
            }
        }
        return pieces.joined()
    }
}

/// The text that SQLite keeps of an index, taken apart.
package struct IndexDefinition {
    private enum Key {
        /// Each with what follows it, such as its direction.
        case column(String, String)
        case expression(StoredExpression, String)
    }

    private let table: String
    private let keys: [Key]
    private let condition: StoredExpression?

    package init?(_ sql: String, of table: String) {
        let tokens = TableDefinition.tokens(sql).drop { !$0.startsExactly(with: "(") }
        guard let list = tokens.first else { return nil }
        self.table = table
        self.keys = TableDefinition.tokens(TableDefinition.inner(list)).split(separator: ",").map { key in
            let hasDirection = ["ASC", "DESC"].contains(key.last?.uppercased())
            let value = key.dropLast(hasDirection ? 1 : 0).filter { !$0.startsExactly(with: "/*") }
            let options = IndexNotes.options(among: Array(key)) ?? (hasDirection ? key.last : nil)
            let ending = options.map { " " + $0 } ?? ""
            guard value.count > 1 || value.first?.startsExactly(with: "(") == true else {
                return .column(TableDefinition.plain(value.first ?? ""), ending)
            }
            let text = value.count == 1 ? TableDefinition.inner(value[0]) : value.joined(separator: " ")
            return .expression(StoredExpression(text, as: .key, of: table), ending)
        }
        let condition = Array(tokens.dropFirst(2))
        // A note needs brackets around it, or SQLite would not keep it.
        let isNoted = condition.count == 1 && SourceNote.source(in: TableDefinition.inner(condition[0])) != nil
        let text = isNoted ? TableDefinition.inner(condition[0]) : condition.joined(separator: " ")
        self.condition = condition.isEmpty ? nil : StoredExpression(text, as: .condition, of: table)
    }

    var expressions: [StoredExpression] {
        var found: [StoredExpression] = []
        for case .expression(let expression, _) in self.keys { found.append(expression) }
        if let condition { found.append(condition) }
        return found
    }

    /// Nil for a key whose type is not known.
    func keyTypes(in schema: Schema) -> [PostgresType?] {
        self.keys.map { key in
            switch key {
            case .column(let name, _): schema.tables[self.table]?.column(name)?.type
            case .expression(let expression, _): expression.type(in: schema)
            }
        }
    }

    /// In the form from which the catalog takes its parts.
    package func text(showing shown: (StoredExpression) -> String) -> String {
        let keys = self.keys.map { key in
            switch key {
            case .column(let name, let direction): identifier(name) + direction
            case .expression(let expression, let direction): "(\(shown(expression)))\(direction)"
            }
        }
        return "CREATE INDEX ON \"table\" (\(keys.joined(separator: ", ")))"
            + (self.condition.map { " WHERE " + shown($0) } ?? "")
    }
}

extension TableDefinition {
    /// The expression of a generated column, as SQLite keeps it.
    package func generation(of column: String) -> String? {
        let clauses = self.columns.first { $0.name == column }?.constraints ?? []
        return clauses.filter { $0.kind == .other }.flatMap(\.tokens).first { $0.startsExactly(with: "(") }.map(
            Self.inner)
    }

    mutating func setGeneration(of column: String, to expression: String) {
        guard let place = self.columns.firstIndex(where: { $0.name == column }) else { return }
        self.columns[place].constraints = self.columns[place].constraints.map { clause in
            guard clause.kind == .other else { return clause }
            var clause = clause
            clause.tokens = clause.tokens.map { $0.startsExactly(with: "(") ? "(\(expression))" : $0 }
            return clause
        }
    }
}
