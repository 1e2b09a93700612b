/// What only a space of kind `postgres` has.
package struct PostgresInfo: Codable, Equatable, Sendable {
    package struct Copy: Codable, Equatable, Sendable {
        package var node: Int
        /// primary, standby, recovering, damaged or down.
        package var state: String
        /// Why its latest step failed.
        package var problem: String?

        package init(node: Int, state: String, problem: String?) {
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

    package init() {}
}
