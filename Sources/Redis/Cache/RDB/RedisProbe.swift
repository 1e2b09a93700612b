/// A read, and what a cache answers to it if it holds a part of a file.
package struct RedisProbe {
    enum Expectation {
        /// In the expectations, nil matches anything.
        case words([[UInt8]?])
        case beginning([[UInt8]?])
        case scores([[UInt8]])
        case including([UInt8])
    }

    package let command: [[UInt8]]
    let expectation: Expectation
    /// Milliseconds since 1970 from which on the answer may be another, because a field has expired.
    package internal(set) var expiry: UInt64?

    /// Whether a library of functions is loaded.
    package static func library(_ code: [UInt8]) -> RedisProbe {
        RedisProbe(command: ["FUNCTION", "LIST", "WITHCODE"].map { Array($0.utf8) }, expectation: .including(code))
    }

    /// Of the command and its expected reply together.
    package var bytes: Int {
        let expected: [[UInt8]?] =
            switch self.expectation {
            case .words(let words), .beginning(let words): words
            case .scores(let scores): scores
            case .including(let word): [word]
            }
        return self.command.reduce(0) { $0 + $1.count } + expected.reduce(0) { $0 + ($1?.count ?? 0) }
    }

    /// - Parameter reply: its strings and numbers in order, without the nesting. Nil stands for a null.
    package func accepts(_ reply: [[UInt8]?]) -> Bool {
        func begins(with words: [[UInt8]?]) -> Bool {
            reply.count >= words.count && zip(words, reply).allSatisfy { $0 == nil || $0 == $1 }
        }
        func score(_ text: [UInt8]?) -> Double? { text?.withUnsafeBytes { Score.parse($0) } }
        switch self.expectation {
        case .words(let words): return reply.count == words.count && begins(with: words)
        case .beginning(let words): return begins(with: words)
        case .scores(let scores):
            return reply.count == scores.count && zip(scores, reply).allSatisfy { score($0) == score($1) }
        case .including(let word): return reply.contains(word)
        }
    }
}
