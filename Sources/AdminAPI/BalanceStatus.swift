package struct BalanceStatus: Codable, Equatable, Sendable {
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

    package init(mode: String, settled: Bool, copies: [String], leaders: [String], held: [String]) {
        self.mode = mode
        self.settled = settled
        self.copies = copies
        self.leaders = leaders
        self.held = held
    }
}
