import Glibc
import Locking
import Platform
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
    private let handoverSurvey = Locked<(term: Int, code: Result<StoredCode, any Error>)?>(nil)
    private let latestSurvey = Locked<CatalogSurvey?>(nil)
    private let termOfEarlyCommits = Locked(0)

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

    /// For the sessions that this node moves. Throws if none can move.
    func storedCode(of space: PostgresSpace, _ record: FailoverRecord) throws -> StoredCode {
        let code = self.handoverSurvey.quietly { survey in
            if let survey, survey.term == record.term { return survey.code }
            let code = Result { try CatalogSurvey(of: space, record).code.get() }
            survey = (record.term, code)
            return code
        }
        return try code.get()
    }

    // MARK: Proxies' sessions

    /// Returns one of this term that began at `since` or later.
    ///
    /// - Parameter mayBeOlder: a recent one will do too.
    func survey(of space: PostgresSpace, _ record: FailoverRecord, since: Instant, mayBeOlder: Bool) throws
        -> CatalogSurvey
    {
        try self.latestSurvey.quietly { latest in
            if let latest, latest.term == record.term, latest.began >= since || mayBeOlder && latest.isRecent {
                return Result<CatalogSurvey, any Error>.success(latest)
            }
            let survey = Result { try CatalogSurvey(of: space, record) }
            latest = try? survey.get()
            return survey
        }.get()
    }

    /// A session may have turned `synchronous_commit` off, and others may read what it has written.
    func noteEarlyCommits(in term: Int) { self.termOfEarlyCommits.quietly { $0 = max($0, term) } }
    func hasSeenEarlyCommits(in term: Int) -> Bool { self.termOfEarlyCommits.quietly { $0 >= term } }
}
