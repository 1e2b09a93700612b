import Accounts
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
}

extension PostgresSession {
    /// Returns false at once if the database is not the router's.
    func route(to name: String, _ parameters: [String: String]) throws -> Bool {
        guard let router = self.server.options.router, router.routes(name) else { return false }
        router.relay(try self.handOver(to: name, parameters))
        return true
    }

    func handOver(to name: String, _ parameters: [String: String]) throws -> RoutedClient {
        let account = self.login.value?.account
        guard account?.has(.read, in: name) ?? true else {
            throw PostgresError("42501", "permission denied for database \"\(name)\"")
        }
        try self.flush()
        return RoutedClient(
            connection: self.stream.lend(), database: name, parameters: parameters,
            mayWrite: account?.has(.write, in: name) ?? true, isAdministrator: self.isAdministrator,
            isWelcome: { !self.cancellation.isGone && (try? self.checkLogin()) != nil })
    }
}
