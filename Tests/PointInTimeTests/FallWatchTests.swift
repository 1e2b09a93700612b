import Replication
import Testing

@testable import PointInTime

@Suite struct FallWatchTests {
    /// - Parameter steps: the time in milliseconds, and the change.
    private func falls(from start: Int, _ steps: [(UInt64, Int)]) -> [[Int]] {
        var watch = FallWatch(threshold: 100)
        var count = start
        for (time, change) in steps {
            watch.note(
                from: count, to: count + change,
                at: ChangeMark(time: WallTime(nanoseconds: .milliseconds(time)), index: time))
            count += change
        }
        return watch.finish().map { [Int($0.began.time.milliseconds), $0.amount] }
    }

    @Test func aRunOfDeletionsIsOneFallFromItsFirst() {
        #expect(self.falls(from: 5000, (10..<310).map { ($0, -1) }) == [[10, 300]])
        #expect(self.falls(from: 5000, [(1, -1000), (900, -1000), (5000, -1000)]) == [[1, 2000], [5000, 1000]])
    }

    @Test func aQueueThatIsWorkedOffAsItFillsHasNone() {
        #expect(self.falls(from: 50, (0..<1000).map { ($0, $0.isMultiple(of: 2) ? -3 : 3) }) == [])
    }

    @Test func ordinaryDeletionsJustBeforeAMistakeAreNotUndoneWithIt() {
        #expect(self.falls(from: 5000, [(1, -1), (2, -1), (3, -4000)]) == [[3, 4000]])
    }

    @Test func insertionsNeitherEndARunNorHideIt() {
        #expect(self.falls(from: 5000, (10..<1210).map { ($0, $0.isMultiple(of: 2) ? -1 : 2) }) == [[10, 600]])
    }

    @Test func aCleanupJobHidesNoMistake() {
        let job = (1...100).map { (UInt64($0) * 200, $0 == 40 || $0 == 80 ? -3000 : -5) }
        #expect(self.falls(from: 9000, job) == [[200, 490], [8000, 3000], [16000, 3000]])
    }

    /// The mistake begins at 10 s. Each millisecond is one entry.
    @Test func aMistakeAmongOtherWritesIsFoundFromItsBeginningOrCalledAGuess() throws {
        var exact = 0
        for seed in UInt64(1)...400 {
            var random = Random(seed: seed)
            var changes: [UInt64: Int] = [:]
            for _ in 0..<random.below(3) * 400 { changes[random.below(20_000)] = 1 + Int(random.below(5)) }
            let hasJob = random.chance(1, in: 2)
            for _ in 0..<(hasJob ? 100 : 0) { changes[random.below(20_000)] = -1 - Int(random.below(3)) }
            let steps = [1, 1, 6, 60, 600][Int(random.below(5))]
            for step in 0..<steps { changes[10_000 + UInt64(step * 1200 / steps)] = -600 / steps }

            var watch = FallWatch(threshold: 100)
            var count = 5000
            for (at, change) in changes.sorted(by: { $0.key < $1.key }) {
                watch.note(
                    from: count, to: count + change,
                    at: ChangeMark(time: WallTime(nanoseconds: .milliseconds(at)), index: at))
                count += change
            }
            let fall = try #require(watch.finish().max { $0.amount < $1.amount }, "seed \(seed)")
            #expect(fall.began.index == 10_000 || hasJob && steps > 6 && fall.isGuess, "seed \(seed)")
            #expect((6000...10_000).contains(fall.began.index), "seed \(seed)")
            if !fall.isGuess { exact += 1 }
        }
        #expect(exact > 50)
    }

    @Test func aFewCountOnlyIfTheyAreHalfOfAll() {
        #expect(self.falls(from: 20, [(1, -10)]) == [[1, 10]])
        #expect(self.falls(from: 21, [(1, -10)]) == [])
        #expect(self.falls(from: 9, [(1, -9)]) == [])
    }
}
