/// Carries the sessions of a database from a node without a copy to a node with one. Never called on the core loop.
package protocol SessionTunnel: Sendable {
    /// Begins to take other nodes' sessions. Returns the address that they are to dial.
    func listen(for host: SessionHost) throws -> (host: String, port: Int)

    /// Returns when the session has ended. False if the holder has not taken it, and nothing has passed either way.
    func relay(_ client: RoutedClient, as login: RelayedLogin, to holder: DatabaseHolder) -> Bool
}

/// The server that runs other nodes' sessions.
package struct SessionHost: Sendable {
    /// Takes one as a connected socket.
    let accept: @Sendable (Int32, RelayedLogin) -> Void
    /// A silent node's sessions end, or they would keep their locks: it may never close their connections.
    let reaches: @Sendable (_ node: Int) -> Bool

    package init(accept: @escaping @Sendable (Int32, RelayedLogin) -> Void, reaches: @escaping @Sendable (Int) -> Bool)
    {
        self.accept = accept
        self.reaches = reaches
    }
}

/// What the relaying node vouches for. The holder looks up the user's rights itself.
package struct RelayedLogin: Codable, Sendable {
    /// Identifies the password that the client has proved. Nil for the user `default`.
    package var accessKey: String?
    package var clientHost: String

    package init(accessKey: String?, clientHost: String) {
        self.accessKey = accessKey
        self.clientHost = clientHost
    }
}

package struct DatabaseHolder: Sendable {
    package let address: (host: String, port: Int)
    package let isReachable: @Sendable () -> Bool

    package init(address: (host: String, port: Int), isReachable: @escaping @Sendable () -> Bool) {
        self.address = address
        self.isReachable = isReachable
    }
}
