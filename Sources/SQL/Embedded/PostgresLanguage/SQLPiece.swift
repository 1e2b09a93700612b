import SQLText

/// A stretch of SQLite's SQL. Code that looks for a keyword or a marker in a definition must not find it in a user's literal or
/// name.
struct SQLPiece {
    enum Kind { case code, literal, name, comment }

    var kind: Kind
    /// With its quotes or comment delimiters.
    var text: String

    /// The pieces, joined, are `sql` again.
    static func all(in sql: String) -> [SQLPiece] {
        let bytes = Array(sql.utf8)
        var (pieces, start, place) = ([SQLPiece](), 0, 0)
        func add(_ kind: Kind, upTo end: Int) {
            if start < end {
                pieces.append(.init(kind: kind, text: String(decoding: bytes[start..<end], as: UTF8.self)))
            }
            start = end
        }
        while place < bytes.count {
            guard let (kind, end) = self.enclosed(in: bytes, at: place) else {
                place += 1
                continue
            }
            add(.code, upTo: place)
            add(kind, upTo: end)
            place = end
        }
        add(.code, upTo: place)
        return pieces
    }

    /// Whether some words occur outside literals, names and comments.
    static func code(of sql: String, contains words: String) -> Bool {
        sql.containsExactly(words) && self.all(in: sql).contains { $0.kind == .code && $0.text.containsExactly(words) }
    }

    /// The comments of a definition that stand before its column list or query: there the translator leaves its markers.
    static func markers(of definition: String) -> [String] {
        guard definition.containsExactly("/*") else { return [] }
        let head = TableDefinition.tokens(definition).prefix { $0 != "AS" }
        return head.filter { $0.startsExactly(with: "/*") }
    }

    /// The literal, name or comment that begins at `start`, and where it ends; nil if none begins there.
    static func enclosed(in bytes: [UInt8], at start: Int) -> (kind: Kind, end: Int)? {
        let first = bytes[start]
        func has(_ byte: UInt8, at place: Int) -> Bool { place < bytes.count && bytes[place] == byte }
        switch first {
        case UInt8(ascii: "'"), UInt8(ascii: "\""), UInt8(ascii: "`"):
            var place = start + 1
            while place < bytes.count, bytes[place] != first || has(first, at: place + 1) {
                place += bytes[place] == first ? 2 : 1
            }
            return (first == UInt8(ascii: "'") ? .literal : .name, min(bytes.count, place + 1))
        case UInt8(ascii: "/") where has(UInt8(ascii: "*"), at: start + 1):
            let star = (start + 2..<bytes.count).first {
                bytes[$0] == UInt8(ascii: "*") && has(UInt8(ascii: "/"), at: $0 + 1)
            }
            return (.comment, star.map { $0 + 2 } ?? bytes.count)
        case UInt8(ascii: "-") where has(first, at: start + 1):
            return (.comment, bytes[start...].firstIndex(of: 10).map { $0 + 1 } ?? bytes.count)
        default: return nil
        }
    }
}

/// Quoted names inside a generated comment. A name must not end the comment, so a single quote character goes between `*` and
/// `/`. That is unambiguous, because a quote that belongs to a name is doubled.
enum CommentText {
    static func escaped(_ sql: String) -> String { sql.replacingExactly("*/", with: "*\"/") }
    static func unescaped(_ text: String) -> String { text.replacingExactly("*\"/", with: "*/") }
}
