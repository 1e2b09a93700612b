import Replication
import Testing

@testable import PointInTime

@Suite struct FallWatchTests {
    /// - Parameter steps: the time in milliseconds, and the change.
    private func falls(from start: Int, _ steps: [(UInt64, Int)]) -> [[Int]] {
        var watch = FallWatch(threshold: 100)
        var count = start
        for (time, change) in steps {
            watch.note(from: count, to: count + change, at: WallTime(nanoseconds: .milliseconds(time)))
            count += change
        }
        return watch.finish().map { [Int($0.began.milliseconds), $0.amount] }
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

    @Test func aFewCountOnlyIfTheyAreHalfOfAll() {
        #expect(self.falls(from: 20, [(1, -10)]) == [[1, 10]])
        #expect(self.falls(from: 21, [(1, -10)]) == [])
        #expect(self.falls(from: 9, [(1, -9)]) == [])
    }
}
