import PostgresMessages

/// A whole message of PostgreSQL's protocol, of the few that the node itself reads or writes.
package struct PostgresMessage: Sendable {
    package var kind: Unicode.Scalar
    package var body: [UInt8]

    package init(kind: Unicode.Scalar, body: [UInt8]) {
        self.kind = kind
        self.body = body
    }

    package var bytes: [UInt8] { [UInt8(self.kind.value)] + Self.packet(self.body) }

    /// With its length in front.
    package static func packet(_ body: [UInt8]) -> [UInt8] { Self.bytes(Int32(body.count + 4)) + body }
    package static func bytes(_ number: Int32) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { Array($0) } }
    package static func strings(_ texts: [String]) -> [UInt8] { texts.flatMap { Array($0.utf8) + [0] } }

    package static func startup(_ parameters: [String: String]) -> [UInt8] {
        Self.packet([0, 3, 0, 0] + Self.strings(parameters.flatMap { [$0.key, $0.value] } + [""]))
    }

    /// Of a startup packet, after its length.
    package static func parameters(ofStartup packet: [UInt8]) -> [String: String] {
        let texts = packet.dropFirst(4).split(separator: 0, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        let pairs = stride(from: 1, to: texts.count, by: 2).map { (texts[$0 - 1], texts[$0]) }
        return Dictionary(pairs.prefix { !$0.0.isEmpty }) { $1 }
    }

    package static func fatal(_ code: String, _ text: String, hint: String) -> PostgresMessage {
        PostgresMessage(kind: "E", body: Self.strings(["SFATAL", "VFATAL", "C" + code, "M" + text, "H" + hint, ""]))
    }

    /// Of an `ErrorResponse`.
    package var failure: Failure {
        func field(_ name: Unicode.Scalar) -> String? {
            let field = self.body.split(separator: 0).first { $0.first == UInt8(ascii: name) }
            return field.map { String(decoding: $0.dropFirst(), as: UTF8.self) }
        }
        return Failure(field("M") ?? "an error without a message", code: field("C"))
    }
}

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
}
