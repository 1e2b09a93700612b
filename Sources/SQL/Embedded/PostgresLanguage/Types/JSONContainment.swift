import SQLText

/// SQLite's names for `@>` on JSON. Indexes store its results, so the corrected function has a name of its own.
package enum JSONContainment {
    package static let current = "pg_json_contains"
    /// Finds a bare value in a nested array. Definitions from before version 10 call it until they are renewed.
    package static let legacy = "pg_contains"

    /// Nil if the text does not call `legacy`.
    static func corrected(_ sql: String) -> String? {
        SQLPiece.code(of: sql, contains: self.legacy + "(")
            ? self.calling(self.current, for: self.legacy, in: sql) : nil
    }

    static func uncorrected(_ sql: String) -> String { self.calling(self.legacy, for: self.current, in: sql) }

    private static func calling(_ new: String, for old: String, in sql: String) -> String {
        SQLPiece.all(in: sql).map { $0.kind == .code ? $0.text.replacingExactly(old + "(", with: new + "(") : $0.text }
            .joined()
    }
}
