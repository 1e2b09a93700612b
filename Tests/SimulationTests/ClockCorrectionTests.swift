import Cache
import Catalog
import Replication
import Simulation
import Testing

@testable import NodeCore

/// All clocks are ahead when the nodes start, and are then set right.
@Suite struct ClockCorrectionTests {
    private static let hour: Int64 = 3_600_000_000_000

    private final class Story {
        let cluster = CoreCluster(3)
        private var client: ClientID = 0

        init(_ strategy: Strategy = .consensus, isUsed: Bool = true) {
            self.cluster.strategy = strategy
            self.cluster.checkpointInterval = .seconds(20)
            self.start()
            if isUsed { #expect(self.write("first", "1") == "+OK\r\n") }
        }

        var leader: UInt32 { self.cluster.leaders()[0] }

        /// As the cache's leader reports it.
        var error: Int64? { self.cluster.cores[self.leader]!.clockAhead(of: .default) }

        func awaitLeader() {
            #expect(self.cluster.run(.seconds(20)) { self.cluster.leaders().count == 1 && self.isServing })
        }

        private var isServing: Bool { self.cluster.cores.keys.allSatisfy { self.cluster.isReady($0) } }

        private func start() {
            self.cluster.start(1, 2, 3)
            self.awaitLeader()
        }

        func setClocks(_ offset: Int64) {
            for node in 1...3 as ClosedRange<UInt32> { self.cluster.clockOffset[node] = offset }
        }

        func restartAll(offset: Int64) {
            self.cluster.stop(1, 2, 3)
            self.setClocks(offset)
            self.start()
        }

        func write(_ words: String...) -> String? {
            self.client += 1
            let command = CommandCoding.encode(.set, words.map { Array($0.utf8) })
            self.cluster.submit(.write, self.leader, command, self.client)
            _ = self.cluster.run(.seconds(5)) { self.cluster.replies[self.client] != nil }
            return self.cluster.replies[self.client]?.first
        }

        /// A key with a date and a lock both last for their three seconds.
        func checkExpiry(_ context: String) {
            let date = self.cluster.wall(self.leader).milliseconds + 3000
            #expect(self.write("dated", "v", "PXAT", "\(date)") == "+OK\r\n", "\(context)")
            #expect(self.write("lock", "v", "PX", "3000") == "+OK\r\n", "\(context)")
            self.cluster.run(.milliseconds(2700))
            for key in ["dated", "lock"] { #expect(self.write(key, "w", "NX") == "_\r\n", "\(context): \(key)") }
            self.cluster.run(.milliseconds(450))
            for key in ["dated", "lock"] { #expect(self.write(key, "w", "NX") == "+OK\r\n", "\(context): \(key)") }
        }
    }

    @Test(arguments: [Strategy.consensus, .inSync, .primaryBackup]) func theJumpIsUndone(strategy: Strategy) {
        let story = Story(strategy)
        story.restartAll(offset: 2 * Self.hour)
        story.cluster.idle(.seconds(8))
        #expect(story.error == nil)
        story.setClocks(0)
        story.cluster.idle(.seconds(58))
        #expect(story.error.map { $0 > 2 * Self.hour - 10_000_000_000 } == true)
        story.cluster.idle(.seconds(4))
        #expect(story.error == nil)
        story.checkExpiry("corrected")

        // The log is still two hours ahead, and a rest of ten minutes has to count from the first write on.
        story.restartAll(offset: Self.hour / 6)
        story.checkExpiry("after a rest")
        story.cluster.stop(story.leader)
        story.awaitLeader()
        story.checkExpiry("under another leader")
    }

    /// The leader dies, or all nodes do, around the moment of the correction.
    @Test(arguments: 1...4 as ClosedRange<UInt64>) func nodesRestartAtAnyMoment(seed: UInt64) {
        var random = Random(seed: seed)
        let story = Story()
        story.restartAll(offset: 2 * Self.hour)
        story.cluster.idle(.seconds(1))
        story.setClocks(0)
        story.cluster.idle(.milliseconds(59_900))
        let leader = story.leader
        let logged = story.cluster.cores[leader]!.inspect(.default)!.last
        story.cluster.heldBatches = seed % 2 == 0 ? [:] : nil
        #expect(story.cluster.run(.seconds(2)) { story.cluster.cores[leader]!.inspect(.default)!.last > logged })
        story.cluster.run(.milliseconds(random.below(3)))
        story.cluster.stop(leader)
        story.cluster.heldBatches = story.cluster.heldBatches.map { $0.filter { $0.key != leader } }
        while story.cluster.heldBatches?.values.contains(where: { !$0.isEmpty }) == true {
            story.cluster.completeOneBatch()
        }
        story.cluster.heldBatches = nil
        story.cluster.start(leader)
        if seed > 2 { story.restartAll(offset: 0) }
        story.cluster.idle(.seconds(seed > 2 ? 62 : 3))
        story.checkExpiry("seed \(seed)")
    }

    /// A rest counts as a jump, but nobody has seen these clocks step back.
    @Test func hostsThatStartBehindCostNoSession() {
        let story = Story()
        story.restartAll(offset: 8 * Self.hour)
        #expect(story.write("session", "cart", "EX", "3600") == "+OK\r\n")
        story.restartAll(offset: 3 * Self.hour)
        story.cluster.idle(.seconds(70))
        story.setClocks(8 * Self.hour)
        story.cluster.idle(.seconds(65))
        #expect(story.error == nil)
        #expect(story.write("session", "other", "NX") == "_\r\n")
    }

    /// The operator stops the nodes to set their clocks.
    @Test func clocksThatWereSetRightUnseenAreFollowedLater() {
        let story = Story()
        story.restartAll(offset: 2 * Self.hour)
        #expect(story.write("second", "2") == "+OK\r\n")
        story.restartAll(offset: 0)
        story.cluster.idle(.seconds(15 * 60 - 10))
        #expect(story.error != nil)
        story.cluster.idle(.seconds(12))
        story.checkExpiry("corrected")
    }

    @Test func aLeaderThatMissedTheStepLearnsOfItFromTheLog() {
        let story = Story()
        story.restartAll(offset: 2 * Self.hour)
        story.cluster.idle(.seconds(1))
        story.setClocks(0)
        story.cluster.idle(.seconds(10))
        story.restartAll(offset: 0)
        story.cluster.idle(.seconds(62))
        story.checkExpiry("corrected")
    }

    @Test func hardwareClocksThatDifferBySecondsAreCorrectedToo() {
        let story = Story()
        story.cluster.stop(1, 2, 3)
        story.cluster.clockOffset = [
            1: 2 * Self.hour, 2: 2 * Self.hour + 3_000_000_000, 3: 2 * Self.hour - 3_000_000_000,
        ]
        story.cluster.start(1, 2, 3)
        story.awaitLeader()
        #expect(story.write("second", "2") == "+OK\r\n")
        story.cluster.idle(.seconds(1))
        story.setClocks(0)
        story.cluster.idle(.seconds(62))
        story.checkExpiry("corrected")
    }

    @Test func aJumpInTwoStepsIsUndone() {
        let story = Story()
        story.restartAll(offset: Self.hour)
        #expect(story.write("second", "2") == "+OK\r\n")
        story.restartAll(offset: 2 * Self.hour)
        #expect(story.write("third", "3") == "+OK\r\n")
        story.cluster.idle(.seconds(1))
        story.setClocks(0)
        story.cluster.idle(.seconds(62))
        story.checkExpiry("corrected")
    }

    @Test(arguments: [false, true]) func aCacheThatIsFirstUsedAroundTheJumpIsCorrected(isDuringJump: Bool) {
        let story = Story(isUsed: false)
        story.cluster.idle(.seconds(1))
        story.restartAll(offset: 2 * Self.hour)
        story.cluster.idle(.seconds(1))
        if !isDuringJump { story.setClocks(0) }
        #expect(story.write("first", "1") == "+OK\r\n")
        story.setClocks(0)
        story.cluster.idle(.seconds(62))
        story.checkExpiry("corrected")
    }

    /// A pause between two writes is no jump.
    @Test func clocksThatGoBackWithoutAJumpAreNotFollowed() {
        let story = Story()
        story.cluster.idle(.seconds(30))
        #expect(story.write("second", "2") == "+OK\r\n")
        story.setClocks(-20_000_000_000)
        story.cluster.idle(.seconds(70))
        #expect(story.error.map { $0 > 10_000_000_000 } == true)
    }

    @Test func aJumpWhileTheNodesRunIsUndoneToo() {
        let story = Story()
        story.setClocks(Self.hour)
        story.cluster.idle(.seconds(1))
        #expect(story.error.map { $0 < -Self.hour / 2 } == true)
        story.cluster.idle(.seconds(62))
        #expect(story.error == nil)
        story.setClocks(0)
        story.cluster.idle(.seconds(62))
        story.checkExpiry("corrected")
    }

    /// The simulator's locks must last for their time, before and after the correction.
    @Test(arguments: Strategy.allCases) func theJumpIsUndoneAmongOtherFaults(strategy: Strategy) throws {
        let options =
            "strategy=\(strategy.name)+workload=locks+faults=wrong-boot=20,connection-drop,steady,every=2000+ticks=4500"
        #expect(try reaches(from: "0+" + options, within: 2) { $0.undoneMilliseconds > 3_000_000 })
    }

    @Test func aFewLateReadingsDoNotRestartTheMinute() {
        var agreement = ClockAgreement()
        func time(_ seconds: UInt64) -> WallTime { WallTime(nanoseconds: .seconds(1_700_000_000 + seconds)) }
        for second in 1...61 as ClosedRange<UInt64> {
            let (now, lateness) = (Instant(nanoseconds: .seconds(second)), second % 20 == 0 ? 2 : 0 as UInt64)
            agreement.note(reached: time(second - lateness), now: now)
            agreement.note(time(second - lateness), now: now, by: ClockRules())
            #expect(agreement.duration(leadingTo: time(second), now: now, by: ClockRules()) == .seconds(second - 1))
            #expect(agreement.stepBack(now: now) == 0)
        }
    }

    @Test func clocksThatDifferCorrectNothing() {
        let story = Story()
        story.restartAll(offset: 2 * Self.hour)
        story.cluster.clockOffset = [1: 0, 2: Self.hour / 2, 3: Self.hour]
        story.cluster.idle(.seconds(70))
        story.setClocks(0)
        story.cluster.idle(.seconds(1))
        #expect(story.error.map { $0 > 2 * Self.hour - 10_000_000_000 } == true)
    }
}
