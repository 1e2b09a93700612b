package import PostgresMessages

/// Refuses one session's `ALTER ROLE … NOLOGIN` for a user's role, which the user's next login would undo. No event trigger
/// fires for roles, so the statement is replaced by one that fails.
package struct LoginGuard: Sendable {
    private static let keyword = Array("nologin".utf8)
    private static let refusal = Array(
        """

        ;DO $$ BEGIN RAISE feature_not_supported USING MESSAGE = 'the role of a user logs in for as long as the user has a right',
          HINT = 'Run `kintsugi user grant USER --space SPACE --can none`.'; END $$\0
        """.utf8)

    private var editor = MessageEditor()

    package init() {}

    /// Returns what to pass to the server.
    package mutating func clientSent(_ bytes: [UInt8], isUser: (String) -> Bool) throws(MessageScanner.Malformed)
        -> [UInt8]
    {
        try self.editor.edit(bytes) { kind in
            kind == "Q" || kind == "P"
        } replacement: { kind, body in
            // This quick search spares nearly all queries the lexer.
            guard body.mentions(Self.keyword) else { return nil }
            // In a `Parse` message (P), the statement's name comes before its text, and the number of parameters after
            // it.
            let text = kind == "P" ? body.drop { $0 != 0 }.dropFirst() : body
            guard let start = Self.refusedStatement(in: text.prefix { $0 != 0 }, isUser) else { return nil }
            let parameterCount: [UInt8] = kind == "P" ? [0, 0] : []
            // The statements before the refused one are kept, so that they run as they would before any error.
            return MessageEditor.message(kind, Array(body[..<start]) + Self.refusal + parameterCount)
        }
    }

    /// The offset of the first statement that has to be refused, if there is one.
    private static func refusedStatement(in sql: ArraySlice<UInt8>, _ isUser: (String) -> Bool) -> Int? {
        var lexer = KeywordLexer(rest: sql)
        while !lexer.rest.isEmpty {
            let start = sql.endIndex - lexer.rest.count
            var words: [String] = []
            var role: String?
            while case .word(let word, _)? = lexer.next() {
                words.append(word)
                guard role == nil, words == ["alter", "role"] || words == ["alter", "user"] else { continue }
                role = lexer.takeName()
            }
            // With these words, the statement changes a setting or a name, so `nologin` is a value there and no
            // attribute.
            let setsAttributes = !words.contains { ["set", "reset", "rename", "for"].contains($0) }
            // Roles that are not those of Kintsugi's users may lose their login, since nothing would undo that.
            if let role, setsAttributes, words.contains("nologin"), isUser(role) { return start }
        }
        return nil
    }
}
