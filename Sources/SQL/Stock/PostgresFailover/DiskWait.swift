package import Replication

/// Tells a copy that waits for a working disk from one that hangs (decision 0092).
///
/// It keeps a clock that stands still during such a wait. The timeouts that end sessions or restart a server go by that clock.
package struct DiskWait: Sendable {
    package static let sampleInterval = Nanoseconds.milliseconds(250)
    /// A disk that transfers fewer bytes than this between two samples counts as standing still.
    private static let leastBytes = 64 << 10
    /// The kernel counts a request when it is complete, and one can have megabytes. So a busy disk shows nothing in some
    /// samples, and is judged by this many.
    private static let window = 8
    /// A disk counts as sound but saturated if a wait has lasted this many samples, with this many bytes on average.
    private static let saturation = (bytes: 1 << 20, samples: 3)
    /// One sample stops the clock for at most this long. Otherwise no timeout would fire if the samples ceased.
    private static let longestStop = Nanoseconds.seconds(2)

    package private(set) var saturatedAt: Instant?
    private var sampledAt = Instant(nanoseconds: 0)
    private var timeAtSample = Instant(nanoseconds: 0)
    private var waiters: Set<Int32> = []
    /// The bytes of the latest samples of the wait under way.
    private var transfers: [Int] = []

    package init() {}

    package var isWaiting: Bool { self.transfers.contains { $0 >= Self.leastBytes } }
    package var hasWaiters: Bool { !self.waiters.isEmpty }

    /// - Parameters:
    ///   - bytes: what the disk has read and written since the last sample.
    ///   - waiters: the copy's processes that wait for the disk. Only one that is seen twice in a row counts.
    package mutating func note(transferred bytes: Int, waiters: Set<Int32>, now: Instant) {
        self.timeAtSample = self.time(at: now)
        self.sampledAt = now
        let isSameWait = !waiters.isDisjoint(with: self.waiters)
        self.waiters = waiters
        // Bytes count only while the same process goes on waiting. Otherwise other programs' traffic on the device
        // would stop the clock for a copy that hangs.
        self.transfers = isSameWait ? (self.transfers + [bytes]).suffix(Self.window) : []
        guard bytes >= Self.leastBytes, self.transfers.count >= Self.saturation.samples else { return }
        let average = self.transfers.reduce(0, +) / self.transfers.count
        if average >= Self.saturation.bytes { self.saturatedAt = now }
    }

    package func time(at now: Instant) -> Instant {
        let elapsed = now - self.sampledAt
        let longestStop = self.isWaiting ? Self.longestStop : 0
        let stopped = min(elapsed, longestStop)
        return self.timeAtSample + (elapsed - stopped)
    }
}
