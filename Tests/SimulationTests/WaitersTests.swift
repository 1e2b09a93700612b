import NodeCore
import Replication
import Testing

@Suite struct WaitersTests {
    @Test func eachWaiterEndsOnceByItsConditionOrItsDeadline() {
        var waiters = Waiters()
        var level = 0
        var ended: [String] = []
        for needed in [2, 1, 9] {
            waiters.add({ level >= needed }, until: Instant(nanoseconds: 100)) { ended.append("\(needed) \($0)") }
        }
        func endTurn(at time: Nanoseconds) {
            for resume in waiters.takeDue(now: Instant(nanoseconds: time)) { resume() }
        }

        endTurn(at: 10)
        #expect(ended == [])
        level = 2
        endTurn(at: 99)
        #expect(ended == ["2 true", "1 true"])
        endTurn(at: 100)
        #expect(ended == ["2 true", "1 true", "9 false"])
        #expect(waiters.isEmpty)
    }
}
