/// Cuts a node's bytes into whole replies of RESP2 or RESP3, and `ProxyFrame`s. Each byte is looked at about once.
package struct ReplyScanner: Sendable {
    package struct Malformed: Error {}

    /// Twice what a node gives at most.
    private static let maxReplyBytes = 128 << 20

    private var buffer: [UInt8] = []
    /// Where the next reply begins.
    private var start = 0
    /// Where its next element begins. This may lie beyond the buffer, while a bulk string arrives.
    private var cursor = 0
    /// The elements that it still lacks.
    private var missing = 1

    package init() {}

    package mutating func append(_ bytes: some Collection<UInt8>) {
        if self.start > 0 {
            // The room for a large reply is not kept.
            self.buffer = Array(self.buffer[self.start...])
            self.cursor -= self.start
            self.start = 0
        }
        self.buffer.append(contentsOf: bytes)
    }

    /// Nil until another reply is whole.
    package mutating func next() throws(Malformed) -> [UInt8]? {
        guard max(self.cursor, self.buffer.count) - self.start <= Self.maxReplyBytes else { throw Malformed() }
        while self.missing > 0 {
            guard self.cursor < self.buffer.count,
                let end = self.buffer[self.cursor...].firstIndex(of: UInt8(ascii: "\n"))
            else { return nil }
            try self.passElement(whoseLineEndsAt: end)
        }
        guard self.cursor <= self.buffer.count else { return nil }
        let reply = Array(self.buffer[self.start..<self.cursor])
        self.start = self.cursor
        self.missing = 1
        if self.start == self.buffer.count { self = ReplyScanner() }
        return reply
    }

    /// Gives up all bytes that are in no reply yet.
    package mutating func takeRest() -> [UInt8] {
        defer { self = ReplyScanner() }
        return Array(self.buffer[self.start...])
    }

    private mutating func passElement(whoseLineEndsAt end: Int) throws(Malformed) {
        let line = self.buffer[self.cursor..<end]
        self.cursor = end + 1
        self.missing -= 1
        switch line.first.map({ Unicode.Scalar($0) }) {
        case "+", "-", ":", "_", ",", "#", "(": break
        case "$", "=", "!", "@":
            if let length = try Self.length(in: line) { self.cursor += length + 2 }
        case "*", "~": self.missing += try Self.length(in: line) ?? 0
        case "%": self.missing += try 2 * (Self.length(in: line) ?? 0)
        // That includes a push, which a node sends in a frame.
        default: throw Malformed()
        }
    }

    /// Nil for RESP2's nulls.
    private static func length(in line: ArraySlice<UInt8>) throws(Malformed) -> Int? {
        let digits = String(decoding: line.dropFirst().dropLast(), as: UTF8.self)
        guard let length = Int(digits), (-1...Self.maxReplyBytes).contains(length) else { throw Malformed() }
        return length < 0 ? nil : length
    }
}
