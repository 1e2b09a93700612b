import Replication
import Testing
import Transport

@Suite struct BeatFreshnessTests {
    private struct Receiver {
        var freshness: BeatFreshness
        var version = Feature.heartbeatChallenges.version

        /// - Parameter echo: the challenge that the beat repeats; nil for a beat of version 6.
        mutating func hear(run: UInt64, number: UInt64, echo: UInt64?) -> BeatFreshness.Verdict {
            let told = echo.map { BeatFreshness.Challenges(own: 1000 + run, echoes: [$0]) }
            return self.freshness.judge(
                RunMark(run: run, token: run), number: number, told, agreedVersion: self.version
            ) { 99 }
        }
    }

    @Test func noBeatCountsTwiceHoweverManyRunsFollow() {
        var receiver = Receiver(freshness: BeatFreshness(challenge: 7))
        let runs = 1...UInt64(BeatFreshness.maxRuns + 1)
        for run in runs {
            let verdicts = [5, 5, 4, 6].map { receiver.hear(run: run, number: $0, echo: 7) }
            #expect(verdicts.prefix(3) == [.fresh, .stale, .stale])
            #expect((verdicts[3] == .fresh) == (run < runs.upperBound), "the challenge changes when a run is forgotten")
        }
        #expect(!runs.map { receiver.hear(run: $0, number: 5, echo: 7) }.contains(.fresh))
        #expect(receiver.hear(run: runs.upperBound, number: 7, echo: 99) == .fresh)
    }

    @Test func beatsFromBeforeTheReceiversStartAreAnsweredAndDoNotCount() {
        var receiver = Receiver(freshness: BeatFreshness(challenge: 8))
        #expect(receiver.hear(run: 1, number: 5, echo: 7) == .unproved(answer: .init(own: 8, echoes: [1001])))
        #expect(receiver.freshness.challenges.echoes.isEmpty)
        #expect(receiver.hear(run: 1, number: 5, echo: 8) == .fresh)
        #expect(receiver.freshness.challenges.echoes == [1001])
    }

    @Test func beatsWithoutChallengesCountUntilAllNodesAreUpgraded() {
        var receiver = Receiver(freshness: BeatFreshness(challenge: 7), version: 6)
        #expect([1, 2, 3, 1].map { receiver.hear(run: $0, number: 5, echo: nil) } == [.fresh, .fresh, .fresh, .stale])
        receiver.version = 7
        #expect(receiver.hear(run: 3, number: 6, echo: nil) == .stale)
    }
}
