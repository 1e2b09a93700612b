/// What only a space of kind `postgres` has.
package struct PostgresInfo: Codable, Equatable, Sendable {
    package struct Copy: Codable, Equatable, Sendable {
        package var node: Int
        package var state: PostgresCopyState
        /// What keeps it from full service.
        package var problem: String?
        /// Of a standby that streams: the primary's WAL that it has yet to flush, and to replay.
        package var flush_lag_bytes: UInt64?
        package var replay_lag_bytes: UInt64?
        /// The logical slots that it has. On a standby, those that would survive a failover to it.
        package var slots: [String]?

        package init(node: Int, state: PostgresCopyState, problem: String?) {
            self.node = node
            self.state = state
            self.problem = problem
        }
    }

    /// PostgreSQL's major version.
    package var version = 0
    package var timeline = 0
    package var extensions: [String] = []
    package var settings: [String: String] = [:]
    package var copies: [Copy] = []
    /// In the latest 1,000 failovers that lost any.
    package var wal_bytes_lost: UInt64?
    package var locale: String?
    package var allows_roles: Bool?
    package var logical_decoding: Bool?
    /// Slots that a consumer has made and not dropped, and that the primary lacks.
    package var lost_slots: [String]?
    /// The node whose copy `space rebuild` has yet to replace.
    package var rebuilding: Int?
    package var upgrade: PostgresUpgrade?

    package init() {}
}
