package struct BalanceStatus: Codable, Equatable, Sendable {
    package struct Move: Codable, Equatable, Sendable {
        package var space: String
        /// That would get a replica.
        package var node: Int

        package init(space: String, node: Int) { (self.space, self.node) = (space, node) }
    }

    /// on, leaders or off.
    package var mode: String
    /// Nothing is left to move in this mode.
    package var settled: Bool
    /// The spaces with a replica that is moving, or is the next to move.
    package var copies: [String]
    /// The groups whose leadership is to move.
    package var leaders: [String]
    /// The groups that are led where an operator put them.
    package var held: [String]
    /// The groups that keep it from being settled because they have no leader.
    package var leaderless: [String] = []
    /// A move that is left out because its node lacks memory or disk space.
    package var without_room: Move?

    package init(mode: String, settled: Bool, copies: [String], leaders: [String], held: [String]) {
        self.mode = mode
        self.settled = settled
        self.copies = copies
        self.leaders = leaders
        self.held = held
    }
}
