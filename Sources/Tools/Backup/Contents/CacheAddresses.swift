package import Client

/// Where the nodes that are up serve caches.
package struct CacheAddresses {
    package let all: [(node: Int, address: HostPort)]
    private let access: Access

    package init(_ all: [(node: Int, address: HostPort)], access: Access) {
        self.all = all
        self.access = access
    }

    /// - Parameter number: to select.
    package func connect(to address: HostPort, number: Int) throws(ClientError) -> RedisClient {
        let client = try RedisClient(
            host: address.host, port: address.port, tls: self.access.tls, local: self.access.local,
            timeoutMilliseconds: 20_000)
        for words in [self.access.login, ["SELECT", "\(number)"]] {
            guard let words else { continue }
            if case .error(let text) = try client.command(words) { throw ClientError(description: text) }
        }
        return client
    }
}
