import PostgresFailover
import Replication
import Testing

private func time(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: .milliseconds(milliseconds)) }

@Suite struct AttendanceTests {
    var attendance = Attendance()

    /// Node 1 fails at the time 0.
    mutating func fail(isGone: Bool) {
        var sighting = Attendance.Sighting()
        sighting.run = 1
        sighting.isAvailable = false
        sighting.hasHeartbeats = false
        sighting.isConnected = false
        sighting.isGone = isGone
        self.attendance.note(sighting, of: 1, now: time(0))
    }

    @Test mutating func aSilentPrimaryGetsItsTimeAndAKilledOneNone() {
        self.fail(isGone: false)
        #expect(self.attendance.verdict(on: 1, patience: .seconds(5), now: time(4900)) == .available)
        #expect(self.attendance.verdict(on: 1, patience: .seconds(5), now: time(5000)) == .lost)
        #expect(self.attendance.verdict(on: 1, now: time(1)) == .absent)
        self.fail(isGone: true)
        #expect(self.attendance.verdict(on: 1, patience: .seconds(5), now: time(1)) == .absent)
    }

    @Test mutating func itsTimeBeginsAgainWhenTheJudgeHasAMajority() {
        self.fail(isGone: false)
        self.attendance.noteMinority(now: time(9000))
        #expect(!self.attendance.hasHadTime(1, patience: .seconds(1), now: time(9500)))
        #expect(self.attendance.hasHadTime(1, patience: .seconds(1), now: time(10_000)))
    }
}

@Suite struct DiskWaitTests {
    /// After 20 s of samples.
    func wait(bytes: Int, waiter: (UInt64) -> Int32) -> DiskWait {
        var wait = DiskWait()
        for sample in 1...UInt64(80) {
            wait.note(transferred: bytes, waiters: [waiter(sample)], now: time(250 * sample))
        }
        return wait
    }

    @Test func theClockStandsOnlyWhileOneProcessWaitsForADiskThatMoves() {
        #expect(self.wait(bytes: 5 << 20) { _ in 7 }.time(at: time(20_000)) == time(500))
        #expect(self.wait(bytes: 0) { _ in 7 }.time(at: time(20_000)) == time(20_000))
        #expect(self.wait(bytes: 5 << 20) { Int32($0) }.time(at: time(20_000)) == time(20_000))
    }

    @Test func theClockGoesOnWithoutSamples() {
        #expect(self.wait(bytes: 5 << 20) { _ in 7 }.time(at: time(30_000)) == time(8500))
    }

    @Test func aDiskThatCompletesLargeRequestsInBurstsIsBusyUntilItStops() {
        var wait = DiskWait()
        for sample in 1...UInt64(80) {
            let isBurst = sample <= 40 && sample.isMultiple(of: 4)
            wait.note(transferred: isBurst ? 8 << 20 : 0, waiters: [7], now: time(250 * sample))
        }
        #expect(wait.saturatedAt == time(10_000))
        // The clock has stood from the first burst until 2 s after the last.
        #expect(wait.time(at: time(20_000)) == time(9000))
    }

    @Test func aDiskThatCrawlsIsNotMerelyBusy() {
        #expect(self.wait(bytes: 5 << 20) { _ in 7 }.saturatedAt == time(20_000))
        #expect(self.wait(bytes: 100 << 10) { _ in 7 }.saturatedAt == nil)
    }
}
