import CPgQuery

/// The tokens of a client's statement, by PostgreSQL's own scanner: a word in a literal, a quoted name or a comment is no keyword.
enum Keywords {
    /// Without comments. Empty if the scanner cannot read the text.
    /// - Returns: each token with the offsets of its first byte and of the byte after it.
    static func tokens(in text: String) -> [(token: PgQuery__Token, start: Int, end: Int)] {
        let result = pg_query_scan(text)
        defer { pg_query_free_scan_result(result) }
        guard result.error == nil, let data = result.pbuf.data else { return [] }
        let scan = data.withMemoryRebound(to: UInt8.self, capacity: result.pbuf.len) {
            pg_query__scan_result__unpack(nil, result.pbuf.len, $0)
        }
        guard let scan else { return [] }
        defer { pg_query__scan_result__free_unpacked(scan, nil) }
        return (0..<scan.pointee.n_tokens).compactMap { scan.pointee.tokens[$0]?.pointee }
            .filter { $0.token != PG_QUERY__TOKEN__C_COMMENT && $0.token != PG_QUERY__TOKEN__SQL_COMMENT }
            .map { ($0.token, Int($0.start), Int($0.end)) }
    }

    /// The text after the first occurrence of a keyword.
    static func text(after keyword: PgQuery__Token, in text: String) -> String? {
        self.tokens(in: text).first { $0.token == keyword }.map {
            String(decoding: text.utf8.dropFirst($0.end), as: UTF8.self)
        }
    }

    /// Words after which the name of a command goes on.
    private static let unfinished = Dialect.words(
        """
        CREATE ALTER DROP TEMP TEMPORARY CONSTRAINT DEFAULT MATERIALIZED FOREIGN DATA EVENT ACCESS TEXT SEARCH LARGE
        TRUSTED PROCEDURAL SECURITY REASSIGN IMPORT
        """)

    /// What a statement is called, such as `CREATE FUNCTION`.
    static func command(in source: String) -> String {
        let bytes = Array(source.utf8)
        var words: [String] = []
        for token in self.tokens(in: source) {
            let word = String(decoding: bytes.prefix(token.end).dropFirst(token.start), as: UTF8.self).uppercased()
            guard word.first?.isLetter == true, word != "OR", word != "REPLACE" else { continue }
            words.append(word)
            guard self.unfinished.contains(word) else { break }
        }
        // Other forms of the same ALTER may be supported.
        return (words.first == "ALTER" ? "this form of " : "") + words.joined(separator: " ")
    }
}
