package import PostgresMessages

extension Wire {
    private static let maxPacketBytes: UInt64 = 64 << 10

    package func readPacket(_ keepWaiting: KeepWaiting) throws -> [UInt8] {
        let length = try self.read(4, keepWaiting)[...].bigEndian
        guard length >= 4, length <= Self.maxPacketBytes else { throw Failure("invalid message length") }
        return try self.read(Int(length) - 4, keepWaiting)
    }

    package func readMessage(_ keepWaiting: KeepWaiting) throws -> PostgresMessage {
        PostgresMessage(kind: Unicode.Scalar(try self.read(1, keepWaiting)[0]), body: try self.readPacket(keepWaiting))
    }

    /// Nil if the message was too long to be kept.
    package func readMessageOrSkipIt(_ keepWaiting: KeepWaiting) throws -> PostgresMessage? {
        let header = try self.read(MessageScanner.headerBytes, keepWaiting)
        let length = try MessageScanner.bodyBytes(ofMessageAt: 0, in: header)
        let limit = Int(Self.maxPacketBytes) - 4
        guard length > limit else {
            return PostgresMessage(kind: Unicode.Scalar(header[0]), body: try self.read(length, keepWaiting))
        }
        for start in stride(from: 0, to: length, by: limit) {
            _ = try self.read(min(limit, length - start), keepWaiting)
        }
        return nil
    }
}
