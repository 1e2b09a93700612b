import CPCRE
import Database
import SQLText

/// A regular expression of a client's, as PostgreSQL reads most of them. It gives up where a text takes it too many steps: such
/// an expression comes with a search field of a web page, and would else keep a core busy for ever.
final class Pattern {
    /// A match that takes more than 2,000,000 steps fails with `54001`, so that it cannot keep a core busy for ever.
    private static let maxSteps: UInt32 = 2_000_000
    /// One match may use 64 MiB for the places that it may have to go back to. If it needs more, it fails with `54001`.
    private static let maxBytes: UInt32 = 64 << 20

    private let code: OpaquePointer

    private let context: OpaquePointer
    /// Of several alternatives PostgreSQL takes the longest, PCRE the first.
    private let prefersLongest: Bool

    /// - Parameter flags: PostgreSQL's letters. `g`, which is for whoever looks for matches, means nothing here.
    init(_ text: String, flags: String = "") throws {
        // A point stands for line ends too, and $ for the very end alone, unless `n` asks for lines.
        var options =
            PCRE2_UTF | PCRE2_UCP | PCRE2_ALT_CIRCUMFLEX | PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C
        for flag in flags.unicodeScalars {
            switch flag {
            case "i": options |= PCRE2_CASELESS
            case "c": options &= ~PCRE2_CASELESS
            case "n", "m": options = options & ~(PCRE2_DOTALL | PCRE2_DOLLAR_ENDONLY) | PCRE2_MULTILINE
            case "x": options |= PCRE2_EXTENDED
            case "q": options = options & ~PCRE2_EXTENDED | PCRE2_LITERAL
            case "s", "t", "e", "g": break
            default: throw FunctionError("22023", "invalid regular expression option: \"\(flag)\"")
            }
        }
        if options & PCRE2_LITERAL != 0 { options &= PCRE2_LITERAL | PCRE2_UTF | PCRE2_CASELESS }
        var (error, place) = (Int32(0), 0)
        let bytes = Array((options & PCRE2_LITERAL != 0 ? text : Self.translated(text)).utf8)
        guard let code = pcre2_compile_8(bytes, bytes.count, options, &error, &place, nil) else {
            var message = [UInt8](repeating: 0, count: 200)
            pcre2_get_error_message_8(error, &message, message.count)
            let reason = String(decoding: message.prefix { $0 != 0 }, as: UTF8.self)
            throw FunctionError("2201B", "invalid regular expression: \(reason)")
        }
        self.code = code
        self.prefersLongest = options & PCRE2_LITERAL == 0 && text.containsExactly("|") && !Self.isLazy(text)

        self.context = pcre2_match_context_create_8(nil)
        pcre2_set_match_limit_8(self.context, Self.maxSteps)
        pcre2_set_heap_limit_8(self.context, Self.maxBytes >> 10)
    }

    /// Whether a quantifier asks for as little as possible.
    private static func isLazy(_ text: String) -> Bool {
        zip(text.utf8, text.utf8.dropFirst()).contains { "*+?}".utf8.contains($0) && $1 == UInt8(ascii: "?") }
    }

    /// The escapes that PostgreSQL has of its own: where a word begins or ends, where one does either, where none does.
    /// Its `\b`, `\B` and `\v` are the characters backspace, backslash and vertical tab.
    private static func translated(_ text: String) -> String {
        guard text.containsExactly("\\") else { return text }
        var (out, isEscaped) = ("", false)
        for character in text.unicodeScalars {
            guard isEscaped || character == "\\" else {
                out.unicodeScalars.append(character)
                continue
            }
            guard isEscaped else {
                isEscaped = true
                continue
            }
            isEscaped = false
            switch character {
            case "b": out += "\\x08"
            case "B": out += "\\\\"
            case "v": out += "\\x0b"
            case "m": out += "\\b(?=\\w)"
            case "M": out += "\\b(?<=\\w)"
            case "y": out += "\\b"
            case "Y": out += "\\B"
            case "Z": out += "\\z"
            default: out += "\\" + String(character)
            }
        }
        return isEscaped ? out + "\\" : out
    }

    deinit {
        pcre2_match_context_free_8(self.context)

        pcre2_code_free_8(self.code)
    }

    /// Places in the text of the first match from `start` on: of all of it, then of each group; nil where a group took no part.
    func match(in text: [UInt8], from start: Int = 0) throws -> [Range<Int>?]? {
        // PCRE keeps the memory of a match in this, so it must not outlive the match.
        guard let data = pcre2_match_data_create_from_pattern_8(self.code, nil) else {
            throw FunctionError("53200", "out of memory")
        }
        defer { pcre2_match_data_free_8(data) }
        var count = pcre2_match_8(self.code, text, text.count, start, PCRE2_NO_UTF_CHECK, data, self.context)
        if count > 0, self.prefersLongest {
            let place = pcre2_get_ovector_pointer_8(data)!
            let (first, last) = (place[0], place[1])
            if let end = self.longest(in: text, from: first, data), end > last {
                // Again up to there, for what its groups match.
                let options = PCRE2_NO_UTF_CHECK | PCRE2_ANCHORED | PCRE2_ENDANCHORED
                count = pcre2_match_8(self.code, text, end, first, options, data, self.context)
                if count <= 0 {
                    count = pcre2_match_8(
                        self.code, text, text.count, start, PCRE2_NO_UTF_CHECK, data, self.context)
                }
            }
        }
        guard count != PCRE2_ERROR_NOMATCH else { return nil }
        guard count != PCRE2_ERROR_HEAPLIMIT else {
            throw FunctionError(
                "54001", "the regular expression takes more than \(Self.maxBytes >> 20) MiB for this text")
        }
        guard count > 0 else {
            throw FunctionError("54001", "the regular expression takes too many steps for this text")
        }
        let places = pcre2_get_ovector_pointer_8(data)!
        return (0..<Int(pcre2_get_ovector_count_8(data))).map { group in
            // One that took no part has the greatest number of all, which is -1 here.
            guard group < count, places[2 * group] >= 0, places[2 * group] <= places[2 * group + 1] else { return nil }
            return Int(places[2 * group])..<Int(places[2 * group + 1])
        }
    }

    /// Where the longest match ends that begins at a place. Nil: none is found in this way, as of a pattern that refers to its
    /// own groups.
    private func longest(in text: [UInt8], from start: Int, _ data: OpaquePointer) -> Int? {
        var space = [Int32](repeating: 0, count: 4096)
        let options = PCRE2_NO_UTF_CHECK | PCRE2_ANCHORED
        let count = pcre2_dfa_match_8(
            self.code, text, text.count, start, options, data, self.context, &space, space.count)
        return count >= 0 ? pcre2_get_ovector_pointer_8(data)![1] : nil
    }

    /// Matches one after the other, none within another.
    /// - Parameter isCancelled: asked for each, as each may take all the steps that one may take.
    /// - Returns: how many there were.
    @discardableResult
    func matches(
        in text: [UInt8], from start: Int = 0, atMost limit: Int = .max, isCancelled: () -> Bool,
        _ body: (_ match: [Range<Int>?], _ number: Int) throws -> Void = { _, _ in }
    ) throws -> Int {
        var (found, start) = (0, start)
        while found < limit, start <= text.count, let match = try self.match(in: text, from: start), let all = match[0]
        {
            if isCancelled() { throw FunctionError("57014", "canceling statement due to user request") }
            found += 1
            try body(match, found)
            start = all.upperBound
            guard all.isEmpty else { continue }
            // Past the next character.
            start += 1
            while start < text.count, text[start] & 0xc0 == 0x80 { start += 1 }
        }
        return found
    }

    /// - Parameters:
    ///   - template: `\1` to `\9` and `\&` stand for what was matched, `\\` for a backslash.
    ///   - start: the byte from which on there are matches.
    ///   - only: the number of the one that is replaced, from 1; 0: all.
    func replaced(
        in text: [UInt8], from start: Int, with template: [UInt8], only: Int, isCancelled: () -> Bool
    ) throws -> [UInt8] {
        var (out, end) = ([UInt8](), 0)
        try self.matches(in: text, from: start, atMost: only == 0 ? .max : only, isCancelled: isCancelled) {
            match, number in
            guard number >= only else { return }
            out += text[end..<match[0]!.lowerBound]
            end = match[0]!.upperBound
            var place = 0
            while place < template.count {
                try Functions.checkLength(out.count)
                let next = place + 1 < template.count ? template[place + 1] : 0
                switch (template[place], next) {
                case (92, 49...57), (92, 38):
                    let group = next == 38 ? 0 : Int(next - 48)
                    if group < match.count, let range = match[group] { out += text[range] }
                    place += 2
                case (92, 92):
                    out.append(92)
                    place += 2
                case (let byte, _):
                    out.append(byte)
                    place += 1
                }
            }
        }
        return out + text[end...]
    }
}
