package import Database
package import PostgresRelay

/// The databases that clients may name. Called from clients' threads, which it may hold up for a moment.
package protocol DatabaseDirectory: Sendable {
    /// Nil: there is none of this name.
    ///
    /// - Throws: `unreachable` where the node cannot tell.
    func database(named name: String) throws(DatabaseError) -> Database?
    /// Where a new session is to run. Nil if there is no such database.
    func place(ofSessionIn name: String) throws(DatabaseError) -> SessionPlace?
    /// No node has taken a session that has waited since then, by `monotonicNow`.
    func noteFailedLogin(to name: String, since: UInt64)

    /// Nil if the database is no longer open.
    func history(of database: Database) -> DatabaseHistory?

    /// Whether all nodes have `Feature.sourcedDefinitions`.
    var hasSourcedDefinitions: Bool { get }

    /// Sorted.
    var names: [String] { get }
    /// - Returns: why there is none now, in one sentence; nil: it is there.
    func create(_ name: String) -> String?
    func drop(_ name: String) -> String?
}

/// Tells whether a session at another node would reach the same data.
package struct DatabaseHistory: Sendable {
    /// A restore or a conversion gives a name another group. A recovery or a change of strategy begins a new era.
    let identity: String
    /// The failure of a node may take acknowledged commits with it.
    let mayLoseWrites: Bool
}

package enum SessionPlace {
    /// This node keeps its copy until `end` is called, for a limited time.
    case here(Database, end: () -> Void)
    /// Nil while no node is known to take it.
    case elsewhere(DatabaseHolder?)
}

extension DatabaseDirectory {
    package var hasSourcedDefinitions: Bool { true }

    package func noteFailedLogin(to name: String, since: UInt64) {}

    package func history(of database: Database) -> DatabaseHistory? { nil }

    package func place(ofSessionIn name: String) throws(DatabaseError) -> SessionPlace? {
        try self.database(named: name).map { .here($0, end: {}) }
    }
}
