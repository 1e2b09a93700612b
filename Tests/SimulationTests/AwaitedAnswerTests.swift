import Replication
import Testing

@testable import NodeCore

@Suite struct AwaitedAnswerTests {
    @Test(arguments: [true, false], [true, false])
    func aBusyLinkExcusesAWaitUnlessItBrokeAndNothingArrives(isSame: Bool, hasReceived: Bool) {
        var awaited = AwaitedAnswer()
        var now = Instant(nanoseconds: .seconds(100))
        awaited.disconnected(now: now)
        awaited.connected(isSame: isSame, now: now)
        if hasReceived { awaited.received() }
        for _ in 0..<200 {
            now = now + .milliseconds(50)
            awaited.wasBusy(for: .milliseconds(50), now: now)
        }
        #expect(awaited.isOverdue(now: now) == (isSame && !hasReceived))
    }
}
