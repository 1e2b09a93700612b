import Replication

/// The round trip to a peer's core, measured by questions on the data connection.
///
/// The estimate is the shorter of the last two samples: one answer that waited behind a large message or a stalled process says
/// nothing about the link, and a link that has become slow is known after two.
struct RoundTrip {
    private var samples: (Nanoseconds, Nanoseconds) = (0, 0)

    var estimate: Nanoseconds { min(self.samples.0, self.samples.1) }

    var latest: Nanoseconds { self.samples.1 }

    /// The last sample was far above the estimate, so the next one is wanted at once.
    var isRising: Bool { self.samples.1 > 2 * self.samples.0 + .milliseconds(20) }

    mutating func add(_ sample: Nanoseconds) { self.samples = (self.samples.1, sample) }
}
