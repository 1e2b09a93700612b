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

    /// - Returns: where they begin.
    private mutating func skip(_ count: Int) throws -> Int {
        guard count >= 0, self.body.count - self.place >= count else {
            throw ProtocolViolation(message: "insufficient data left in message")
        }
        defer { self.place += count }
        return self.place
    }

    mutating func bytes(_ count: Int) throws -> ArraySlice<UInt8> {
        let start = try self.skip(count)
        return self.body[start..<self.place]
    }

    mutating func byte() throws -> UInt8 { try self.integer() }
    mutating func int16() throws -> Int16 { try self.integer() }
    mutating func int32() throws -> Int32 { try self.integer() }

    private mutating func integer<Number: FixedWidthInteger & BitwiseCopyable>() throws -> Number {
        let start = try self.skip(MemoryLayout<Number>.size)
        return Number(bigEndian: self.body.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: start, as: Number.self) })
    }

    /// Up to a zero byte.
    mutating func string() throws -> String {
        guard let end = self.body[self.place...].firstIndex(of: 0) else {
            throw ProtocolViolation(message: "invalid string in message")
        }
        defer { self.place = end + 1 }
        return try Self.text(self.body[self.place..<end])
    }

    static func text(_ bytes: ArraySlice<UInt8>) throws -> String {
        // As names and numbers are, in each message: validating is slow.
        if bytes.allSatisfy({ $0 < 0x80 && $0 != 0 }) { return String(decoding: bytes, as: UTF8.self) }
        // SQLite's functions would take a zero byte for the end of the text.
        guard !bytes.contains(0), let text = String(validating: bytes, as: UTF8.self) else {
            throw PostgresError("22021", "invalid byte sequence for encoding \"UTF8\"")
        }
        return text
    }
}

/// Messages to a client, gathered.
struct MessageBuffer {
    private(set) var bytes: [UInt8] = []

    var count: Int { self.bytes.count }

    /// Room for short answers stays.
    mutating func removeAll() { self.bytes.removeAll(keepingCapacity: self.bytes.capacity <= 4 << 10) }

    /// Back to a former `count`.
    mutating func truncate(to count: Int) { self.bytes.removeSubrange(count...) }

    mutating func message(_ kind: Unicode.Scalar) { self.message(kind) { _ in } }

    mutating func message(_ kind: Unicode.Scalar, _ body: (inout MessageBuffer) throws -> Void) rethrows {
        let before = self.bytes.count
        self.bytes.append(UInt8(ascii: kind))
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
        let start = self.bytes.count
        self.bytes.append(contentsOf: value.utf8)
        // An error may quote a value with a zero byte, after which the client would read the rest as further fields.
        for place in start..<self.bytes.count where self.bytes[place] == 0 { self.bytes[place] = UInt8(ascii: "?") }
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
