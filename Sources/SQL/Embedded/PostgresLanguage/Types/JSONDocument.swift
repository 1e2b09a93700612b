import SQLText

/// A JSON value, taken apart. Numbers keep their digits.
package indirect enum JSONDocument: Sendable {
    case null
    case bool(Bool)
    case number(String)
    case text(String)
    case array([JSONDocument])
    case object([Member])

    package struct Member: Sendable {
        package var key: String
        package var value: JSONDocument

        package init(_ key: String, _ value: JSONDocument) {
            self.key = key
            self.value = value
        }
    }

    package var isContainer: Bool {
        switch self {
        case .array, .object: true
        default: false
        }
    }

    /// - Parameter isBinary: as `jsonb` has it: members sorted, of each name the last.
    package init(_ text: String, isBinary: Bool = true) throws(LanguageError) {
        var text = text
        var parser = Parser(isBinary: isBinary)
        let result = text.withUTF8 { bytes -> Result<JSONDocument, LanguageError> in
            do throws(LanguageError) {
                return .success(try parser.document(bytes))
            } catch {
                return .failure(error)
            }
        }
        self = try result.get()
    }

    // MARK: Text

    /// As PostgreSQL writes `jsonb`.
    package var description: String {
        var out = ""
        self.write(to: &out)
        return out
    }

    private func write(to out: inout String) {
        switch self {
        case .null: out += "null"
        case .bool(let value): out += value ? "true" : "false"
        case .number(let digits): out += digits
        case .text(let text): out += Self.quoted(text)
        case .array(let items):
            out += "["
            for (index, item) in items.enumerated() {
                if index > 0 { out += ", " }
                item.write(to: &out)
            }
            out += "]"
        case .object(let members):
            out += "{"
            for (index, member) in members.enumerated() {
                if index > 0 { out += ", " }
                out += Self.quoted(member.key) + ": "
                member.value.write(to: &out)
            }
            out += "}"
        }
    }

    /// As `jsonb_pretty` has it.
    package func pretty(indent: Int = 0) -> String {
        let (inner, outer) = (String(repeating: " ", count: indent + 4), String(repeating: " ", count: indent))
        func lines(_ parts: [String], _ open: String, _ close: String) -> String {
            "\(open)\n\(parts.map { inner + $0 }.joined(separator: ",\n"))\(parts.isEmpty ? "" : "\n")\(outer)\(close)"
        }
        return switch self {
        case .array(let items): lines(items.map { $0.pretty(indent: indent + 4) }, "[", "]")
        case .object(let members):
            lines(members.map { "\(Self.quoted($0.key)): \($0.value.pretty(indent: indent + 4))" }, "{", "}")
        default: self.description
        }
    }

    /// A text between quotes.
    package static func quoted(_ text: String) -> String {
        var out: [UInt8] = [34]
        for byte in text.utf8 {
            switch byte {
            case 34, 92: out += [92, byte]
            case 8: out += Array("\\b".utf8)
            case 9: out += Array("\\t".utf8)
            case 10: out += Array("\\n".utf8)
            case 12: out += Array("\\f".utf8)
            case 13: out += Array("\\r".utf8)
            case 0..<32: out += Array("\\u00".utf8) + Array(Constant.hexadecimal([byte]).utf8)
            default: out.append(byte)
            }
        }
        out.append(34)
        return String(decoding: out, as: UTF8.self)
    }

    // MARK: Comparison

    /// PostgreSQL's `@>`. An array contains a bare value only at the top.
    /// - Parameter searchesNestedArrays: at any depth, as `JSONContainment.legacy` does.
    package func contains(_ other: JSONDocument, searchesNestedArrays: Bool = false) -> Bool {
        func has(_ part: JSONDocument, in whole: JSONDocument) -> Bool {
            (searchesNestedArrays || whole.isContainer == part.isContainer)
                && whole.contains(part, searchesNestedArrays: searchesNestedArrays)
        }
        return switch (self, other) {
        case (.object(let one), .object(let other)):
            other.allSatisfy { member in
                one.first { $0.key.isExactly(member.key) }.map { has(member.value, in: $0.value) } ?? false
            }
        case (.array(let one), .array(let other)):
            other.allSatisfy { item in one.contains { $0.isContainer == item.isContainer && has(item, in: $0) } }
        case (.array(let one), _) where !other.isContainer: one.contains { !$0.isContainer && $0.contains(other) }
        case (.null, .null): true
        case (.bool(let one), .bool(let other)): one == other
        case (.text(let one), .text(let other)): one.isExactly(other)
        case (.number, .number): self.sortingKey == other.sortingKey
        default: false
        }
    }

    /// Bytes that sort as PostgreSQL sorts `jsonb`, and are equal where the values are: 1.0 is 1.
    package var sortingKey: [UInt8] {
        var out: [UInt8] = []
        self.addKey(to: &out)
        return out
    }

    private func addKey(to out: inout [UInt8]) {
        func count(_ value: Int) -> [UInt8] { (0..<4).map { UInt8(truncatingIfNeeded: value >> (24 - 8 * $0)) } }
        switch self {
        case .null: out.append(1)
        case .text(let text): out += [2] + Array(text.utf8) + [0]
        case .number(let digits): out += [3] + DecimalKey.bytes(of: digits)
        case .bool(let value): out.append(value ? 5 : 4)
        case .array(let items):
            out += [6] + count(items.count)
            for item in items { item.addKey(to: &out) }
        case .object(let members):
            out += [7] + count(members.count)
            for member in members {
                out += Array(member.key.utf8) + [0]
                member.value.addKey(to: &out)
            }
        }
    }

    /// Sorted as `jsonb` has them, of each name the last.
    package static func object(sorting members: [Member]) -> JSONDocument {
        func precedes(_ one: String, _ other: String) -> Bool {
            let (length, otherLength) = (one.utf8.count, other.utf8.count)
            return length == otherLength ? one.utf8.lexicographicallyPrecedes(other.utf8) : length < otherLength
        }
        let sorted = members.enumerated().sorted { one, other in
            one.element.key.isExactly(other.element.key)
                ? one.offset < other.offset : precedes(one.element.key, other.element.key)
        }
        var result: [Member] = []
        for (_, member) in sorted {
            if result.last?.key.isExactly(member.key) ?? false { result.removeLast() }
            result.append(member)
        }
        return .object(result)
    }
}

extension JSONDocument {
    /// Reads a text as RFC 8259 has it.
    private struct Parser {
        private static let maxDepth = 1000

        let isBinary: Bool
        private var bytes = UnsafeBufferPointer<UInt8>(start: nil, count: 0)
        private var place = 0
        private var digitCount = 0

        init(isBinary: Bool) { self.isBinary = isBinary }

        private var wrong: LanguageError {
            let token = self.bytes.dropFirst(self.place).prefix(20)
            return LanguageError(
                "22P02", "invalid input syntax for type json",
                detail: token.isEmpty
                    ? "The input string ended unexpectedly."
                    : "It is invalid from \"\(String(decoding: token, as: UTF8.self))\" on.")
        }

        mutating func document(_ bytes: UnsafeBufferPointer<UInt8>) throws(LanguageError) -> JSONDocument {
            self.bytes = bytes
            self.place = 0
            let result = try self.value(depth: 0)
            self.skipBlanks()
            guard self.place == bytes.count else { throw self.wrong }
            return result
        }

        private static func isWord(_ byte: UInt8) -> Bool {
            (97...122).contains(byte | 32) || (48...57).contains(byte) || byte == UInt8(ascii: ".")
        }

        private var next: UInt8 { self.place < self.bytes.count ? self.bytes[self.place] : 0 }

        private mutating func skipBlanks() {
            while [32, 10, 13, 9].contains(self.next) { self.place += 1 }
        }

        private mutating func take(_ byte: UInt8) -> Bool {
            self.skipBlanks()
            guard self.next == byte else { return false }
            self.place += 1
            return true
        }

        private mutating func value(depth: Int) throws(LanguageError) -> JSONDocument {
            guard depth < Self.maxDepth else { throw LanguageError("54001", "a JSON value is nested too deeply") }
            self.skipBlanks()
            switch self.next {
            case UInt8(ascii: "["):
                self.place += 1
                var items: [JSONDocument] = []
                if self.take(UInt8(ascii: "]")) { return .array([]) }
                repeat { items.append(try self.value(depth: depth + 1)) } while self.take(UInt8(ascii: ","))
                guard self.take(UInt8(ascii: "]")) else { throw self.wrong }
                return .array(items)
            case UInt8(ascii: "{"):
                self.place += 1
                var members: [Member] = []
                if self.take(UInt8(ascii: "}")) { return .object([]) }
                repeat {
                    self.skipBlanks()
                    guard self.next == 34 else { throw self.wrong }
                    let key = try self.text()
                    guard self.take(UInt8(ascii: ":")) else { throw self.wrong }
                    members.append(Member(key, try self.value(depth: depth + 1)))
                } while self.take(UInt8(ascii: ","))
                guard self.take(UInt8(ascii: "}")) else { throw self.wrong }
                return self.isBinary ? .object(sorting: members) : .object(members)
            case 34: return .text(try self.text())
            case UInt8(ascii: "-"), 48...57: return .number(try self.number())
            default:
                for (word, result) in [("null", JSONDocument.null), ("true", .bool(true)), ("false", .bool(false))] {
                    let end = self.place + word.utf8.count
                    guard end <= self.bytes.count, self.bytes[self.place..<end].elementsEqual(word.utf8) else {
                        continue
                    }
                    let following = end < self.bytes.count ? self.bytes[end] : 32
                    guard !Self.isWord(following) else { break }
                    self.place = end
                    return result
                }
                throw self.wrong
            }
        }

        private mutating func digits() -> Int {
            let start = self.place
            while (48...57).contains(self.next) { self.place += 1 }
            return self.place - start
        }

        private mutating func number() throws(LanguageError) -> String {
            let start = self.place
            if self.next == UInt8(ascii: "-") { self.place += 1 }
            let hasZero = self.next == 48
            let count = self.digits()
            guard count == 1 || count > 1 && !hasZero else { throw self.wrong }
            if self.next == UInt8(ascii: ".") {
                self.place += 1
                guard self.digits() > 0 else { throw self.wrong }
            }
            if self.next == UInt8(ascii: "e") || self.next == UInt8(ascii: "E") {
                self.place += 1
                if self.next == UInt8(ascii: "+") || self.next == UInt8(ascii: "-") { self.place += 1 }
                guard self.digits() > 0 else { throw self.wrong }
            }
            guard !Self.isWord(self.next) else { throw self.wrong }
            let text = String(decoding: self.bytes[start..<self.place], as: UTF8.self)
            guard self.isBinary else { return text }
            guard let plain = DecimalText.plain(text) else {
                throw LanguageError("22003", "value overflows numeric format")
            }
            // `1e131000` is written out.
            self.digitCount += plain.utf8.count
            guard self.digitCount <= 64 << 20 else { throw LanguageError("54000", "a JSON value is too long") }
            return plain
        }

        private mutating func text() throws(LanguageError) -> String {
            self.place += 1
            let start = self.place
            while self.place < self.bytes.count, self.bytes[self.place] != 34, self.bytes[self.place] != 92 {
                guard self.bytes[self.place] >= 32 else { throw self.wrong }
                self.place += 1
            }
            guard self.place < self.bytes.count else { throw self.wrong }
            if self.bytes[self.place] == 34 {
                self.place += 1
                return String(decoding: self.bytes[start..<self.place - 1], as: UTF8.self)
            }
            var out = Array(self.bytes[start..<self.place])
            while true {
                guard self.place < self.bytes.count else { throw self.wrong }
                let byte = self.bytes[self.place]
                self.place += 1
                switch byte {
                case 34: return String(decoding: out, as: UTF8.self)
                case 92: out += try self.escaped()
                case 0..<32: throw self.wrong
                default: out.append(byte)
                }
            }
        }

        private mutating func escaped() throws(LanguageError) -> [UInt8] {
            let letter = self.next
            self.place += 1
            switch letter {
            case 34, 47, 92: return [letter]
            case UInt8(ascii: "b"): return [8]
            case UInt8(ascii: "f"): return [12]
            case UInt8(ascii: "n"): return [10]
            case UInt8(ascii: "r"): return [13]
            case UInt8(ascii: "t"): return [9]
            case UInt8(ascii: "u"):
                let first = try self.unit()
                if first == 0 {
                    guard !self.isBinary else {
                        throw LanguageError(
                            "22P05", "unsupported Unicode escape sequence",
                            detail: "\\u0000 cannot be converted to text.")
                    }
                    return Array("\\u0000".utf8)
                }
                var value = UInt32(first)
                if (0xd800..<0xdc00).contains(first) {
                    guard self.next == 92 else { throw self.wrong }
                    self.place += 1
                    guard self.next == UInt8(ascii: "u") else { throw self.wrong }
                    self.place += 1
                    let second = try self.unit()
                    guard (0xdc00..<0xe000).contains(second) else { throw self.wrong }
                    value = 0x10000 + (UInt32(first) - 0xd800) << 10 + UInt32(second) - 0xdc00
                }
                guard let scalar = Unicode.Scalar(value) else { throw self.wrong }
                return Array(String(Character(scalar)).utf8)
            default:
                self.place -= 1
                throw self.wrong
            }
        }

        private mutating func unit() throws(LanguageError) -> UInt16 {
            let digits = self.bytes.dropFirst(self.place).prefix(4)
            guard digits.count == 4, digits.allSatisfy({ Character(Unicode.Scalar($0)).isHexDigit }),
                let unit = UInt16(String(decoding: digits, as: UTF8.self), radix: 16)
            else { throw self.wrong }
            self.place += 4
            return unit
        }
    }
}
