import Formats
import Glibc

/// Asks the kernel for the established TCP connections to an address, as `ss` does. This needs no privilege. See
/// sock_diag(7) for the structures.
enum ConnectionTable {
    private static let sockDiag: Int32 = 4
    private static let headerBytes = 16
    /// The types of netlink messages.
    private static let done: UInt16 = 3
    private static let byFamily: UInt16 = 20
    /// Offsets in `inet_diag_msg`.
    private static let (ownPort, peerPort, ownHost, peerHost, socketEnd) = (4, 6, 8, 24, 40)
    /// How an IPv6 socket shows the address of an IPv4 connection.
    private static let mappedPrefix: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff]

    /// Nil if the kernel does not tell.
    static func connections(to address: [UInt8]) -> [ClientConnection]? {
        let viaIPv6 = Self.connections(to: address, family: AF_INET6)
        guard address.count == 4 else { return viaIPv6 }
        return Self.connections(to: address, family: AF_INET).map { $0 + (viaIPv6 ?? []) }
    }

    private static func connections(to address: [UInt8], family: Int32) -> [ClientConnection]? {
        let fd = socket(AF_NETLINK, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), Self.sockDiag)
        guard fd >= 0 else { return nil }
        defer { close(fd) }
        let request = Self.request(family: family)
        guard send(fd, request, request.count, 0) == request.count else { return nil }

        let prefix = family == AF_INET6 && address.count == 4 ? Self.mappedPrefix : []
        var found: [ClientConnection] = []
        var buffer = [UInt8](repeating: 0, count: 32 << 10)
        while true {
            let count = recv(fd, &buffer, buffer.count, 0)
            guard count > 0 else { return nil }
            for (type, body) in Self.messages(in: buffer[..<count]) {
                if type == Self.done { return body.allSatisfy { $0 == 0 } ? found : nil }
                guard type == Self.byFamily, body.count >= Self.socketEnd else { return nil }
                guard body.dropFirst(Self.ownHost).starts(with: prefix + address) else { continue }
                let host = Array(body.dropFirst(Self.peerHost + prefix.count).prefix(address.count))
                let (port, serverPort) = (Self.port(in: body, at: Self.peerPort), Self.port(in: body, at: Self.ownPort))
                found.append(ClientConnection(host: host, port: port, serverPort: serverPort))
            }
        }
    }

    /// `nlmsghdr` and `inet_diag_req_v2`.
    private static func request(family: Int32) -> [UInt8] {
        let (length, requestAndDump, established) = (72, UInt16(0x301), UInt32(1 << 1))
        var request: [UInt8] = []
        request.append(littleEndian: UInt32(length))
        request.append(littleEndian: Self.byFamily)
        request.append(littleEndian: requestAndDump)
        request.append(littleEndian: UInt64(0))
        request.append(contentsOf: [UInt8(family), UInt8(IPPROTO_TCP), 0, 0])
        request.append(littleEndian: established)
        return request + [UInt8](repeating: 0, count: length - request.count)
    }

    private static func messages(in datagram: ArraySlice<UInt8>) -> [(type: UInt16, body: ArraySlice<UInt8>)] {
        var messages: [(type: UInt16, body: ArraySlice<UInt8>)] = []
        var rest = datagram
        while rest.count >= Self.headerBytes {
            let length = Int(rest.withUnsafeBytes { $0.loadUnaligned(as: UInt32.self) })
            let type = rest.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 4, as: UInt16.self) }
            messages.append((type, rest.prefix(length).dropFirst(Self.headerBytes)))
            rest = rest.dropFirst(max(Self.headerBytes, (length + 3) & ~3))
        }
        return messages
    }

    private static func port(in body: ArraySlice<UInt8>, at offset: Int) -> UInt16 {
        UInt16(bigEndian: body.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt16.self) })
    }
}
