import PostgresMessages

/// Gathers the bytes of a login until a message is whole.
struct Inbox: Sendable {
    /// What has not been taken yet.
    private(set) var bytes: ArraySlice<UInt8> = []

    mutating func append(_ bytes: some Sequence<UInt8>) { self.bytes += bytes }

    /// A packet has no kind. Returns what follows its length, or nil if more has to arrive.
    mutating func takePacket(ofAtMost limit: Int) throws(MessageScanner.Malformed) -> [UInt8]? {
        try self.takeBody(after: 0, ofAtMost: limit)
    }

    mutating func takeMessage(ofAtMost limit: Int) throws(MessageScanner.Malformed) -> PostgresMessage? {
        guard let kind = self.bytes.first, let body = try self.takeBody(after: 1, ofAtMost: limit) else { return nil }
        return PostgresMessage(kind: Unicode.Scalar(kind), body: body)
    }

    private mutating func takeBody(after offset: Int, ofAtMost limit: Int) throws(MessageScanner.Malformed) -> [UInt8]?
    {
        let packet = self.bytes.dropFirst(offset)
        guard packet.count >= 4 else { return nil }
        let length = Int(packet.prefix(4).bigEndian)
        guard length >= 4, length - 4 <= limit else { throw MessageScanner.Malformed() }
        guard packet.count >= length else { return nil }
        self.bytes = packet.dropFirst(length)
        return Array(packet.prefix(length).dropFirst(4))
    }
}
