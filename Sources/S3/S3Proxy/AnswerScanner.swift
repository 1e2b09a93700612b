import ByteText

/// The head of a node's answer.
package struct AnswerHead: Sendable {
    package let status: Int
    package let reason: String
    /// Without the node's note.
    package private(set) var headers: [(name: String, value: String)] = []
    package private(set) var note: NodeNote?
    package private(set) var closesConnection = false
    /// As its header says, which is not 0 for HEAD.
    fileprivate private(set) var length: UInt64?

    /// Whether another node can go on with its body.
    package var isOfDownload: Bool {
        switch self.note {
        case .download, .resumed: true
        case .lane, .unavailable, .stale, .created, nil: false
        }
    }

    fileprivate init?(_ bytes: ArraySlice<UInt8>) {
        let lines = bytes.split(whereSeparator: { $0 == 0x0d || $0 == 0x0a }).map {
            String(decoding: $0, as: UTF8.self)
        }
        let words = lines.first?.fields(" ", maxSplits: 2) ?? []
        guard words.count >= 2, words[0].hasPrefix("HTTP/1."), let status = Int(words[1]), (100...599).contains(status)
        else { return nil }
        self.status = status
        self.reason = words.count == 3 ? words[2] : ""
        for line in lines.dropFirst() {
            guard let (name, value) = line.cut(at: ":"), self.add(name, value.trimmed) else { return nil }
        }
    }

    private mutating func add(_ name: String, _ value: String) -> Bool {
        switch name.lowercased() {
        case ProxyNote.header:
            self.note = NodeNote(value)
            return self.note != nil
        case "content-length":
            guard self.length == nil, let length = UInt64(value) else { return false }
            self.length = length
        case "connection": self.closesConnection = value.lowercased() == "close"
        default: break
        }
        self.headers.append((name, value))
        return true
    }
}

/// Finds the parts of one answer in a node's bytes. Nodes always state a body's length.
package struct AnswerScanner: Sendable {
    package struct Malformed: Error {}

    package enum Part: Sendable {
        /// The node asks for the request's body.
        case proceed
        case head(AnswerHead)
        case body
    }

    /// Far more than an object's metadata can take.
    private static let maxHeadBytes = 256 << 10
    private static let endOfHead = Array("\r\n\r\n".utf8)

    private let isForHead: Bool
    private var head: [UInt8] = []
    /// Of the body. Nil until the head is complete.
    package private(set) var missingBytes: UInt64?

    /// - Parameter isForHead: the request's method is HEAD.
    package init(isForHead: Bool) { self.isForHead = isForHead }

    package var isAtEnd: Bool { self.missingBytes == 0 }

    /// - Returns: the next part, or nil if it is not complete yet; and how many of the bytes belong to it.
    package mutating func scan(_ bytes: some Collection<UInt8>) throws(Malformed) -> (part: Part?, count: Int) {
        if let missingBytes {
            guard missingBytes > 0 else { throw Malformed() }
            let count = min(missingBytes, UInt64(bytes.count))
            self.missingBytes = missingBytes - count
            return (.body, Int(count))
        }
        for (count, byte) in zip(1..., bytes) {
            self.head.append(byte)
            guard self.head.count <= Self.maxHeadBytes else { throw Malformed() }
            if byte == 0x0a, self.head.suffix(4).elementsEqual(Self.endOfHead) { return (try self.endHead(), count) }
        }
        return (nil, bytes.count)
    }

    private mutating func endHead() throws(Malformed) -> Part {
        guard let head = AnswerHead(self.head[...]) else { throw Malformed() }
        self.head = []
        if head.status == 100 { return .proceed }
        let hasBody = !self.isForHead && head.status != 204 && head.status != 304
        guard head.status >= 200, let length = hasBody ? head.length : 0 else { throw Malformed() }
        self.missingBytes = length
        return .head(head)
    }
}
