package import Accounts
package import TLS

/// Takes over the sessions of databases that another server runs, after TLS and the login. Called on clients' threads.
package protocol SessionRouter: Sendable {
    /// It shares the router's port. Nil before the node has started.
    var tunnel: (any SessionTunnel)? { get }
    /// It also has the sessions of embedded databases.
    var proxies: ProxyRoster { get }

    func routes(_ database: String) -> Bool
    /// Begins with `AuthenticationOk` or an error, and returns when the session has ended.
    func relay(_ client: RoutedClient)
    /// For a session of any node. Unknown keys are ignored.
    func cancel(process: Int32, key: Int32)
}

/// A user who has logged in at some node. The node that runs the session looks up the user's right itself.
package struct RoutedUser: Codable, Sendable {
    package var name: String
    /// Of the accounts at the login. Older ones must not decide about it.
    package var generation: UInt64

    package init(name: String, generation: UInt64) {
        self.name = name
        self.generation = generation
    }
}

/// A proxy takes a fatal error for its session's end. After a connection that merely ends, it tries another node.
package struct RoutedProxy {
    /// The session's node stops.
    package let isRecalled: () -> Bool
    /// An administrator or a revocation has ended the session.
    package let isDismissed: () -> Bool

    package init(isRecalled: @escaping () -> Bool, isDismissed: @escaping () -> Bool) {
        self.isRecalled = isRecalled
        self.isDismissed = isDismissed
    }
}

package struct RoutedClient {
    package typealias Connection = (socket: Int32, tls: TLSConnection?, unread: [UInt8])

    package var connection: Connection
    package var database: String
    /// Of the startup message.
    package var parameters: [String: String]
    /// Nil for a login that is no user's.
    package var user: RoutedUser?
    /// In this database.
    package var right = Right.admin
    package var isAdministrator = true
    /// It has asked for reads that may be behind.
    package var readsStale = false
    /// Nil unless the client is `kintsugi proxy`.
    package var proxy: RoutedProxy?
    /// The client has closed its side, or its node has ended the session.
    package let isGone: () -> Bool
    /// False once its user has lost a right.
    package let hasRights: () -> Bool

    package init(
        connection: Connection, database: String, parameters: [String: String], isGone: @escaping () -> Bool,
        hasRights: @escaping () -> Bool
    ) {
        self.connection = connection
        self.database = database
        self.parameters = parameters
        self.isGone = isGone
        self.hasRights = hasRights
    }

    package func isWelcome() -> Bool { !self.isGone() && self.hasRights() }

    /// Why the session on this wire has ended, if the reason lies with the client.
    package func reasonForEnd(on wire: Wire) -> String? {
        guard self.hasRights() else { return "the user's rights have changed or cannot be confirmed" }
        return wire.hasEnded || self.isGone() ? "the client or its node has closed the connection" : nil
    }
}
