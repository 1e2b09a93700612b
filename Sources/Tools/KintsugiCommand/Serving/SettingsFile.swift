import ByteText
import Terminal

/// The file that `--config` names: as much of YAML as settings need, which is mappings and values of one line. The rest of YAML
/// (lists, anchors, tags, text of several lines) is refused with its line.
///
///     redis:
///       listen: 10.0.0.1:7001     # the same as  redis.listen: 10.0.0.1:7001
///     log: {level: debug}
///     password-file: null         # as if it were not there
struct SettingsFile {
    /// In their order, by the whole name of each.
    private(set) var values: [(name: String, value: String)] = []

    private static let maxDepth = 8

    private struct Malformed: Error {
        var reason = "is not `name: value`"
    }

    /// The mappings that are open, the outermost first: how far their names are indented, and what those begin with.
    private var levels: [(indent: Int, prefix: String)] = [(0, "")]
    /// The name of the line before, where it had no value: a mapping may follow.
    private var parent: String?
    /// What is left of the line.
    private var rest: ArraySlice<UInt8> = []

    /// - Throws: `CommandFailure` 78, which names the line.
    init(_ text: String, path: String) throws(CommandFailure) {
        for (number, line) in text.lines.enumerated() {
            self.rest = Array(line.utf8).trimmedEnd
            do { try self.readLine() } catch {
                throw .configuration("Line \(number + 1) of \(path) \(error.reason): '\(line.trimmed.prefix(200))'.")
            }
        }
    }

    private mutating func readLine() throws(Malformed) {
        let margin = self.rest.prefix(while: \.isBlank)
        if margin.isEmpty, self.rest.starts(with: "---".utf8) || self.rest.starts(with: "...".utf8) {
            self.rest = self.rest.dropFirst(3)
            guard self.isAtEnd() else { throw Malformed() }
        }
        if self.isAtEnd() { return }
        guard margin.allSatisfy({ $0 == 0x20 }) else {
            throw Malformed(reason: "is indented with a tab, not with blanks")
        }
        let prefix = try self.enter(indent: margin.count)
        if self.take("{") {
            try self.readBraces(prefix, depth: 1)
        } else {
            let name = prefix + (try self.readName())
            if self.isAtEnd() { self.parent = name } else { try self.readValue(of: name, depth: 0) }
        }
        guard self.isAtEnd() else { throw Malformed() }
    }

    /// Finds the mapping that a line belongs to; gives what its names begin with.
    private mutating func enter(indent: Int) throws(Malformed) -> String {
        if let parent = self.parent, indent > self.levels[self.levels.count - 1].indent {
            self.levels.append((indent, parent + "."))
        }
        self.parent = nil
        self.levels.removeAll { $0.indent > indent }
        guard let level = self.levels.last, level.indent == indent, self.levels.count <= Self.maxDepth else {
            throw Malformed(reason: "is indented, and belongs to nothing")
        }
        return level.prefix
    }

    /// With its colon.
    private mutating func readName() throws(Malformed) -> String {
        self.skipBlanks()
        if let quoted = try self.readQuoted() {
            guard self.take(":") else { throw Malformed() }
            return quoted
        }
        let name = self.rest.prefix { $0 != UInt8(ascii: ":") }
        self.rest = self.rest.dropFirst(name.count)
        guard name.first?.isLetter == true, self.take(":"), self.rest.first?.isBlank ?? true else { throw Malformed() }
        return String(decoding: name, as: UTF8.self).trimmed
    }

    /// - Parameter depth: of the braces around it.
    private mutating func readValue(of name: String, depth: Int) throws(Malformed) {
        if self.take("{") { return try self.readBraces(name + ".", depth: depth + 1) }
        if let quoted = try self.readQuoted() { return self.values.append((name, quoted)) }
        guard !"&*!|>".utf8.contains(self.rest.first ?? 0) else {
            throw Malformed(reason: "has an anchor, a tag or a block of text, which settings do not use")
        }
        var bytes: [UInt8] = []
        while let byte = self.rest.first, depth == 0 || !",}".utf8.contains(byte),
            byte != UInt8(ascii: "#") || bytes.last?.isBlank == false
        {
            bytes.append(self.rest.removeFirst())
        }
        let value = String(decoding: bytes.trimmedEnd, as: UTF8.self)
        if !["", "~", "null", "Null", "NULL"].contains(value) { self.values.append((name, value)) }
    }

    /// After the opening one.
    private mutating func readBraces(_ prefix: String, depth: Int) throws(Malformed) {
        guard depth <= Self.maxDepth else { throw Malformed(reason: "is nested too deeply") }
        while !self.take("}") {
            try self.readValue(of: prefix + (try self.readName()), depth: depth)
            guard self.take(",") || self.rest.first == UInt8(ascii: "}") else { throw Malformed() }
        }
    }

    /// Nil where no quotation mark comes next.
    private mutating func readQuoted() throws(Malformed) -> String? {
        guard let quote = self.rest.first, "'\"".utf8.contains(quote) else { return nil }
        let isSingle = quote == UInt8(ascii: "'")
        self.rest.removeFirst()
        var bytes: [UInt8] = []
        while let byte = self.rest.popFirst() {
            if byte == quote {
                guard isSingle, self.rest.first == quote else { return String(decoding: bytes, as: UTF8.self) }
                bytes.append(self.rest.removeFirst())
            } else if byte == UInt8(ascii: "\\"), !isSingle {
                guard let escaped = self.rest.popFirst(), #""\/"#.utf8.contains(escaped) else {
                    throw Malformed(reason: #"has an escape other than \\ and \"; single quotes need none"#)
                }
                bytes.append(escaped)
            } else {
                bytes.append(byte)
            }
        }
        throw Malformed(reason: "has a quotation mark that is not closed")
    }

    private mutating func skipBlanks() { self.rest = self.rest.drop(while: \.isBlank) }

    /// After any blanks.
    private mutating func take(_ mark: Unicode.Scalar) -> Bool {
        self.skipBlanks()
        guard self.rest.first == UInt8(ascii: mark) else { return false }
        self.rest.removeFirst()
        return true
    }

    /// But for blanks and a comment.
    private mutating func isAtEnd() -> Bool {
        self.skipBlanks()
        return self.rest.isEmpty || self.rest.first == UInt8(ascii: "#")
    }
}
