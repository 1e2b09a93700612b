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
            do { try Self.tryBinding(host, port) } catch { return ServerError(port: what, host, port, error) }
        }
        return nil
    }

    private static func tryBinding(_ host: String, _ port: Int) throws {
        let address = try Self.address(host, port)
        let socket = Glibc.socket(
            Int32(address.protocol.rawValue), Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { throw IOError(errnoCode: errno, reason: "socket") }
        defer { close(socket) }
        var yes: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
        let code = address.withSockAddr { bind(socket, $0, socklen_t($1)) == 0 ? 0 : errno }
        guard code == 0 else { throw IOError(errnoCode: code, reason: "bind") }
    }
}

extension ServerError {
    /// The port of that name cannot be listened on.
    init(port name: String, _ host: String, _ port: Int, _ error: any Error, note: String = "") {
        let code = (error as? IOError)?.errnoCode
        let reason = code.map { String(cString: strerror($0)) } ?? "\(error)"
        let ending = name == "peer" ? ", and where the other nodes reach it now with --peer-advertise." : "."
        let advice =
            code == EADDRNOTAVAIL
            ? "This machine has no such address: say which one it has with --\(name)-listen\(ending)"
            : "Choose another with --\(name)-listen, or stop the process that uses it."
        self.init(code: 69, message: "The \(name) port \(host):\(port) cannot be used: \(reason)\(note). \(advice)")
    }
}
