import CPgQuery
import SQLText

/// A materialized view is a table, and a view beside it that nobody sees, which makes its rows.
enum MaterializedView {
    static let mark = "/* MATERIALIZED */"

    /// The view that makes a table's rows.
    static func source(of table: String) -> String { "$\(table).." }

    /// The table of a view that is such a source.
    static func table(of source: String) -> String? {
        guard source.startsExactly(with: "$"), source.utf8.suffix(2).elementsEqual("..".utf8) else { return nil }
        return String(scalars: source.unicodeScalars.dropFirst().dropLast(2))
    }

    /// What drops a view: of a source its table goes, too.
    static func drop(_ view: String) -> [String] {
        ["DROP VIEW \(quoted(view))"] + (self.table(of: view).map { ["DROP TABLE IF EXISTS \(quoted($0))"] } ?? [])
    }
}

extension Translator {
    func refresh(_ statement: PgQuery__RefreshMatViewStmt) throws -> Statement {
        let name = self.name(statement.relation.pointee)
        guard self.schema.tables[name]?.isMaterialized ?? false else {
            throw LanguageError("42809", "\"\(QualifiedName.plain(name))\" is not a materialized view")
        }
        let rows = "INSERT INTO \(quoted(name)) SELECT * FROM \(quoted(MaterializedView.source(of: name)))"
        return Statement(
            action: .run(writes: true),
            sql: ["DELETE FROM \(quoted(name))"] + (statement.skip_data != 0 ? [] : [rows]),
            tag: "REFRESH MATERIALIZED VIEW", columns: [])
    }
}
