package import TLS

/// Takes over the sessions of databases that another server runs, after TLS and the login. Called on clients' threads.
package protocol SessionRouter: Sendable {
    /// It shares the router's port. Nil before the node has started.
    var tunnel: (any SessionTunnel)? { get }

    func routes(_ database: String) -> Bool
    /// Begins with `AuthenticationOk` or an error, and returns when the session has ended.
    func relay(_ client: RoutedClient)
    /// Ignores the keys of sessions that are not its own.
    func cancel(process: Int32, key: Int32)
}

package struct RoutedClient {
    package typealias Connection = (socket: Int32, tls: TLSConnection?, unread: [UInt8])

    package var connection: Connection
    package var database: String
    /// Of the startup message.
    package var parameters: [String: String]
    package var mayWrite: Bool
    package var isAdministrator: Bool
    /// False once the client is gone, or its user has lost a right.
    package var isWelcome: () -> Bool

    package init(
        connection: Connection, database: String, parameters: [String: String], mayWrite: Bool, isAdministrator: Bool,
        isWelcome: @escaping () -> Bool
    ) {
        self.connection = connection
        self.database = database
        self.parameters = parameters
        self.mayWrite = mayWrite
        self.isAdministrator = isAdministrator
        self.isWelcome = isWelcome
    }
}
