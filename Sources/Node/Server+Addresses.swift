import Glibc
import Listening
import NIOCore

extension Server {
    /// Why the node may not start: other machines would reach a port for clients, and no password is set.
    static func unprotectedListener(_ configuration: ServerConfiguration) -> ServerError? {
        guard configuration.password == nil else { return nil }
        let hosts =
            [("redis", configuration.redisHost)]
            + Self.protocols.compactMap { name in configuration.listeners[name].map { (name, $0.host) } }
        guard let (name, host) = hosts.first(where: { !Self.isLoopback($0.1) }) else { return nil }
        return ServerError(
            code: 78,
            message:
                "\(name).listen is \(host), which others reach, and no password is set: set one with --password-file, or listen on 127.0.0.1."
        )
    }

    /// By the address that would be listened on: a name may begin with "127." and lead anywhere.
    private static func isLoopback(_ host: String) -> Bool { (try? Self.address(host, 0))?.isLoopback ?? false }

    private static func address(_ host: String, _ port: Int) throws -> SocketAddress {
        try (try? SocketAddress(ipAddress: host, port: port)) ?? .makeAddressResolvingHost(host, port: port)
    }

    /// Why this machine cannot be the node that an empty directory is to be made for; nil: it can.
    ///
    /// Else:
    /// 1. `serve --node 2` is typed on node 1's machine, which has no such address, and ends.
    /// 2. `serve --node 1`, as it should have been, is refused: the directory is node 2's.
    static func unusableAddress(_ configuration: ServerConfiguration) -> ServerError? {
        var addresses = [("peer", configuration.peerHost, configuration.peerPort)]
        if configuration.makeMachine == nil {
            addresses.append(("redis", configuration.redisHost, configuration.redisPort))
        }
        for (name, address) in configuration.listeners.sorted(by: { $0.key < $1.key }) {
            addresses.append((name, address.host, address.port))
        }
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
