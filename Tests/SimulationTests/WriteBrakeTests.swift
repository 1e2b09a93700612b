import NodeCore
import Replication
import Testing

/// A client that would write 10,000 bytes each millisecond, and waits for each reply.
private struct Writer {
    var brake = WriteBrake()
    var now = Instant(nanoseconds: .seconds(100))
    private(set) var longestWait = 0

    /// Returns the share of its rate that it has reached.
    mutating func run(milliseconds: Int, pressure: Double, bytes: Int = 10_000) -> Double {
        var (writes, wait) = (0, 0)
        for _ in 0..<milliseconds {
            self.now = self.now + .milliseconds(1)
            self.brake.press(pressure, now: self.now)
            guard !self.brake.holds(now: self.now) else {
                wait += 1
                self.longestWait = max(self.longestWait, wait)
                continue
            }
            self.brake.charge(bytes, now: self.now)
            (writes, wait) = (writes + 1, 0)
        }
        return Double(writes) / Double(milliseconds)
    }
}

struct WriteBrakeTests {
    @Test func theRateFallsWithThePressureToHalf() {
        var writer = Writer()
        for pressure in [0, 0.25, 0.5, 1, 1, 0] {
            let share = writer.run(milliseconds: 4000, pressure: pressure)
            #expect((0..<0.02).contains(share - (1 - pressure / 2) + 0.002), "\(share) under \(pressure)")
        }
        #expect(writer.longestWait <= 2)
    }

    @Test func pressureThatComesAndGoesDoesNotHalveTheHalf() {
        var writer = Writer()
        _ = writer.run(milliseconds: 4000, pressure: 0)
        for _ in 0..<4 {
            #expect(writer.run(milliseconds: 4000, pressure: 1) >= 0.5)
            _ = writer.run(milliseconds: 20, pressure: 0)
        }
    }

    @Test func noWriteWaitsLongerThanHalfASecond() {
        var writer = Writer()
        _ = writer.run(milliseconds: 1000, pressure: 0)
        _ = writer.run(milliseconds: 3000, pressure: 1, bytes: 12 << 20)
        #expect((400...500).contains(writer.longestWait))
    }

    @Test func writersWhoBeginUnderPressureAreNotStopped() {
        var writer = Writer()
        #expect(writer.run(milliseconds: 4000, pressure: 1) >= 0.49)
    }
}
