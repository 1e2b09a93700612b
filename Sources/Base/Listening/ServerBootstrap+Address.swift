package import NIOCore
package import NIOPosix

extension ServerBootstrap {
    /// Binds to an address in numbers as it stands: looked up, one of IPv6 is refused on a machine that has none but the
    /// loopback's. A name is looked up.
    package func bind(address host: String, port: Int) -> EventLoopFuture<any Channel> {
        guard let address = try? SocketAddress(ipAddress: host, port: port) else {
            return self.bind(host: host, port: port)
        }
        return self.bind(to: address)
    }
}
