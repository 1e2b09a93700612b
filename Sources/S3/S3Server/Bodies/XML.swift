import ByteText

/// A document as it is written, element by element.
struct XMLText {
    private(set) var bytes: [UInt8] = Array("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".utf8)

    private static let namespace = " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""

    /// - isRoot: of an answer, which S3 gives its namespace.
    /// - attributes: markup, with a blank before each.
    mutating func element(
        _ name: String, isRoot: Bool = false, attributes: String = "", _ content: (inout XMLText) -> Void
    ) {
        self.append(markup: "<")
        self.append(markup: name)
        if isRoot { self.append(markup: Self.namespace) }
        if !attributes.isEmpty { self.append(markup: attributes) }
        self.append(markup: ">")
        content(&self)
        self.append(markup: "</")
        self.append(markup: name)
        self.append(markup: ">")
    }

    mutating func element(_ name: String, _ text: String) {
        var text = text
        if !text.withUTF8({ $0.allSatisfy { $0 < 0x80 } }) {
            text = String(
                String.UnicodeScalarView(
                    text.unicodeScalars.map { $0 == "\u{FFFE}" || $0 == "\u{FFFF}" ? "\u{FFFD}" : $0 }))
        }
        self.element(name) { document in text.withUTF8 { for byte in $0 { document.append(byte) } } }
    }

    mutating func element(_ name: String, _ text: [UInt8]) {
        // Bytes that are no UTF-8 have no place in XML: who wants them asks for `encoding-type=url`.
        self.element(name, String(decoding: text, as: UTF8.self))
    }

    /// At one go: a listing has some 50,000 of them.
    private mutating func append(markup: String) {
        var markup = markup
        markup.withUTF8 { self.bytes += $0 }
    }

    private mutating func append(_ byte: UInt8) {
        switch byte {
        case UInt8(ascii: "&"): self.append(markup: "&amp;")
        case UInt8(ascii: "<"): self.append(markup: "&lt;")
        case UInt8(ascii: ">"): self.append(markup: "&gt;")
        case UInt8(ascii: "\""): self.append(markup: "&quot;")
        case 9, 10, 13: self.append(markup: "&#\(byte);")
        // XML has no way to say these, and clients' parsers refuse what tries: boto3 took a deletion for failed.
        case ..<0x20: self.append(markup: "\u{FFFD}")
        default: self.bytes.append(byte)
        }
    }
}

/// An element that a client sent, without its attributes.
struct XMLElement {
    var name: String
    var text: [UInt8] = []
    var children: [XMLElement] = []

    func first(_ name: String) -> XMLElement? { self.children.first { $0.name == name } }
    func all(_ name: String) -> [XMLElement] { self.children.filter { $0.name == name } }
    /// Without the blanks around it.
    var value: String { String(decoding: self.text, as: UTF8.self).trimmed }

    struct Malformed: Error {}

    /// Elements, text, comments, the five entities and numbered ones; no document type. O(bytes).
    init(parsing bytes: [UInt8]) throws(Malformed) {
        var parser = Parser(bytes: bytes)
        try parser.skipMisc()
        self = try parser.element(depth: 0)
        try parser.skipMisc()
        guard parser.at == bytes.count else { throw Malformed() }
    }

    private init(name: String) { self.name = name }

    private struct Parser {
        let bytes: [UInt8]
        var at = 0

        static let maxDepth = 16

        func starts(with text: StaticString) -> Bool {
            text.withUTF8Buffer { self.bytes[self.at...].starts(with: $0) }
        }

        mutating func skip(through text: StaticString) throws(Malformed) {
            while self.at < self.bytes.count {
                if self.starts(with: text) {
                    self.at += text.utf8CodeUnitCount
                    return
                }
                self.at += 1
            }
            throw Malformed()
        }

        /// Blanks, comments, processing instructions, a byte order mark.
        mutating func skipMisc() throws(Malformed) {
            if self.bytes[self.at...].starts(with: [0xef, 0xbb, 0xbf]) { self.at += 3 }
            while self.at < self.bytes.count {
                if self.bytes[self.at].isBlank {
                    self.at += 1
                } else if self.starts(with: "<?") {
                    try self.skip(through: "?>")
                } else if self.starts(with: "<!--") {
                    try self.skip(through: "-->")
                } else {
                    return
                }
            }
        }

        mutating func element(depth: Int) throws(Malformed) -> XMLElement {
            guard depth < Self.maxDepth, self.starts(with: "<") else { throw Malformed() }
            self.at += 1
            let start = self.at
            while self.at < self.bytes.count, !self.bytes[self.at].isBlank,
                self.bytes[self.at] != UInt8(ascii: ">"),
                self.bytes[self.at] != UInt8(ascii: "/")
            {
                self.at += 1
            }
            let name = String(decoding: self.bytes[start..<self.at], as: UTF8.self)
            guard !name.isEmpty, name.utf8.allSatisfy({ $0 < 0x80 }), name.utf8.first != UInt8(ascii: "!") else {
                throw Malformed()
            }
            var element = XMLElement(name: name.cut(atLast: ":")?.after ?? name)
            // Attributes: up to the end of the tag, but not one inside quotation marks.
            var quote: UInt8?
            while self.at < self.bytes.count, quote != nil || self.bytes[self.at] != UInt8(ascii: ">") {
                let byte = self.bytes[self.at]
                if quote == byte {
                    quote = nil
                } else if quote == nil, byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") {
                    quote = byte
                }
                self.at += 1
            }
            guard self.at < self.bytes.count else { throw Malformed() }
            self.at += 1
            if self.bytes[self.at - 2] == UInt8(ascii: "/") { return element }
            while self.at < self.bytes.count {
                if self.starts(with: "</") {
                    self.at += 2
                    guard self.bytes[self.at...].starts(with: name.utf8) else { throw Malformed() }
                    self.at += name.utf8.count
                    while self.at < self.bytes.count, self.bytes[self.at].isBlank { self.at += 1 }
                    guard self.starts(with: ">") else { throw Malformed() }
                    self.at += 1
                    return element
                } else if self.starts(with: "<!--") {
                    try self.skip(through: "-->")
                } else if self.starts(with: "<") {
                    element.children.append(try self.element(depth: depth + 1))
                } else if self.starts(with: "&") {
                    try self.entity(into: &element.text)
                } else {
                    element.text.append(self.bytes[self.at])
                    self.at += 1
                }
            }
            throw Malformed()
        }

        mutating func entity(into text: inout [UInt8]) throws(Malformed) {
            guard let end = self.bytes[self.at...].prefix(12).firstIndex(of: UInt8(ascii: ";")) else {
                throw Malformed()
            }
            let name = String(decoding: self.bytes[(self.at + 1)..<end], as: UTF8.self)
            self.at = end + 1
            switch name {
            case "amp": text.append(UInt8(ascii: "&"))
            case "lt": text.append(UInt8(ascii: "<"))
            case "gt": text.append(UInt8(ascii: ">"))
            case "quot": text.append(UInt8(ascii: "\""))
            case "apos": text.append(UInt8(ascii: "'"))
            default:
                let number =
                    name.hasPrefix("#x")
                    ? UInt32(name.dropFirst(2), radix: 16)
                    : name.hasPrefix("#") ? UInt32(name.dropFirst()) : nil
                guard let scalar = number.flatMap({ UnicodeScalar($0) }) else { throw Malformed() }
                text += Array(String(scalar).utf8)
            }
        }
    }
}
