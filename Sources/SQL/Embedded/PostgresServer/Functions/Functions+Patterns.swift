import Database
import PostgresLanguage
import SQLText

/// Compiled patterns of one connection: a statement uses the same for each row.
final class Patterns {
    private var known: [ExactText: Pattern] = [:]

    func compiled(_ text: String, flags: String = "") throws -> Pattern {
        let key = ExactText(flags + "/" + text)
        if let pattern = self.known[key] { return pattern }
        let pattern = try Pattern(text, flags: flags)
        if self.known.count >= 64 { self.known = [:] }
        self.known[key] = pattern
        return pattern
    }
}

/// Regular expressions.
extension Functions {
    func addPatterns(_ connection: SQLiteConnection) throws {
        let patterns = Patterns()
        func bytes(_ value: SQLValue) -> [UInt8] { Array(Self.text(value).utf8) }
        func text(_ bytes: some Sequence<UInt8>) -> String { String(decoding: Array(bytes), as: UTF8.self) }
        // The connection has these functions: they must not have it.
        let isCancelled = { [unowned connection] in connection.limit?() ?? false }
        try self.strict(connection, "pg_matches", 3) { arguments in
            let flags = Self.integer(arguments[2]) != 0 ? "i" : ""
            let pattern = try patterns.compiled(Self.text(arguments[1]), flags: flags)
            return .integer(try pattern.match(in: bytes(arguments[0])) == nil ? 0 : 1)
        }
        try self.strict(connection, "pg_substring", 2) { arguments in
            let subject = bytes(arguments[0])
            guard let match = try patterns.compiled(Self.text(arguments[1])).match(in: subject) else { return .null }
            return match[match.count > 1 ? 1 : 0].map { .text(text(subject[$0])) } ?? .null
        }
        func parts(_ match: [Range<Int>?], of subject: [UInt8]) throws -> String {
            // Groups may nest, and each have the whole text.
            let groups = match.count > 1 ? match.dropFirst() : match[...]
            try Self.checkLength(groups.reduce(0) { $0 + ($1?.count ?? 0) })
            return ArrayText.encode(groups.map { $0.map { text(subject[$0]) } })
        }
        try self.strict(connection, "pg_match", nil, atLeast: 2) { arguments in
            let subject = bytes(arguments[0])
            let flags = arguments.count > 2 ? Self.text(arguments[2]) : ""
            guard !flags.contains("g") else {
                throw FunctionError("22023", "regexp_match() does not support the \"global\" option")
            }
            let pattern = try patterns.compiled(Self.text(arguments[1]), flags: flags)
            return try pattern.match(in: subject).map { .text(try parts($0, of: subject)) } ?? .null
        }
        // The rows of `regexp_matches`, as a JSON array.
        try self.strict(connection, "pg_match_rows", nil, atLeast: 2) { arguments in
            let subject = bytes(arguments[0])
            let flags = arguments.count > 2 ? Self.text(arguments[2]) : ""
            var rows = ""
            try patterns.compiled(Self.text(arguments[1]), flags: flags).matches(
                in: subject, atMost: flags.contains("g") ? .max : 1, isCancelled: isCancelled
            ) { match, number in
                rows += (number > 1 ? "," : "") + Self.jsonString(try parts(match, of: subject))
                try Self.checkLength(rows.utf8.count)
            }
            return .text("[\(rows)]")
        }
        try self.strict(connection, "regexp_split_to_array", nil, atLeast: 2) { arguments in
            let subject = bytes(arguments[0])
            let flags = arguments.count > 2 ? Self.text(arguments[2]) : ""
            var (parts, end) = ([String?](), 0)
            let pattern = try patterns.compiled(Self.text(arguments[1]), flags: flags)
            try pattern.matches(in: subject, isCancelled: isCancelled) { match, _ in
                let all = match[0]!
                // One without any character is none at the ends, nor right behind another.
                guard !all.isEmpty || all.lowerBound > end && all.lowerBound < subject.count else { return }
                try Self.checkLength(parts.count * MemoryLayout<String?>.stride)
                parts.append(text(subject[end..<all.lowerBound]))
                end = all.upperBound
            }
            return .text(ArrayText.encode(parts + [text(subject[end...])]))
        }
        try self.addSearches(connection, patterns, isCancelled)
    }

    /// What begins at a place, and counts matches.
    private func addSearches(
        _ connection: SQLiteConnection, _ patterns: Patterns, _ isCancelled: @escaping () -> Bool
    ) throws {
        struct Search {
            let subject: [UInt8]
            let pattern: Pattern
            let start: Int
        }
        /// - Parameter start: a character's number, from 1.
        func search(_ arguments: [SQLValue], from start: Int, flags: String) throws -> Search {
            guard start > 0 else { throw FunctionError("22023", "invalid value for parameter \"start\": \(start)") }
            let text = Self.text(arguments[0])
            return Search(
                subject: Array(text.utf8), pattern: try patterns.compiled(Self.text(arguments[1]), flags: flags),
                start: text.unicodeScalars.prefix(start - 1).reduce(0) { $0 + UTF8.width($1) })
        }
        func number(_ arguments: [SQLValue], _ index: Int, else other: Int) -> Int {
            arguments.count > index ? Self.integer(arguments[index]) : other
        }
        func flags(_ arguments: [SQLValue], _ index: Int) throws -> String {
            let flags = arguments.count > index ? Self.text(arguments[index]) : ""
            guard !flags.contains("g") else {
                throw FunctionError("22023", "this function does not support the \"global\" option")
            }
            return flags
        }
        /// The part that a match, or one of its groups, covers.
        func found(_ search: Search, number: Int, group: Int) throws -> Range<Int>? {
            guard number > 0, group >= 0 else { throw FunctionError("22023", "invalid value for parameter \"n\"") }
            var range: Range<Int>?
            try search.pattern.matches(in: search.subject, from: search.start, atMost: number, isCancelled: isCancelled)
            {
                if $1 == number, group < $0.count { range = $0[group] }
            }
            return range
        }
        // Text, pattern, replacement; then flags, or a place, the number of a match and flags.
        try self.strict(connection, "regexp_replace", nil, atLeast: 3) { arguments in
            var letters = ""
            if arguments.count > 3, case .text(let text) = arguments.last! { letters = text }
            let hasPlace = arguments.count > 3 && arguments[3].isInteger
            let only = arguments.count > 4 ? Self.integer(arguments[4]) : letters.contains("g") ? 0 : 1
            guard only >= 0 else { throw FunctionError("22023", "invalid value for parameter \"n\": \(only)") }
            let search = try search(arguments, from: hasPlace ? Self.integer(arguments[3]) : 1, flags: letters)
            let result = try search.pattern.replaced(
                in: search.subject, from: search.start, with: Array(Self.text(arguments[2]).utf8), only: only,
                isCancelled: isCancelled)
            return .text(String(decoding: result, as: UTF8.self))
        }
        try self.strict(connection, "regexp_count", nil, atLeast: 2) { arguments in
            let search = try search(arguments, from: number(arguments, 2, else: 1), flags: flags(arguments, 3))
            return .integer(
                Int64(
                    try search.pattern.matches(in: search.subject, from: search.start, isCancelled: isCancelled)))
        }
        try self.strict(connection, "regexp_like", nil, atLeast: 2) { arguments in
            let search = try search(arguments, from: 1, flags: flags(arguments, 2))
            return .integer(try search.pattern.match(in: search.subject) == nil ? 0 : 1)
        }
        try self.strict(connection, "regexp_substr", nil, atLeast: 2) { arguments in
            let search = try search(arguments, from: number(arguments, 2, else: 1), flags: flags(arguments, 4))
            let range = try found(search, number: number(arguments, 3, else: 1), group: number(arguments, 5, else: 0))
            return range.map { .text(String(decoding: search.subject[$0], as: UTF8.self)) } ?? .null
        }
        try self.strict(connection, "regexp_instr", nil, atLeast: 2) { arguments in
            let search = try search(arguments, from: number(arguments, 2, else: 1), flags: flags(arguments, 5))
            let range = try found(search, number: number(arguments, 3, else: 1), group: number(arguments, 6, else: 0))
            guard let range else { return .integer(0) }
            let place = number(arguments, 4, else: 0) == 0 ? range.lowerBound : range.upperBound
            return .integer(Int64(String(decoding: search.subject[..<place], as: UTF8.self).unicodeScalars.count + 1))
        }
    }
}

extension SQLValue {
    fileprivate var isInteger: Bool { if case .integer = self { true } else { false } }
}
