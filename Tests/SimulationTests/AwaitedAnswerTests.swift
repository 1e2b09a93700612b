import Replication
import Testing

@testable import NodeCore

@Suite struct AwaitedAnswerTests {
    private struct Link {
        var awaited = AwaitedAnswer()
        var now = Instant(nanoseconds: .seconds(100))
        var isOverdue: Bool { self.awaited.isOverdue(now: self.now) }

        mutating func reconnect(isSame: Bool = true) {
            self.awaited.disconnected(now: self.now)
            self.awaited.connected(isSame: isSame, now: self.now)
        }

        /// Returns the last question of that time.
        @discardableResult
        mutating func pass(ticks: Int, isBusy: Bool) -> UInt64? {
            var question: UInt64?
            for _ in 0..<ticks {
                self.now = self.now + .milliseconds(50)
                question = self.awaited.nextQuestion(now: self.now, isSilent: false) ?? question
                if isBusy { self.awaited.wasBusy(for: .milliseconds(50), now: self.now) }
            }
            return question
        }

        mutating func answer(afterTicks ticks: Int, isBusy: Bool) {
            let question = self.pass(ticks: ticks, isBusy: isBusy)
            #expect(question != nil)
            self.awaited.answered(question ?? 0, now: self.now)
        }
    }

    @Test func aWriteThatIsForwardedOnEachNewConnectionHidesNoFault() {
        var link = Link()
        link.reconnect()
        link.answer(afterTicks: 40, isBusy: true)
        link.pass(ticks: 5, isBusy: false)
        link.reconnect()
        link.pass(ticks: 40, isBusy: true)
        #expect(link.isOverdue)
    }

    @Test func aBusyLinkIsTrustedAfterASingleBreak() {
        var link = Link()
        for _ in 0..<3 {
            link.reconnect()
            link.answer(afterTicks: 200, isBusy: true)
            #expect(!link.isOverdue)
            link.answer(afterTicks: 200, isBusy: true)
            #expect(link.awaited.since == nil)
        }
    }

    @Test func aNewProcessDoesNotInheritBrokenConnections() {
        var link = Link()
        for isSame in [true, true, false] { link.reconnect(isSame: isSame) }
        link.pass(ticks: 200, isBusy: true)
        #expect(!link.isOverdue)
    }
}
