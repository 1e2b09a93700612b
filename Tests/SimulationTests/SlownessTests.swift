import NodeCore
import Replication
import Simulation
import Testing

/// Narrow links and sick disks, in whole clusters.
struct SlownessTests {
    private func expectTrials(_ seeds: some Sequence<UInt64>, _ strategy: Strategy, _ words: String) throws {
        for seed in seeds {
            let options = try SimulationOptions(token: "\(seed)+strategy=\(strategy.name)+workload=quiet+\(words)")
            #expect(try World.run(options).hasPassedTrial, "\(options.token) has ended before its trial")
        }
    }

    @Test(arguments: Strategy.allCases) func aCatchUpSendsEverythingOnce(strategy: Strategy) throws {
        try self.expectTrials(Sweep(0..<14), strategy, "faults=catch-up+ticks=1200")
    }

    /// Sixteen seeds in a row kill the sender and the receiver at each step.
    @Test(arguments: Strategy.allCases) func aCopyEndsWhoeverIsKilledAtWhateverStep(strategy: Strategy) throws {
        try self.expectTrials(UInt64(0)..<(Sweep.isWhole ? 64 : 16), strategy, "faults=interrupted-copy+ticks=2400")
    }

    @Test(arguments: [
        // The leader dropped a large entry that the copy had asked for, although its log had room.
        "8+ticks=1200+workload=quiet+faults=none,catch-up",
        // Writers were still slowed after the copy, and their bursts kept the replica out of the in-sync set.
        "0+strategy=in-sync+ticks=1200+workload=quiet+faults=none,catch-up",
        // The leader dropped the next entry between the end of the copy and its first append.
        "21+strategy=primary-backup+ticks=2400+workload=quiet+faults=none,interrupted-copy",
        // The bursts of slowed writers were more than the leader kept for a copy, which began again twice.
        "45+strategy=in-sync+ticks=2400+workload=quiet+faults=none,interrupted-copy",
    ]) func catchUpsThatOnceFailed(token: String) throws {
        #expect(try World.run(SimulationOptions(token: token)).hasPassedTrial)
    }

    @Test(arguments: Strategy.allCases) func oneSickDiskStopsNoSpace(strategy: Strategy) throws {
        try self.expectTrials(Sweep(0..<70), strategy, "faults=one-sick-disk+ticks=1200")
    }

    @Test func aNewPrimaryLearnsOfASickDisk() throws {
        let token = "23+strategy=primary-backup+ticks=1200+workload=quiet+faults=none,one-sick-disk"
        _ = try World.run(SimulationOptions(token: token))
    }

    /// Ten minutes in the whole sweep.
    @Test(arguments: Strategy.allCases) func equallySlowDisksMoveNothing(strategy: Strategy) throws {
        let seeds: Range<UInt64> = Sweep.isWhole ? 0..<8 : 7..<8
        try self.expectTrials(seeds, strategy, "faults=all-disks-slow+ticks=\(Sweep.isWhole ? 31200 : 3000)")
    }

    @Test(arguments: Strategy.allCases) func slownessMixesWithOtherFaults(strategy: Strategy) throws {
        for seed in Sweep(0..<21) {
            let faults = "default,narrow-link=20,lasting-slow-disk=10,every=600"
            _ = try World.run(SimulationOptions(token: "\(seed)+strategy=\(strategy.name)+faults=\(faults)+ticks=500"))
        }
    }
}

struct BulkAccountTests {
    private let start = Instant(nanoseconds: .seconds(100))
    private func snapshot(_ number: UInt64) -> BulkAccount.Work { .snapshot(GroupID(rawValue: number << 32)) }

    @Test func aFewBeginAndTheLeastProtectedFirst() {
        var account = BulkAccount(maxRate: nil)
        func turns() -> [BulkAccount.Work] { Array(AnyIterator { account.next(now: self.start)?.work }) }
        for number in UInt64(1)...5 {
            account.want(self.snapshot(number), bytes: 1, protection: number == 5 ? 1 : 2, now: self.start)
        }
        #expect(turns() == [5, 1, 2].map(self.snapshot))
        account.end(self.snapshot(1))
        #expect(turns() == [self.snapshot(3)])
        account.want(self.snapshot(6), bytes: 1, protection: 1, now: self.start)
        #expect(turns() == [self.snapshot(6)], "it does not wait for better protected ones")
    }

    /// One snapshot for a minute. Returns its bytes a second, and the time that its last piece held up the link.
    private func send(over rate: UInt64, roundTrip: Nanoseconds, maxRate: Int? = nil) -> (
        rate: UInt64, delay: Nanoseconds
    ) {
        var (account, now, total, delay) = (BulkAccount(maxRate: maxRate), self.start, UInt64(0), Nanoseconds(0))
        while now - self.start < .seconds(60) {
            account.want(self.snapshot(1), bytes: 1 << 40, protection: 2, now: now)
            guard let (work, bytes) = account.next(now: now) else {
                now = now + .milliseconds(20)
                continue
            }
            account.sent(work, bytes: bytes, now: now)
            let marker = account.takeMarker(now: now)!
            delay = UInt64(bytes) * .seconds(1) / rate
            (now, total) = (now + delay + roundTrip, total + UInt64(bytes))
            account.answered(marker: marker, roundTrip: roundTrip, now: now)
        }
        return (total / 60, delay)
    }

    @Test(arguments: [250_000, 2_500_000] as [UInt64], [1, 10, 100] as [UInt64])
    func aTransferFillsItsLinkAndLetsOthersPass(rate: UInt64, milliseconds: UInt64) {
        let outcome = self.send(over: rate, roundTrip: .milliseconds(milliseconds))
        #expect(outcome.rate > rate * 78 / 100)
        #expect(outcome.delay <= .milliseconds(max(80, 5 * milliseconds)))
    }

    @Test func theRateIsKept() {
        let outcome = self.send(over: 100_000_000, roundTrip: .milliseconds(1), maxRate: 1_000_000)
        #expect((950_000...1_010_000).contains(outcome.rate))
    }

    @Test func aGapThatGrowsIsOutrun() {
        var gauge = CatchUpGauge()
        for (second, left) in zip(UInt64(0)..., [1000, 900] + Array(901...916)) {
            gauge.sent(100)
            gauge.sample(groups: 1, bytesLeft: left, hasLostLog: false, now: self.start + .seconds(second))
            if second == 1 { #expect(gauge.catchUp?.secondsLeft == 10 && gauge.catchUp?.isOutrun == false) }
        }
        #expect(gauge.catchUp?.isOutrun == true && gauge.catchUp?.secondsLeft == nil)
    }
}
