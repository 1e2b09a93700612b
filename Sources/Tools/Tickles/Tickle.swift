import Formats

/// Bare ACKs for one connection to the floating address. The client answers with the sequence number that it expects. The
/// address's new holder knows no such connection, so its kernel sends a reset with that number, which the client accepts.
/// A connection that is alive takes no harm.
struct Tickle: Equatable {
    /// The floating address.
    let server: HostAddress
    let client: HostAddress
    private let serverPort: UInt16
    private let clientPort: UInt16

    /// Nil unless the client is another host, of the same address family.
    init?(_ connection: ClientConnection, from server: HostAddress) {
        guard let client = HostAddress(bytes: connection.host), client.isIPv6 == server.isIPv6, client != server,
            connection.port != 0, connection.serverPort != 0
        else { return nil }
        self.server = server
        self.client = client
        self.serverPort = connection.serverPort
        self.clientPort = connection.port
    }

    var connection: ClientConnection {
        ClientConnection(host: self.client.bytes, port: self.clientPort, serverPort: self.serverPort)
    }

    // MARK: As a line in the pipe

    /// With its line break. An address has at most 45 characters, and a port 5.
    static let maxLineBytes = 104

    /// Such as `10.0.0.100 7001 10.0.0.9 43122`, without its line break.
    var line: String { "\(self.server.text) \(self.serverPort) \(self.client.text) \(self.clientPort)" }

    /// Nil unless the line is well formed, and names a connection to `server`.
    init?(line: ArraySlice<UInt8>, from server: HostAddress) {
        let words = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
        guard words.count == 4, !line.contains(0), HostAddress(words[0]) == server, let serverPort = UInt16(words[1]),
            let client = HostAddress(words[2]), let port = UInt16(words[3])
        else { return nil }
        self.init(ClientConnection(host: client.bytes, port: port, serverPort: serverPort), from: server)
    }

    // MARK: As IP packets

    /// The connection's numbers are unknown. Linux's connection tracking, as in front of a container, drops a segment whose
    /// numbers are ahead of them, and passes one whose numbers are behind. Of these four, one is behind in both.
    var packets: [[UInt8]] {
        let halves: [UInt32] = [0, 1 << 31]
        let header = self.ipHeader
        return halves.flatMap { sequence in halves.map { header + self.segment(sequence: sequence, acknowledging: $0) }
        }
    }

    private static let (tcp, segmentBytes, hopLimit): (UInt8, UInt8, UInt8) = (6, 20, 64)

    /// The kernel fills in the identification and the checksum of IPv4.
    private var ipHeader: [UInt8] {
        let fields: [UInt8] =
            self.server.isIPv6
            ? [0x60, 0, 0, 0, 0, Self.segmentBytes, Self.tcp, Self.hopLimit]
            : [0x45, 0, 0, 20 + Self.segmentBytes, 0, 0, 0, 0, Self.hopLimit, Self.tcp, 0, 0]
        return fields + self.server.bytes + self.client.bytes
    }

    private func segment(sequence: UInt32, acknowledging: UInt32) -> [UInt8] {
        let (lengthAndFlags, window): (UInt16, UInt16) = (0x5010, 1024)
        var fields: [UInt8] = []
        fields.append(bigEndian: self.serverPort)
        fields.append(bigEndian: self.clientPort)
        fields.append(bigEndian: sequence)
        fields.append(bigEndian: acknowledging)
        fields.append(bigEndian: lengthAndFlags)
        fields.append(bigEndian: window)
        let pseudoHeader = self.server.bytes + self.client.bytes + [0, Self.tcp, 0, Self.segmentBytes]
        fields.append(bigEndian: Self.checksum(of: pseudoHeader + fields))
        let urgentPointer: [UInt8] = [0, 0]
        return fields + urgentPointer
    }

    /// RFC 1071, for an even number of bytes.
    private static func checksum(of bytes: [UInt8]) -> UInt16 {
        var sum = 0
        for at in stride(from: 0, to: bytes.count, by: 2) { sum += Int(bytes[at]) << 8 | Int(bytes[at + 1]) }
        while sum > 0xffff { sum = sum >> 16 + sum & 0xffff }
        return ~UInt16(sum)
    }
}

extension [UInt8] {
    fileprivate mutating func append(bigEndian value: some FixedWidthInteger) {
        self.append(littleEndian: value.byteSwapped)
    }
}
