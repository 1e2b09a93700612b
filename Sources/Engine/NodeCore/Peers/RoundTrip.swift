import Replication

/// The round trip to a peer's core, measured by questions on the data connection.
///
/// The estimate is the shorter of the last two samples: one answer that waited behind a large message or a stalled process says
/// nothing about the link, and a link that has become slow is known after two.
struct RoundTrip {
    private var earlier: Nanoseconds = 0
    private(set) var latest: Nanoseconds = 0

    var estimate: Nanoseconds { min(self.earlier, self.latest) }

    /// The last sample was far above the estimate, so the next one is wanted at once.
    var isRising: Bool { self.latest > 2 * self.earlier + .milliseconds(20) }

    mutating func add(_ sample: Nanoseconds) {
        self.earlier = self.latest
        self.latest = sample
    }
}
