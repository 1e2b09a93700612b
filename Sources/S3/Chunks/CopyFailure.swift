/// Why a node did not store a chunk.
struct CopyFailure: Equatable, Sendable {
    /// On the wire a code is a word before the text, so a node that does not know it still has a readable message.
    enum Code: String, CaseIterable {
        /// No space or quota is left, so a retry would fail too.
        case diskFull = "FULL "
    }

    let text: String
    let code: Code?

    init(_ text: String, code: Code? = nil) { (self.text, self.code) = (text, code) }

    init(encoded bytes: [UInt8]) {
        let code = Code.allCases.first { bytes.starts(with: $0.rawValue.utf8) }
        self.init(String(decoding: bytes.dropFirst(code?.rawValue.utf8.count ?? 0), as: UTF8.self), code: code)
    }

    var encoded: [UInt8] { Array(((self.code?.rawValue ?? "") + self.text).utf8) }
}
