import PostgresFailover
import PostgresMessages
import PostgresRelay
import Testing

private func reply(_ kind: Unicode.Scalar, _ texts: String...) -> PostgresMessage {
    PostgresMessage(kind: kind, body: PostgresMessage.strings(texts))
}

private let ready = PostgresMessage(kind: "Z", body: [UInt8(ascii: "I")])

@Suite struct GentleInquiryTests {
    private func asked() throws -> GentleInquiry {
        var inquiry = GentleInquiry(try SessionInquiry(of: SessionTrail(), stored: StoredCode(), waitsForLocks: false))
        _ = inquiry.takeRequest()
        return inquiry
    }

    @Test(arguments: [reply("A", "news"), reply("E", "VERROR", "C57014")])
    func anObstacleLeavesTheSessionAtRest(obstacle: PostgresMessage) throws {
        var inquiry = try self.asked()
        for message in [reply("1"), obstacle, reply("2")] { try inquiry.take(message) }
        #expect(inquiry.takeRequest() == nil)
        try inquiry.take(ready)
        #expect(inquiry.takeRequest()?.first == UInt8(ascii: "C"))
        try inquiry.take(reply("3"))
        #expect(!inquiry.isDone)
        try inquiry.take(ready)
        #expect(inquiry.isDone && inquiry.state == nil)
        #expect(inquiry.clientsReplies == (obstacle.kind == "A" ? obstacle.bytes : []))
    }

    @Test func theClientHearsWhyItsSessionHasEnded() throws {
        var inquiry = try self.asked()
        let farewell = PostgresMessage.fatal("57P01", "terminated", hint: "")
        #expect(throws: GentleInquiry.SessionEnded.self) { try inquiry.take(farewell) }
        #expect(inquiry.clientsReplies == farewell.bytes)
    }
}

@Suite struct ContinuedSessionTests {
    private var record: FailoverRecord {
        var record = FailoverRecord()
        record.term = 4
        record.ancestors = [WALPosition(timeline: 3, lsn: 100)]
        return record
    }

    @Test func aSessionGoesOnOnlyIfNothingCanHaveVanished() {
        #expect(self.record.continuesSession(of: 3, endingAt: nil, isDurable: true) == true)
        #expect(self.record.continuesSession(of: 3, endingAt: 100, isDurable: false) == true)
        #expect(self.record.continuesSession(of: 3, endingAt: 101, isDurable: false) == false)
        #expect(self.record.continuesSession(of: 3, endingAt: nil, isDurable: false) == false)
        #expect(self.record.continuesSession(of: 5, endingAt: nil, isDurable: true) == false)
    }

    @Test func noSessionOutlivesARecovery() {
        var record = self.record
        record.recoveredIn = 4
        #expect(record.continuesSession(of: 3, endingAt: 100, isDurable: true) == false)
        #expect(record.continuesSession(of: 4, endingAt: nil, isDurable: true) == true)
    }
}
