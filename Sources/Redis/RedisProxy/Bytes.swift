import Cache

extension [UInt8] {
    /// Whether it is this word, in whatever case. The word is given in lower case.
    func spells(_ word: StaticString) -> Bool { self.withUnsafeBytes { Cache.spells($0, word) } }

    /// Of a reply.
    package var isError: Bool { self.first == UInt8(ascii: "-") }

    /// The first line of a reply, without its type.
    package var replyText: String {
        String(decoding: self.dropFirst().prefix { $0 != UInt8(ascii: "\r") }, as: UTF8.self)
    }

    /// The contents of a reply that is a bulk string.
    package var bulkText: String {
        String(decoding: self.drop { $0 != UInt8(ascii: "\n") }.dropFirst().dropLast(2), as: UTF8.self)
    }

    static func error(_ text: String) -> [UInt8] { Array("-\(text)\r\n".utf8) }

    static let ok = Array("+OK\r\n".utf8)
}
