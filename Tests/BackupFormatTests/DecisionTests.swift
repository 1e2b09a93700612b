import AdminAPI
import BackupFormat
import Testing

@Suite struct ScheduleTests {
    private let hourly = BackupStatus().following(.init(target: "/b", every_seconds: 3600, keep: 2, since: 0))

    private func claim(_ status: BackupStatus, by node: Int, at now: UInt32, up: [Int] = [], after: UInt64 = 0)
        -> BackupStatus?
    {
        status.claimed(by: node, at: now, peersUp: up, unchangedSeconds: after)
    }

    @Test func onlyADeadOrSilentUploaderIsReplaced() throws {
        let first = try #require(self.claim(self.hourly, by: 1, at: 10))
        #expect(self.claim(first, by: 2, at: 9999, up: [1], after: 29) == nil)
        #expect(self.claim(first, by: 2, at: 11, up: [1], after: 30) != nil)
        let second = try #require(self.claim(first, by: 2, at: 11))
        #expect(second.reporting(first.running!) == nil)
    }

    @Test func theArchiveIsNotTestedBeforeItHasAMomentToRestore() {
        var status = self.hourly
        status.schedule?.continuous = true
        status.archive = ArchiveStatus(node: 1)
        status.archive?.spaces = [.init(name: "carts", state: .archiving, periods: [])]
        #expect(!status.isVerificationDue(at: 3600))
        status.archive?.spaces[0].periods = [.init(from_ms: 1000, until_ms: 2000)]
        #expect([3599, 3600].map(status.isVerificationDue) == [false, true])
    }

    @Test func damageThatIsFoundDuringABaseGetsOneMore() throws {
        func finish(_ status: BackupStatus) throws -> BackupStatus {
            var attempt = try #require(status.running)
            (attempt.id, attempt.ended) = ("id", attempt.started + 5)
            return try #require(status.reporting(attempt))
        }
        var (status, test) = (self.hourly, BackupStatus.Attempt(node: 1, target: "/b", started: 11))
        status.schedule?.continuous = true
        test.error = "a chunk is corrupt"
        let first = try #require(self.claim(status, by: 1, at: 10))
        let damaged = try finish(first.verified(by: test, isRoutine: true))
        let second = try #require(self.claim(damaged, by: 1, at: 20))
        #expect(try finish(second.verified(by: test, isRoutine: true)).next_due == 3620)
    }

    @Test func theUploaderHurriesUntilANewSpaceHasTheAwaitedMoment() {
        var archive = ArchiveStatus(node: 1)
        archive.complete_until_ms = 2000
        archive.spaces = [.init(name: "carts", state: .archiving, periods: [])]
        #expect([3000, 11_000].map { archive.keepsWaiting(since: 1000, at: $0) } == [true, false])
        archive.spaces[0].periods = [.init(from_ms: 1500, until_ms: 2000)]
        #expect([nil, 1000, 2001].map { archive.keepsWaiting(since: $0, at: 3000) } == [false, false, true])
    }

    @Test(arguments: [true, false])
    func aFailureIsRetriedSoonerAndAWrongClockSuspendsNothing(succeeds: Bool) throws {
        let running = try #require(self.claim(self.hourly, by: 1, at: 10_000))
        var attempt = running.running!
        attempt.ended = 10_100
        if succeeds { attempt.id = "id" } else { attempt.error = "full" }
        let idle = try #require(running.reporting(attempt))
        let due: UInt32 = succeeds ? 13_600 : 10_160
        #expect((succeeds ? idle.last_good : idle.last_failure) == attempt)
        #expect([5, due - 1, due].map { self.claim(idle, by: 1, at: $0) != nil } == [true, false, true])
    }
}
