import SQLText

/// A name as PostgreSQL writes it: in quotes where it needs them.
package func identifier(_ name: String) -> String {
    func isLetter(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "_") || (97...122).contains(byte) }
    let isPlain =
        name.utf8.first.map(isLetter) ?? false && name.utf8.allSatisfy { isLetter($0) || (48...57).contains($0) }
    return isPlain && !reservedWords.contains(name) ? name : quoted(name)
}

/// SQL with quotes only around the names that need them for PostgreSQL; literals stay as they are.
func unquoted(_ sql: String) -> String {
    SQLPiece.all(in: sql).map { content(ofQuoted: $0.text).map(identifier) ?? $0.text }.joined()
}

func quotedNames(in sql: String) -> [String] { SQLPiece.all(in: sql).compactMap { content(ofQuoted: $0.text) } }

/// The first two words of a statement in SQLite's SQL, in upper case. Comments do not count.
package func leadingWords(of sql: String) -> [String] {
    let code = SQLPiece.all(in: sql).map { $0.kind == .code ? $0.text : " " }.joined()
    return code.split { $0.isWhitespace }.prefix(2).map { $0.uppercased() }
}

let reservedWords: Set<String> = [
    "all", "analyse", "analyze", "and", "any", "array", "as", "asc", "asymmetric", "both", "case", "cast", "check",
    "collate", "column", "constraint", "create", "current_date", "current_role", "current_time", "current_timestamp",
    "current_user", "default", "deferrable", "desc", "distinct", "do", "else", "end", "except", "false", "fetch", "for",
    "foreign", "from", "grant", "group", "having", "in", "initially", "intersect", "into", "lateral", "leading",
    "limit", "localtime", "localtimestamp", "not", "null", "offset", "on", "only", "or", "order", "placing", "primary",
    "references", "returning", "select", "session_user", "some", "symmetric", "table", "then", "to", "trailing", "true",
    "union", "unique", "user", "using", "variadic", "when", "where", "window", "with",
]
