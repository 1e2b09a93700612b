import ByteText

/// What SQL does to the disk, as far as its keywords tell. Of several statements, the greatest counts.
package enum StatementEffect: Comparable, Sendable {
    /// `DROP`, `TRUNCATE`, and the control of transactions.
    case frees
    /// `DELETE` and `VACUUM`, which need some room first.
    case reclaims
    /// Mostly reads, but a function may do anything.
    case unknown
    case grows

    private static let byKeyword: [String: StatementEffect] = [
        "drop": .frees, "truncate": .frees, "begin": .frees, "commit": .frees, "end": .frees, "rollback": .frees,
        "set": .frees, "delete": .reclaims, "vacuum": .reclaims, "insert": .grows, "update": .grows, "merge": .grows,
        "create": .grows, "refresh": .grows, "cluster": .grows, "reindex": .grows, "call": .grows, "do": .grows,
    ]

    /// - Parameter isSingle: the text has one statement, so its first word usually decides.
    package init(sql: ArraySlice<UInt8>, isSingle: Bool = false) {
        var lexer = KeywordLexer(rest: sql)
        self = .frees
        while self != .grows, let token = lexer.next() {
            guard case .word(let first, _) = token else { continue }
            // These three can wrap a statement that writes, so their further words have to be read.
            let isObvious = isSingle && !["with", "copy", "explain"].contains(first)
            let writes = !isObvious && Self.writes(after: first, &lexer)
            self = max(self, writes ? .grows : Self.byKeyword[first] ?? .unknown)
            if isSingle { return }
        }
    }

    /// The statements before the first that adds data, if one does.
    static func statementsBeforeGrowth(in sql: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        var lexer = KeywordLexer(rest: sql)
        while case let before = sql.dropLast(lexer.rest.count), let token = lexer.next() {
            guard case .word(let first, _) = token else { continue }
            if Self.byKeyword[first] == .grows || Self.writes(after: first, &lexer) { return before }
        }
        return nil
    }

    /// Whether a later word shows that the statement adds data. If none does, the lexer is left at the statement's end.
    private static func writes(after first: String, _ lexer: inout KeywordLexer) -> Bool {
        var previous = first
        while case .word(let word, let depth)? = lexer.next() {
            // `FOR UPDATE` and `FOR NO KEY UPDATE` only lock rows.
            let isLock = ["for", "key"].contains(previous)
            switch (first, word) {
            case ("with", "into"), ("explain", "into"), ("explain", "create"): return true
            case ("with", "update") where !isLock, ("explain", "update") where !isLock: return true
            // Within parentheses, `FROM` belongs to a query whose rows are copied out, as in `COPY (SELECT … FROM t)
            // TO`.
            case ("copy", "from") where depth == 0, ("select", "into") where depth == 0: return true
            default: previous = word
            }
        }
        return false
    }
}

/// Finds the words of SQL outside its strings, quoted names and comments.
struct KeywordLexer {
    enum Token {
        /// A word in lower case, and the number of parentheses around it.
        case word(String, depth: Int)
        case semicolon
    }

    /// Words are cut to this length, which no keyword of interest exceeds.
    private static let maxWordBytes = 12

    var rest: ArraySlice<UInt8>
    var depth = 0

    mutating func next() -> Token? {
        while let byte = self.rest.first {
            if Self.beginsWord(byte) {
                if let word = self.readWord() { return .word(word, depth: self.depth) }
                continue
            }
            self.rest.removeFirst()
            switch Unicode.Scalar(byte) {
            case ";": return .semicolon
            case "(": self.depth += 1
            case ")": self.depth -= 1
            case "'", "\"": self.skip(through: [byte])
            case "-" where self.rest.first == byte: self.skip(through: [UInt8(ascii: "\n")])
            case "/" where self.rest.first == UInt8(ascii: "*"): self.skipComment()
            case "$": self.skipDollarQuote()
            default: break
            }
        }
        return nil
    }

    /// The next word whole and in lower case, or what stands in quotes. Empty if something else is next.
    mutating func takeName(quote: UInt8 = UInt8(ascii: "\"")) -> String {
        let text = self.rest.drop(while: \.isBlank)
        let isQuoted = text.first == quote
        let bytes = isQuoted ? text.dropFirst().prefix { $0 != quote } : text.prefix(while: Self.continuesWord)
        self.rest = text.dropFirst(bytes.count + (isQuoted ? 2 : 0))
        let name = String(decoding: bytes, as: UTF8.self)
        return isQuoted ? name : name.lowercased()
    }

    private static func beginsWord(_ byte: UInt8) -> Bool { byte.isLetter || byte == UInt8(ascii: "_") || byte >= 0x80 }

    private static func continuesWord(_ byte: UInt8) -> Bool {
        Self.beginsWord(byte) || byte.isDigit || byte == UInt8(ascii: "$")
    }

    /// Reads a word. Returns nil if it was the `E` of a string with escapes, which is then skipped.
    private mutating func readWord() -> String? {
        let bytes = self.rest.prefix(while: Self.continuesWord)
        self.rest.removeFirst(bytes.count)
        let word = String(decoding: bytes.prefix(Self.maxWordBytes).map { $0.isLetter ? $0 | 0x20 : $0 }, as: UTF8.self)
        guard word == "e", self.rest.first == UInt8(ascii: "'") else { return word }
        self.rest.removeFirst()
        while let byte = self.rest.popFirst() {
            let isDoubled = byte == UInt8(ascii: "'") && self.rest.first == byte
            if byte == UInt8(ascii: "\\") || isDoubled {
                _ = self.rest.popFirst()
            } else if byte == UInt8(ascii: "'") {
                break
            }
        }
        return nil
    }

    /// Skips a block comment whose first byte has been read. Such comments nest.
    private mutating func skipComment() {
        var open = 1
        self.rest.removeFirst()
        while open > 0, !self.rest.isEmpty {
            let change = self.rest.starts(with: "/*".utf8) ? 1 : self.rest.starts(with: "*/".utf8) ? -1 : 0
            open += change
            self.rest.removeFirst(change == 0 ? 1 : 2)
        }
    }

    private mutating func skipDollarQuote() {
        let dollar = UInt8(ascii: "$")
        let tag = self.rest.prefix { Self.beginsWord($0) || $0.isDigit }
        // A dollar sign that is followed by a digit is a parameter, such as `$1`, and begins no string.
        guard tag.first?.isDigit != true, self.rest.dropFirst(tag.count).first == dollar else { return }
        self.rest.removeFirst(tag.count + 1)
        self.skip(through: [dollar] + tag + [dollar])
    }

    private mutating func skip(through end: [UInt8]) {
        while !self.rest.isEmpty, !self.rest.starts(with: end) { self.rest.removeFirst() }
        self.rest = self.rest.dropFirst(end.count)
    }
}

extension ArraySlice<UInt8> {
    /// True if a word begins with these small letters, in any case. It spares nearly all queries the lexer.
    package func mentions(_ letters: [UInt8]) -> Bool {
        var matched = 0
        for byte in self {
            matched = byte | 0x20 == letters[matched] ? matched + 1 : 0
            if matched == letters.count { return true }
        }
        return false
    }
}
