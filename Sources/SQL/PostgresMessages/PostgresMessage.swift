/// A whole message of PostgreSQL's protocol, of the few that a node or a proxy itself reads or writes.
package struct PostgresMessage: Sendable {
    // A connection's first packet has one of these in place of a protocol's version.
    package static let cancelRequestCode: Int32 = 80_877_102
    package static let tlsRequestCode: Int32 = 80_877_103
    package static let gssRequestCode: Int32 = 80_877_104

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

    /// Whether a startup packet asks for a replication connection.
    package static func isReplication(_ parameters: [String: String]) -> Bool {
        !["0", "false", "off", "no"].contains(parameters["replication"] ?? "0")
    }

    /// Of an `ErrorResponse`.
    package func field(_ name: Unicode.Scalar) -> String? {
        let field = self.body.split(separator: 0).first { $0.first == UInt8(ascii: name) }
        return field.map { String(decoding: $0.dropFirst(), as: UTF8.self) }
    }
}

extension [PostgresMessage] {
    /// Of `ParameterStatus` messages. A driver may check each value, so it must not get one that a later report replaces.
    package var latestReports: [PostgresMessage] {
        var names: Set<ArraySlice<UInt8>> = []
        return self.reversed().filter { names.insert($0.body.prefix { $0 != 0 }).inserted }.reversed()
    }
}
