public import Replication

/// A TCP connection of a client to the floating address.
public struct ClientConnection: Sendable, Hashable {
    /// The client's IP address: 4 or 16 bytes, in network order.
    public var host: [UInt8]
    public var port: UInt16
    /// The port of the floating address that the client is connected to.
    public var serverPort: UInt16

    public init(host: [UInt8], port: UInt16, serverPort: UInt16) {
        self.host = host
        self.port = port
        self.serverPort = serverPort
    }
}

/// The connections to one floating address. They are kept as on the wire, so that the core loop only copies them.
public struct ClientList: Sendable, Equatable {
    /// At most this many connections to the floating address are reset after a move. The others are not reset.
    public static let maxConnections = 65_536

    /// The floating address: 4 or 16 bytes, in network order.
    public let address: [UInt8]
    /// For each connection: the client's address, its u16 port, and the server's u16 port.
    private var records: [UInt8] = []

    /// It leaves out connections of the other address family, and those beyond the limit.
    public init(address: [UInt8], connections: [ClientConnection] = []) {
        self.address = address
        for connection in connections.lazy.filter({ $0.host.count == address.count }).prefix(Self.maxConnections) {
            self.records.append(contentsOf: connection.host)
            self.records.append(littleEndian: connection.port)
            self.records.append(littleEndian: connection.serverPort)
        }
    }

    private var recordBytes: Int { self.address.count + 4 }

    public var count: Int { self.records.count / self.recordBytes }

    public var connections: [ClientConnection] {
        stride(from: 0, to: self.records.count, by: self.recordBytes).map { start in
            let ports = start + self.address.count
            let host = Array(self.records[start..<ports])
            return ClientConnection(host: host, port: self.port(at: ports), serverPort: self.port(at: ports + 2))
        }
    }

    private func port(at offset: Int) -> UInt16 { UInt16(self.records[offset]) | UInt16(self.records[offset + 1]) << 8 }

    fileprivate func encode(into out: inout [UInt8]) {
        out.append(UInt8(self.address.count))
        out.append(contentsOf: self.address)
        out.append(littleEndian: UInt32(self.count))
        out.append(contentsOf: self.records)
    }

    fileprivate init(_ reader: inout ByteReader) throws(MalformedBytes) {
        let length = Int(try reader.read(UInt8.self))
        guard length == 4 || length == 16 else { throw MalformedBytes("an IP address has \(length) bytes") }
        self.address = Array(try reader.take(length))
        let count = Int(try reader.read(UInt32.self))
        guard count <= Self.maxConnections else { throw MalformedBytes("too many connections") }
        self.records = Array(try reader.take(count * self.recordBytes))
    }
}

/// The clients that a node had when it last held the floating address.
public struct ClientReport: Sendable, Equatable {
    public var holder: NodeID
    /// The holder has finished tickling the clients of earlier holders, so their reports can be forgotten.
    public var replacesOthers: Bool
    public var clients: ClientList

    public init(holder: NodeID, replacesOthers: Bool, clients: ClientList) {
        self.holder = holder
        self.replacesOthers = replacesOthers
        self.clients = clients
    }

    func encode(into out: inout [UInt8]) {
        out.append(littleEndian: self.holder.rawValue)
        out.append(self.replacesOthers ? 1 : 0)
        self.clients.encode(into: &out)
    }

    init(_ reader: inout ByteReader) throws(MalformedBytes) {
        self.holder = NodeID(try reader.read(UInt32.self))
        self.replacesOthers = try reader.read(UInt8.self) != 0
        self.clients = try ClientList(&reader)
    }
}
