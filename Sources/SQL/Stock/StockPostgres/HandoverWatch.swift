import Glibc
import Locking
import Platform
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication

/// What the sessions of one space at one node share at a planned handover.
final class HandoverWatch: Sendable {
    /// Becomes readable when the handover begins, which idle sessions would otherwise notice late.
    final class Alarm: Sendable {
        let descriptor: Int32
        private let writingEnd: Int32

        fileprivate init() throws { (self.descriptor, self.writingEnd) = try Files.pipe() }

        deinit {
            close(self.descriptor)
            close(self.writingEnd)
        }

        fileprivate func ring() {
            var byte: UInt8 = 0
            _ = write(self.writingEnd, &byte, 1)
        }
    }

    /// Only sessions own an alarm, because the core loop must not close its descriptors.
    private struct Armed {
        var term = 0
        weak var alarm: Alarm?
    }

    /// If hundreds of idle sessions were asked at once, the open transactions would not get through in their time.
    private static let maxInquiries = 2

    private let inquiries = Locked(0)
    private let armed = Locked(Armed())
    /// The sessions wait under its lock while the first of them asks.
    private let survey = Locked<(term: Int, code: Result<StoredCode, any Error>)?>(nil)

    func alarm(for term: Int) -> Alarm? {
        self.armed.quietly { armed in
            guard armed.term <= term else { return nil }
            let alarm = (armed.term == term ? armed.alarm : nil) ?? (try? Alarm())
            armed = Armed(term: term, alarm: alarm)
            return alarm
        }
    }

    func announceHandover() { self.armed.quietly { $0.alarm.take() }?.ring() }

    /// Runs `inquiry` when few others are under way.
    func inTurn<Result>(while keepWaiting: KeepWaiting, _ inquiry: () throws -> Result) throws -> Result {
        func takeTurn(_ count: inout Int) -> Bool? {
            guard count < Self.maxInquiries else { return nil }
            count += 1
            return true
        }
        while self.inquiries.wait(atMost: .milliseconds(100), for: takeTurn) == nil {
            guard keepWaiting() else { throw Failure("the primary has stopped before it was asked") }
        }
        defer { self.inquiries.change { $0 -= 1 } }
        return try inquiry()
    }

    /// Throws if no session can move.
    func storedCode(of space: PostgresSpace, _ record: FailoverRecord) throws -> StoredCode {
        let code = self.survey.quietly { survey in
            if let survey, survey.term == record.term { return survey.code }
            let code = Result { try Self.ask(space, record) }
            survey = (record.term, code)
            return code
        }
        return try code.get()
    }

    private static func ask(_ space: PostgresSpace, _ record: FailoverRecord) throws -> StoredCode {
        let sql = try AdminSession(space.connect(.direct, record), in: space)
        let keepWaiting = { space.isIn(record.term) }
        if let obstacle = try sql.run(HandoverSurvey.obstacle, keepWaiting).first { throw Failure(obstacle) }
        var code = StoredCode()
        var culprit: String?
        try sql.forEachRow(of: HandoverSurvey.definitions, keepWaiting) { row in
            guard row.count == 4, culprit == nil else { return }
            let (definition, function, piece, isLast) = (row[0], UInt32(row[1]), Array(row[2].utf8), row[3] == "t")
            code.scan(piece[...], isLast: isLast, function: function)
            if !code.names.isComplete { culprit = definition }
        }
        if let culprit { throw Failure("the \(culprit) may set a setting with a computed name") }
        return code
    }
}
