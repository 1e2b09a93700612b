import CPgQuery

/// The tokens of a client's statement, by PostgreSQL's own scanner: a word in a literal, a quoted name or a comment is no keyword.
enum Keywords {
    /// Without comments. Empty if the scanner cannot read the text.
    /// - Returns: each token with the offset of the byte after it.
    static func tokens(in text: String) -> [(token: PgQuery__Token, end: Int)] {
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
            .map { ($0.token, Int($0.end)) }
    }

    /// The text after the first occurrence of a keyword.
    static func text(after keyword: PgQuery__Token, in text: String) -> String? {
        self.tokens(in: text).first { $0.token == keyword }.map {
            String(decoding: text.utf8.dropFirst($0.end), as: UTF8.self)
        }
    }
}
