/// An identifier, for SQLite and for PostgreSQL.
package func quoted(_ name: String) -> String { enclosed(name, in: UInt8(ascii: "\"")) }

/// A string literal, for SQLite and for PostgreSQL.
package func literal(_ text: String) -> String { enclosed(text, in: UInt8(ascii: "'")) }

/// The text of a string literal. Nil unless `sql` is exactly one literal.
package func content(ofLiteral sql: String) -> String? { content(of: sql, in: UInt8(ascii: "'")) }

/// The name of a quoted identifier. Nil unless `sql` is exactly one.
package func content(ofQuoted sql: String) -> String? { content(of: sql, in: UInt8(ascii: "\"")) }

/// Works on bytes: a quote and a combining mark after it are one `Character`, which is not equal to a quote.
private func enclosed(_ text: String, in quote: UInt8) -> String {
    var bytes = [quote]
    bytes.reserveCapacity(text.utf8.count + 2)
    for byte in text.utf8 {
        bytes.append(byte)
        if byte == quote { bytes.append(byte) }
    }
    bytes.append(quote)
    return String(decoding: bytes, as: UTF8.self)
}

private func content(of sql: String, in quote: UInt8) -> String? {
    var rest = sql.utf8.makeIterator()
    guard rest.next() == quote else { return nil }
    var bytes: [UInt8] = []
    while let byte = rest.next() {
        if byte == quote {
            guard let next = rest.next() else { return String(decoding: bytes, as: UTF8.self) }
            guard next == quote else { return nil }
        }
        bytes.append(byte)
    }
    return nil
}
