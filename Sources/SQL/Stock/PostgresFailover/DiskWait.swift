package import Replication

/// Tells a copy that waits for a working disk from one that hangs (decision 0092).
///
/// It keeps a clock that stands still during such a wait. The timeouts that end sessions or restart a server go by that clock.
package struct DiskWait: Sendable {
    package static let sampleInterval = Nanoseconds.milliseconds(250)
    /// Between two samples. A disk that transfers less does not move.
    private static let leastBytes = 64 << 10
    /// A sound disk that is merely busy transfers this much within so many samples, and pauses in none.
    private static let saturation = (samples: 3, bytes: 3 << 20)
    /// A sample stops the clock for no longer, in case no other follows.
    private static let longestStop = Nanoseconds.seconds(2)

    package private(set) var saturatedAt: Instant?
    private var sampledAt = Instant(nanoseconds: 0)
    private var timeAtSample = Instant(nanoseconds: 0)
    private var waiters: Set<Int32> = []
    /// The bytes of the latest samples of the wait under way.
    private var transfers: [Int] = []

    package init() {}

    package var isWaiting: Bool { !self.transfers.isEmpty }

    /// - Parameters:
    ///   - bytes: that the disk has read and written since the last sample.
    ///   - waiters: the copy's processes that wait for the disk. Only one that is seen twice in a row counts.
    package mutating func note(transferred bytes: Int, waiters: Set<Int32>, now: Instant) {
        self.timeAtSample = self.time(at: now)
        self.sampledAt = now
        let isWaiting = bytes >= Self.leastBytes && !waiters.isDisjoint(with: self.waiters)
        self.waiters = waiters
        self.transfers = isWaiting ? (self.transfers + [bytes]).suffix(Self.saturation.samples) : []
        if self.transfers.count == Self.saturation.samples, self.transfers.reduce(0, +) >= Self.saturation.bytes {
            self.saturatedAt = now
        }
    }

    package func time(at now: Instant) -> Instant {
        let elapsed = now - self.sampledAt
        return self.timeAtSample + (elapsed - min(elapsed, self.isWaiting ? Self.longestStop : 0))
    }
}
