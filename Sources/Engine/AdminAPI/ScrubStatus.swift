/// A node's scrubber. For a node that does not answer, the command line fills in only `id` and `state`.
package struct ScrubStatus: Codable, Equatable, Sendable {
    package struct Pass: Codable, Equatable, Sendable {
        package var number: UInt64
        package var began: String
        package var ended: String
        package var bytes: UInt64

        package init(number: UInt64, began: String, ended: String, bytes: UInt64) {
            self.number = number
            self.began = began
            self.ended = ended
            self.bytes = bytes
        }
    }

    package var id: Int
    package var state: ScrubberState
    package var interval_seconds: UInt64?
    /// The number of the pass that is running.
    @Nullable package var pass: UInt64?
    package var wanted_pass: UInt64?
    package var checked_bytes: UInt64?
    package var total_bytes: UInt64?
    @Nullable package var last_pass: Pass?
    /// Nil until a whole pass has ended since the node's start.
    @Nullable package var oldest_unverified: String?
    @Nullable package var oldest_unverified_seconds: UInt64?
    package var damaged: Int?
    package var repaired: Int?
    package var open: Int?

    package init(
        id: Int, state: ScrubberState, interval_seconds: UInt64? = nil, pass: UInt64? = nil, wanted_pass: UInt64? = nil,
        checked_bytes: UInt64? = nil, total_bytes: UInt64? = nil, last_pass: Pass? = nil,
        oldest_unverified: String? = nil, oldest_unverified_seconds: UInt64? = nil, damaged: Int? = nil,
        repaired: Int? = nil, open: Int? = nil
    ) {
        self.id = id
        self.state = state
        self.interval_seconds = interval_seconds
        self.pass = pass
        self.wanted_pass = wanted_pass
        self.checked_bytes = checked_bytes
        self.total_bytes = total_bytes
        self.last_pass = last_pass
        self.oldest_unverified = oldest_unverified
        self.oldest_unverified_seconds = oldest_unverified_seconds
        self.damaged = damaged
        self.repaired = repaired
        self.open = open
    }
}
