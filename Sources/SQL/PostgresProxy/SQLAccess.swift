/// What the proxy's file says about SQL sessions.
package struct SQLAccess: Sendable {
    /// Nil for the user `default`.
    package var user: String?
    /// Nil for a cluster without a password.
    package var password: String?
    /// For the clients that name no database that applies.
    package var database: String?

    package init(user: String?, password: String?, database: String?) {
        self.user = user
        self.password = password
        self.database = database
    }
}
