import Cache
import Replication
import Testing

@testable import NodeCore

/// The state's time: whatever single clocks do, keys end when they should.
@Suite struct StateClockTests {
    private static let hour: Int64 = 3_600_000_000_000

    private func started(_ nodes: UInt32 = 3) -> CoreCluster {
        let cluster = CoreCluster(nodes)
        for node in 1...nodes { cluster.start(node) }
        #expect(cluster.run(.seconds(20)) { cluster.leaders().count == 1 && cluster.isReady(1) })
        return cluster
    }

    private func take(lock: String, _ cluster: CoreCluster, client: ClientID) -> Bool {
        let node = cluster.leaders()[0]
        let words = [lock, "me", "NX", "PX", "2000"].map { Array($0.utf8) }
        cluster.submit(.write, node, CommandCoding.encode(.set, words), client)
        #expect(cluster.run(.seconds(5)) { cluster.replies[client]?.count == 1 })
        return cluster.replies[client] == ["+OK\r\n"]
    }

    /// Both come from other nodes: what their clocks show, and an entry's time.
    @Test func timesOfAnyValue() {
        let (now, last) = (WallTime(nanoseconds: .seconds(1_700_000_000)), WallTime(nanoseconds: .max))
        var clock = StateClock()
        func advance(to seconds: UInt64, _ reached: WallTime) {
            clock.advance(to: Instant(nanoseconds: .seconds(seconds)), reached: reached, by: ClockRules())
        }
        advance(to: 1, now)
        for seconds in [101, 201, 301] as [UInt64] { advance(to: seconds, last) }
        #expect(clock.time.nanoseconds == now.nanoseconds + .seconds(300))
        clock.follow(last)
        advance(to: 302, now)
        #expect(clock.time == last)
    }

    @Test func aLateBeatDoesNotSetAPeersClockBackButAStepDoes() {
        let start = Nanoseconds.seconds(1_700_000_000)
        var clock = PeerClock()
        /// Returns by how many milliseconds the estimate is behind.
        func hear(at milliseconds: UInt64, behind: UInt64) -> UInt64 {
            let now = Instant(nanoseconds: .milliseconds(milliseconds))
            clock.hear(WallTime(nanoseconds: start + .milliseconds(milliseconds - behind)), at: now)
            return (start + now.nanoseconds - clock.reading(at: now)) / .milliseconds(1)
        }
        #expect(hear(at: 1000, behind: 0) == 0)
        #expect(hear(at: 1100, behind: 40) == 1)
        #expect(hear(at: 1200, behind: 0) == 0)
        #expect(hear(at: 6000, behind: 40) == 40, "a small step is followed in the end")
        #expect(hear(at: 6100, behind: 900) == 900)
    }

    @Test func theFirstReadingOfAMajoritySetsTheTimeAtOnce() {
        let now = WallTime(nanoseconds: .seconds(1_700_000_000))
        var clock = StateClock()
        clock.advance(to: Instant(nanoseconds: .seconds(1)), reached: nil, by: ClockRules())
        clock.follow(WallTime(nanoseconds: now.nanoseconds - .seconds(3600)))
        clock.advance(to: Instant(nanoseconds: .seconds(2)), reached: now, by: ClockRules())
        #expect(clock.time == now)
    }

    @Test(arguments: [true, false]) func aSlowWriteRevivesNoExpiredKey(readsAtLeader: Bool) {
        let cluster = self.started()
        let leader = cluster.leaders()[0]
        #expect(self.take(lock: "lock", cluster, client: 1))
        cluster.run(.milliseconds(1900))
        cluster.heldBatches = [:]
        cluster.submit(leader, set: "slow", "write", client: 2)
        cluster.run(.milliseconds(200))
        cluster.submit(readsAtLeader ? leader : leader % 3 + 1, get: "lock", client: 3)
        for _ in 0..<10 {
            cluster.run(.milliseconds(20))
            cluster.completeOneBatch()
        }
        #expect(cluster.replies[2] == ["+OK\r\n"])
        #expect(cluster.replies[3] == ["_\r\n"])
    }

    /// A lock of 2 s is free after 2 to 3 s.
    private func checkLock(_ cluster: CoreCluster, client: ClientID, _ story: String) {
        #expect(self.take(lock: "lock", cluster, client: client), "\(story)")
        cluster.run(.milliseconds(1700))
        #expect(!self.take(lock: "lock", cluster, client: client + 1), "\(story): free too early")
        cluster.run(.milliseconds(700))
        #expect(self.take(lock: "lock", cluster, client: client + 2), "\(story): held for longer")
        cluster.run(.seconds(3))
    }

    /// 1. The leader's clock is an hour off for a second, and an entry is written meanwhile.
    /// 2. It is set right; or its node dies, and one leads whose clock was right all the time.
    @Test(arguments: [1, -1] as [Int64], [true, false])
    func aWrongClockIsNobodysBusiness(direction: Int64, isSetRight: Bool) {
        let cluster = self.started()
        let leader = cluster.leaders()[0]
        self.checkLock(cluster, client: 1, "before")
        cluster.clockOffset[leader] = direction * Self.hour
        cluster.run(.seconds(1))
        cluster.submit(leader, set: "any", "1", client: 10)
        self.checkLock(cluster, client: 20, "while it is wrong")
        if isSetRight {
            cluster.clockOffset[leader] = 0
        } else {
            cluster.stop(leader)
            #expect(cluster.run(.seconds(10)) { cluster.leaders().count == 1 && cluster.leaders() != [leader] })
        }
        self.checkLock(cluster, client: 30, "after")
    }

    /// Its machine's clock is a machine's fault like others: another leads, and the ledger has who it was. An hour off for a second is
    /// nobody's concern; and where all differ, nobody is right.
    @Test func aClockThatStaysWrongIsAnIncident() {
        let cluster = self.started()
        let leader = cluster.leaders()[0]
        func incidents() -> String { String(decoding: cluster.cores[leader]!.incidentsJSON(), as: UTF8.self) }
        cluster.clockOffset[leader] = Self.hour
        cluster.run(.seconds(2))
        cluster.clockOffset = [:]
        cluster.run(.seconds(5))
        #expect(cluster.leaders() == [leader] && cluster.cores[leader]!.eligibility.clockAhead == nil)
        cluster.clockOffset[leader] = -Self.hour
        cluster.run(.seconds(6))
        #expect(cluster.leaders().count == 1 && cluster.leaders() != [leader])
        #expect(cluster.cores[leader]!.eligibility.clockAhead.map { abs($0 + Self.hour) < 1_000_000_000 } == true)
        #expect(incidents().contains("wrong clock") && !incidents().contains("in full service"))
        cluster.clockOffset = [:]
        cluster.run(.seconds(6))
        #expect(cluster.cores[leader]!.eligibility.clockAhead == nil && incidents().contains("in full service"))
        for node in 1...3 as ClosedRange<UInt32> { cluster.clockOffset[node] = Int64(node) * Self.hour }
        cluster.run(.seconds(6))
        #expect(cluster.cores.values.allSatisfy { $0.eligibility.clockAhead == nil })
    }

    /// All were an hour ahead, and are set right together: time goes on, if a little slower.
    @Test func allClocksSetRightTogether() {
        let cluster = self.started()
        for node in 1...3 as ClosedRange<UInt32> { cluster.clockOffset[node] = Self.hour }
        cluster.run(.seconds(1))
        self.checkLock(cluster, client: 1, "ahead")
        cluster.clockOffset = [:]
        self.checkLock(cluster, client: 10, "set right")
        let before = cluster.leaders()[0]
        cluster.stop(before)
        #expect(cluster.run(.seconds(10)) { cluster.leaders().count == 1 && cluster.leaders() != [before] })
        self.checkLock(cluster, client: 20, "under another leader")
    }

    /// A time server was wrong for some seconds: what is to end at a given time ends then. Where the clocks stay, time follows.
    @Test(arguments: [3, 70] as [UInt64]) func aMajoritysClocksLeap(seconds: UInt64) {
        let cluster = self.started()
        for node in 1...2 as ClosedRange<UInt32> { cluster.clockOffset[node] = Self.hour }
        for _ in 0..<seconds {
            cluster.submit(1, set: "any", "1", client: 1)
            cluster.run(.seconds(1))
        }
        if seconds < 60 { cluster.clockOffset = [:] }
        cluster.run(.seconds(1))
        let now = cluster.wall(3).milliseconds
        let words = ["k", "v", "PXAT", "\(now + 5000)"].map { Array($0.utf8) }
        cluster.submit(.write, cluster.leaders()[0], CommandCoding.encode(.set, words), 2)
        cluster.run(.seconds(3))
        #expect(cluster.value(3, "k").contains("v") == (seconds < 60))
        cluster.run(.seconds(4))
        #expect(!cluster.value(3, "k").contains("v"))
    }

    /// Nobody writes, and what is over is freed within a second or so; then all is quiet.
    @Test func anIdleClusterFreesWhatIsOver() {
        let cluster = self.started()
        let leader = cluster.leaders()[0]
        for key in 0..<5000 {
            let words = ["k\(key)", "v", "PX", "\(3000 + key % 100)"].map { Array($0.utf8) }
            cluster.submit(.write, leader, CommandCoding.encode(.set, words), 1)
        }
        #expect(cluster.run(.seconds(2)) { cluster.replies[1]?.count == 5000 })
        #expect((cluster.cores[leader]!.machine(of: .default) as! CacheMachine).count == 5000)
        cluster.run(.milliseconds(4300))
        for core in cluster.cores.values { #expect((core.machine(of: .default) as! CacheMachine).count == 0) }
        let applied = cluster.cores[leader]!.inspect(.default)!.applied
        cluster.run(.seconds(30))
        #expect(cluster.cores[leader]!.inspect(.default)!.applied == applied)
    }
}
