/// Reads the few tokens that follow a keyword, for `SettingNames`.
struct SQLCursor {
    /// Of the blanks and comments between two tokens.
    private static let maxGapBytes = 512

    /// A gap was too long, so what follows it is unknown.
    private(set) var isLost = false
    private var rest: ArraySlice<UInt8>

    init(_ text: ArraySlice<UInt8>) { self.rest = text }

    var isAtEnd: Bool { self.rest.isEmpty }
    func isAt(_ text: String) -> Bool { self.rest.starts(with: text.utf8) }
    func isAt(oneOf bytes: String) -> Bool { self.rest.first.map(bytes.utf8.contains) ?? false }

    mutating func skipGaps() {
        let limit = self.rest.startIndex + Self.maxGapBytes
        var depth = 0
        var isInLineComment = false
        while let byte = self.rest.first {
            guard self.rest.startIndex < limit else {
                self.isLost = true
                return self.rest = []
            }
            var length = 1
            if isInLineComment {
                isInLineComment = byte != UInt8(ascii: "\n") && byte != UInt8(ascii: "\r")
            } else if self.isAt("/*") || depth > 0 && self.isAt("*/") {
                depth += byte == UInt8(ascii: "/") ? 1 : -1
                length = 2
            } else if depth == 0, self.isAt("--") {
                isInLineComment = true
            } else if depth == 0, !byte.isGap {
                return
            }
            self.rest.removeFirst(length)
        }
    }

    /// With its dots, and without its quotes. Empty if something else is next.
    mutating func takeName() -> [UInt8] {
        var name: [UInt8] = []
        while true {
            self.skipGaps()
            let part = self.rest.prefix { $0.isInName || $0 == UInt8(ascii: ".") || $0 == UInt8(ascii: "\"") }
            self.rest.removeFirst(part.count)
            name += part.filter { $0 != UInt8(ascii: "\"") }
            var next = self
            next.skipGaps()
            guard !part.isEmpty, name.last == UInt8(ascii: ".") || next.isAt(".") else { return name }
        }
    }

    /// Whether a value follows, as it does in `SET`.
    mutating func takeAssignment() -> Bool {
        self.skipGaps()
        let word = self.rest.prefix(while: \.isInName)
        return self.isAt("=") || word.spells("to") || word.spells("from")
    }

    /// After a function's name, which may be quoted.
    mutating func takeOpeningParenthesis() -> Bool {
        if self.isAt("\"") { self.rest.removeFirst() }
        self.skipGaps()
        return self.rest.popFirst() == UInt8(ascii: "(")
    }

    /// The next argument, if it is nothing but a name in quotes. Those are doubled within a string.
    var literalArgument: [UInt8]? {
        var cursor = self
        cursor.skipGaps()
        let quotes = cursor.rest.prefix { $0 == UInt8(ascii: "'") }
        let name = cursor.rest.dropFirst(quotes.count).prefix { $0.isInName || $0 == UInt8(ascii: ".") }
        cursor.rest.removeFirst(quotes.count + name.count)
        guard !quotes.isEmpty, cursor.rest.starts(with: quotes) else { return nil }
        cursor.rest.removeFirst(quotes.count)
        if cursor.isAt("::") { cursor.rest = cursor.rest.dropFirst(2).drop(while: \.isInName) }
        cursor.skipGaps()
        return cursor.isAt(oneOf: ",)") ? Array(name) : nil
    }

    /// Of the call whose arguments begin here. Nil if their end is not in sight.
    var lastArgument: ArraySlice<UInt8>? {
        var depth = 0
        var isInString = false
        var start = self.rest.startIndex
        for at in self.rest.indices {
            let byte = Unicode.Scalar(self.rest[at])
            if byte == "'" { isInString.toggle() }
            guard !isInString else { continue }
            if byte == ",", depth == 0 { start = at + 1 }
            if byte == "(" { depth += 1 }
            if byte == ")" { depth -= 1 }
            guard depth < 0 else { continue }
            let words = self.rest[start..<at].split(whereSeparator: \.isGap)
            return words.count == 1 ? words[0] : nil
        }
        return nil
    }
}

extension UInt8 {
    var lowered: UInt8 { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(self) ? self | 0x20 : self }
    var isGap: Bool { self == UInt8(ascii: " ") || (UInt8(ascii: "\t")...UInt8(ascii: "\r")).contains(self) }

    var isInName: Bool {
        let isLetter = (self | 0x20) &- UInt8(ascii: "a") < 26
        let isDigit = self &- UInt8(ascii: "0") < 10
        return isLetter || isDigit || self == UInt8(ascii: "_") || self >= 0x80
    }
}

extension ArraySlice<UInt8> {
    /// - Parameter word: in lower case.
    func spells(_ word: String) -> Bool { self.elementsEqual(word.utf8) { $0.lowered == $1 } }
}
