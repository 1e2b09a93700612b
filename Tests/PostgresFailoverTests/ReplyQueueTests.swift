import PostgresFailover
import Testing

@Suite struct ReplyQueueTests {
    var queue = ReplyQueue()

    /// Which of the two questions it asks.
    mutating func ask() -> [Bool] { [self.queue.asksForPosition(), self.queue.asksForTerm()] }

    mutating func released(withQuorumAt end: LSN) -> ReplyQueue.Ticket {
        self.queue.release { $0 <= end }
        return self.queue.released
    }

    @Test mutating func aReplyNeedsBothAnswersAndTheQuorum() {
        #expect(self.ask() == [false, false])
        let ticket = self.queue.hold()
        #expect(self.ask() == [true, true])
        self.queue.primaryFlushed(10)
        #expect(self.released(withQuorumAt: 10) < ticket)
        self.queue.termConfirmed()
        #expect(self.released(withQuorumAt: 9) < ticket)
        #expect(self.queue.awaited == 10)
        #expect(self.released(withQuorumAt: 10) == ticket)
        #expect(self.ask() == [false, false])
    }

    @Test mutating func aQuestionUnderWayDoesNotServeLaterReplies() {
        let first = self.queue.hold()
        _ = self.ask()
        let second = self.queue.hold()
        #expect(self.ask() == [false, false])
        self.queue.primaryFlushed(10)
        self.queue.termConfirmed()
        #expect(self.released(withQuorumAt: 99) == first)
        #expect(self.ask() == [true, true])
        self.queue.termConfirmed()
        #expect(self.released(withQuorumAt: 99) == first)
        self.queue.primaryFlushed(10)
        #expect(self.released(withQuorumAt: 99) == second)
    }

    @Test mutating func neitherQuestionWaitsForTheOtherOrForTheStandbys() {
        var tickets: [ReplyQueue.Ticket] = []
        for lsn: LSN in [10, 20, 30] {
            tickets.append(self.queue.hold())
            #expect(self.ask() == [true, lsn == 10])
            self.queue.primaryFlushed(lsn)
        }
        self.queue.termConfirmed()
        #expect(self.ask() == [false, true])
        self.queue.termConfirmed()
        #expect(self.released(withQuorumAt: 25) == tickets[1])
    }

    @Test mutating func aFailedReadGivesUpOnlyItsOwnReplies() {
        let first = self.queue.hold()
        _ = self.ask()
        let second = self.queue.hold()
        let failed = self.queue.termUnconfirmed()
        #expect(failed.contains(first) && !failed.contains(second))
        self.queue.primaryFlushed(10)
        #expect(self.released(withQuorumAt: 10) < first)
        #expect(self.ask() == [true, true])
    }

    @Test mutating func aLongStallReleasesNoReplyEarly() {
        var tickets: [ReplyQueue.Ticket] = []
        for lsn: LSN in 0..<1000 {
            tickets.append(self.queue.hold())
            _ = self.ask()
            self.queue.primaryFlushed(lsn)
            self.queue.termConfirmed()
        }
        for end in 0..<1000 { #expect(self.released(withQuorumAt: LSN(end)) <= tickets[end]) }
        #expect(self.queue.released == tickets.last)
    }
}
