import SQLText

/// The name of a primary key that was made with its table. SQLite has none, so a marker keeps any but the usual one.
package enum KeyName {
    static let mark = "/* KEY "

    /// - Parameter name: with its schema.
    static func marker(_ name: String) -> String { "\(self.mark)\(CommentText.escaped(quoted(name))) */" }

    package static func of(_ table: String, definedAs definition: String) -> String {
        self.of(table, markers: SQLPiece.markers(of: definition))
    }

    static func of(_ table: String, markers: [String]) -> String {
        let marker = markers.first { $0.startsExactly(with: self.mark) }
        let text = marker.map { String(decoding: $0.utf8.dropFirst(self.mark.utf8.count).dropLast(3), as: UTF8.self) }
        return text.flatMap { content(ofQuoted: CommentText.unescaped($0)) } ?? "\(table)_pkey"
    }
}

/// What `ALTER TABLE … DISABLE TRIGGER` has turned off, by its marker. In PostgreSQL, foreign keys are triggers too.
package enum DisabledTriggers: String, CaseIterable, Sendable {
    case user = "/* NO TRIGGERS */"
    case foreignKeys = "/* NO FOREIGN KEYS */"
}
