import Glibc
import Listening
import NIOCore

extension Server {
    /// Why the node may not start: other machines would reach a port for clients, and no password is set.
    static func unprotectedListener(_ configuration: ServerConfiguration) -> ServerError? {
        guard configuration.password == nil else { return nil }
        guard let open = configuration.ports.first(where: { $0.audience != .peers && !Self.isLoopback($0.host) }) else {
            return nil
        }
        return ServerError(
            code: 78,
            message:
                "\(open.name).listen is \(open.host), which others reach, and no password is set: set one with --password-file, or listen on 127.0.0.1."
        )
    }

    /// By the address that would be listened on: a name may begin with "127." and lead anywhere.
    package static func isLoopback(_ host: String) -> Bool { (try? Self.address(host, 0))?.isLoopback ?? false }

    private static func address(_ host: String, _ port: Int) throws -> SocketAddress {
        try (try? SocketAddress(ipAddress: host, port: port)) ?? .makeAddressResolvingHost(host, port: port)
    }

    /// Why this machine cannot be the node that an empty directory is to be made for; nil: it can.
    ///
    /// Else:
    /// 1. `serve --node 2` is typed on node 1's machine, which has no such address, and ends.
    /// 2. `serve --node 1`, as it should have been, is refused: the directory is node 2's.
    static func unusableAddress(_ configuration: ServerConfiguration) -> ServerError? {
        let addresses =
            [("peer", configuration.peerHost, configuration.peerPort)]
            + configuration.ports.map { ($0.name, $0.host, $0.port) }
        for (what, host, port) in addresses {
            guard let reason = Self.whyNot(host, port) else { continue }
            return ServerError(code: 69, message: Self.unusable(what, host, port, reason))
        }
        return nil
    }

    /// Nil: it can be listened on.
    private static func whyNot(_ host: String, _ port: Int) -> String? {
        let address: SocketAddress
        do { address = try Self.address(host, port) } catch { return "\(error)" }
        let socket = Glibc.socket(
            Int32(address.protocol.rawValue), Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { return String(cString: strerror(errno)) }
        defer { close(socket) }
        var yes: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        return address.withSockAddr { bind(socket, $0, socklen_t($1)) == 0 ? nil : String(cString: strerror(errno)) }
    }
}
