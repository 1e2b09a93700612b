import DequeModule
package import Replication

/// Slows the writers of one group at its leader, while a copy or the checkpoints fall behind.
///
/// The brake remembers the rate at which clients wrote before. As the pressure rises from 0 to 1, it lowers that rate
/// from all to half.
/// No write waits long for it, so clients that send without waiting for replies are delayed, and never refused.
package struct WriteBrake {
    private static let longestHold = Nanoseconds.milliseconds(500)
    /// Held writes go on at a tick, and make up for the time since they were due.
    private static let credit = Nanoseconds.milliseconds(50)
    private static let sampleInterval = Nanoseconds.milliseconds(100)
    private static let memory = Nanoseconds.seconds(3)
    /// In bytes a second. Writers that are slower are not the cause of any pressure.
    private static let leastRate = 64.0 * 1024

    private var written = 0
    /// What had been written at some moments of the last seconds, oldest first.
    private var samples: Deque<(written: Int, at: Instant)> = []
    /// The rate of writes when the pressure began, in bytes a second.
    private var freeRate = 0.0
    private var pressure = 0.0
    private var pressedAt: Instant?
    private var paidUntil = Instant(nanoseconds: 0)

    package init() {}

    package var isEngaged: Bool { self.pressure > 0 && self.freeRate >= Self.leastRate }

    package func holds(now: Instant) -> Bool { self.isEngaged && now < self.paidUntil }

    /// - Parameter pressure: from 0 to 1.
    package mutating func press(_ pressure: Double, now: Instant) {
        // The rate is measured only before the brake engages. Afterwards it would show the brake's own effect.
        if pressure > 0, !self.isEngaged {
            // Samples from just after a release show the slowed rate, which must not be halved again.
            let isRecent = self.pressedAt.map { now - $0 < Self.memory } ?? false
            self.freeRate = max(self.recentRate(now: now), isRecent ? self.freeRate : 0)
        }
        if pressure > 0 { self.pressedAt = now }
        self.pressure = pressure
    }

    private func recentRate(now: Instant) -> Double {
        // A span shorter than one interval would give a wild rate, or divide by zero.
        guard let first = self.samples.first(where: { now - $0.at <= Self.memory }),
            now - first.at >= Self.sampleInterval
        else { return 0 }
        return Double(self.written - first.written) * 1e9 / Double(now - first.at)
    }

    /// The leader has proposed so many bytes.
    package mutating func charge(_ bytes: Int, now: Instant) {
        if self.samples.last.map({ now - $0.at >= Self.sampleInterval }) ?? true {
            self.samples.append((self.written, now))
            while now - self.samples[0].at > Self.memory { self.samples.removeFirst() }
        }
        self.written += bytes
        guard self.isEngaged else { return }
        let rate = self.freeRate * (1 - self.pressure / 2)
        // The credit is limited, so that an idle time does not pay for a later burst.
        let earliest = Instant(nanoseconds: now.nanoseconds - min(now.nanoseconds, Self.credit))
        let paidUntil = max(self.paidUntil, earliest) + Nanoseconds(Double(bytes) * 1e9 / rate)
        self.paidUntil = min(paidUntil, now + Self.longestHold)
    }
}
