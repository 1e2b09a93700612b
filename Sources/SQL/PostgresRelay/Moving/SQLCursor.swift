/// Reads tokens of SQL, for `SettingNames` and `DynamicSQL`.
struct SQLCursor {
    enum Token: Equatable {
        /// In lower case.
        case word(String)
        /// Its value. An escape by number is `UInt8.unknownText`.
        case string(ArraySlice<UInt8>)
        case quotedName
        case symbol(Unicode.Scalar)
    }

    /// Of the name between the dollar signs that open a string.
    private static let maxTagBytes = 64

    /// A gap was too long, or a string has no end, so what follows is unknown.
    private(set) var isLost = false
    private var rest: ArraySlice<UInt8>
    private let maxGapBytes: Int

    /// - Parameter maxGapBytes: of the blanks and comments between two tokens.
    init(_ text: ArraySlice<UInt8>, maxGapBytes: Int = 512) {
        self.rest = text
        self.maxGapBytes = maxGapBytes
    }

    var isAtEnd: Bool { self.rest.isEmpty }
    var hasUnknownText: Bool { self.rest.contains(.unknownText) }
    func isAt(_ text: String) -> Bool { self.rest.starts(with: text.utf8) }
    func isAt(oneOf bytes: String) -> Bool { self.rest.first.map(bytes.utf8.contains) ?? false }

    mutating func skipGaps() {
        let limit = self.rest.startIndex + self.maxGapBytes
        var depth = 0
        var isInLineComment = false
        while let byte = self.rest.first {
            guard self.rest.startIndex < limit else { return self.loseTrack() }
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

    private mutating func loseTrack() {
        self.isLost = true
        self.rest = []
    }

    // MARK: Tokens

    /// Nil at the end, and once it is lost.
    mutating func takeToken() -> Token? {
        self.skipGaps()
        guard let first = self.rest.first else { return nil }
        if self.isAt("\"") { return self.takeQuoted(hasEscapes: false).map { _ in .quotedName } }
        if self.isAt("'") { return self.takeQuoted(hasEscapes: false).map(Token.string) }
        if self.isAt("e'") || self.isAt("E'") {
            self.rest.removeFirst()
            return self.takeQuoted(hasEscapes: true).map(Token.string)
        }
        if let delimiter = self.dollarQuote { return self.takeString(between: delimiter).map(Token.string) }
        guard first.isInName else { return .symbol(Unicode.Scalar(self.rest.removeFirst())) }
        let word = self.rest.prefix { $0.isInName || $0 == UInt8(ascii: "$") }
        self.rest.removeFirst(word.count)
        return .word(String(decoding: word.map(\.lowered), as: UTF8.self))
    }

    var nextToken: Token? {
        var cursor = self
        return cursor.takeToken()
    }

    /// Takes these tokens only if all of them are next.
    @discardableResult
    mutating func take(_ tokens: Token...) -> Bool {
        var cursor = self
        guard tokens.allSatisfy({ cursor.takeToken() == $0 }) else { return false }
        self = cursor
        return true
    }

    private mutating func takeQuoted(hasEscapes: Bool) -> ArraySlice<UInt8>? {
        let quote = self.rest.removeFirst()
        var value: ArraySlice<UInt8> = []
        while let byte = self.rest.popFirst() {
            if hasEscapes, byte == UInt8(ascii: "\\"), let letter = self.rest.popFirst() {
                value.append(Self.meaning(ofEscape: letter))
            } else if byte != quote {
                value.append(byte)
            } else if self.rest.first == quote {
                value.append(self.rest.removeFirst())
            } else {
                return value
            }
        }
        self.loseTrack()
        return nil
    }

    private static func meaning(ofEscape letter: UInt8) -> UInt8 {
        switch Unicode.Scalar(letter) {
        case "n": UInt8(ascii: "\n")
        case "r": UInt8(ascii: "\r")
        case "t", "f": UInt8(ascii: " ")
        case "0"..."7", "x", "u", "U": .unknownText
        default: letter
        }
    }

    /// Such as `$$` or `$body$`, if one is next.
    private var dollarQuote: ArraySlice<UInt8>? {
        guard self.isAt("$") else { return nil }
        let tag = self.rest.dropFirst().prefix(Self.maxTagBytes).prefix(while: \.isInName)
        let isClosed = self.rest.dropFirst(1 + tag.count).first == UInt8(ascii: "$")
        return isClosed ? self.rest.prefix(tag.count + 2) : nil
    }

    private mutating func takeString(between delimiter: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        let text = self.rest.dropFirst(delimiter.count)
        guard let end = text.indices.first(where: { text[$0...].starts(with: delimiter) }) else {
            self.loseTrack()
            return nil
        }
        self.rest = text[end...].dropFirst(delimiter.count)
        return text[..<end]
    }

    // MARK: Settings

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
    /// Stands for text that is only known when the code runs. It counts as a letter, and is no part of any text in UTF-8.
    static let unknownText: UInt8 = 0xff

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
