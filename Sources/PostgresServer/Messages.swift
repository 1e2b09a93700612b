/// One message of a client: a letter, and what comes with it.
struct ClientMessage {
    var kind: UInt8
    var body: [UInt8]
}

/// Bytes that do not follow the protocol: the connection ends.
struct ProtocolViolation: Error {
    var message: String
}

/// Reads the fields of a message. Whatever the bytes are, it throws or returns.
struct MessageReader {
    private let body: [UInt8]
    private(set) var place: Int

    init(_ body: [UInt8], at place: Int = 0) {
        self.body = body
        self.place = place
    }

    var isAtEnd: Bool { self.place >= self.body.count }

    mutating func bytes(_ count: Int) throws -> ArraySlice<UInt8> {
        guard count >= 0, self.body.count - self.place >= count else {
            throw ProtocolViolation(message: "insufficient data left in message")
        }
        defer { self.place += count }
        return self.body[self.place..<self.place + count]
    }

    mutating func byte() throws -> UInt8 { try self.bytes(1).first! }
    mutating func int16() throws -> Int16 { try self.bytes(2).reduce(0) { $0 << 8 | Int16($1) } }
    mutating func int32() throws -> Int32 { try self.bytes(4).reduce(0) { $0 << 8 | Int32($1) } }

    /// Up to a zero byte.
    mutating func string() throws -> String {
        guard let end = self.body[self.place...].firstIndex(of: 0) else {
            throw ProtocolViolation(message: "invalid string in message")
        }
        defer { self.place = end + 1 }
        // As names of portals and statements are, in each message: validating is slow.
        if self.body[self.place..<end].allSatisfy({ $0 < 0x80 }) {
            return String(decoding: self.body[self.place..<end], as: UTF8.self)
        }
        guard let text = String(validating: self.body[self.place..<end], as: UTF8.self) else {
            throw PostgresError("22021", "invalid byte sequence for encoding \"UTF8\"")
        }
        return text
    }
}

/// Messages to a client, gathered.
struct MessageBuffer {
    private(set) var bytes: [UInt8] = []
    private var start = 0

    var count: Int { self.bytes.count }

    mutating func take() -> [UInt8] {
        defer { self.bytes = [] }
        return self.bytes
    }

    /// Back to a former `count`.
    mutating func truncate(to count: Int) { self.bytes.removeSubrange(count...) }

    mutating func message(_ kind: Character) { self.message(kind) { _ in } }

    mutating func message(_ kind: Character, _ body: (inout MessageBuffer) throws -> Void) rethrows {
        let before = self.bytes.count
        self.bytes.append(kind.asciiValue!)
        self.int32(0)
        do {
            try body(&self)
        } catch {
            // Half a message is none.
            self.bytes.removeSubrange(before...)
            throw error
        }
        let length = UInt32(self.bytes.count - before - 1)
        for index in 0..<4 { self.bytes[before + 1 + index] = UInt8(truncatingIfNeeded: length >> (24 - 8 * index)) }
    }

    mutating func byte(_ value: UInt8) { self.bytes.append(value) }
    mutating func int16(_ value: Int16) { self.integer(value) }
    mutating func int32(_ value: Int32) { self.integer(value) }
    mutating func integer<T: FixedWidthInteger>(_ value: T) {
        withUnsafeBytes(of: value.bigEndian) { self.bytes.append(contentsOf: $0) }
    }
    mutating func string(_ value: String) {
        self.bytes.append(contentsOf: value.utf8)
        self.bytes.append(0)
    }
    mutating func raw(_ value: some Sequence<UInt8>) { self.bytes.append(contentsOf: value) }

    /// A value with its length in front.
    mutating func counted(_ body: (inout MessageBuffer) throws -> Void) rethrows {
        let before = self.bytes.count
        self.int32(0)
        try body(&self)
        let length = UInt32(self.bytes.count - before - 4)
        for index in 0..<4 { self.bytes[before + index] = UInt8(truncatingIfNeeded: length >> (24 - 8 * index)) }
    }
}
