import Locking
import Logging
import Node
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// The node's end of a session that comes from `kintsugi proxy` (decision 0100). The proxy moves such a session itself, so the
/// node only recalls it, tells its state, and restores one.
final class ProxiedSession {
    typealias Backend = ClientSession.Backend

    /// The session has to end, and must not go on at another node either.
    struct Refusal: Error {
        let reason: String
    }

    /// For one server's answers.
    private static let timeout = Nanoseconds.seconds(30)
    /// As `mentions` compares them.
    private static let commitSetting = "synchronous_commit".utf8.map { $0 | 0x20 }

    /// It waits for `answerRequest`, on the session's own thread. The proxy is not read meanwhile.
    private(set) var request: ProxyMessage?
    private let session: ClientSession
    private let wire: Wire
    private var stream = ProxyStream()
    private var queries = MessageEditor()
    private var isRecalled = false
    private var mayCommitEarly = false
    /// When the server last replied to the client.
    private var repliedAt = Instant.now
    private let term: Int

    private var space: PostgresSpace { self.session.space }

    init(_ session: ClientSession, on wire: Wire, term: Int) {
        self.session = session
        self.wire = wire
        self.term = term
        for (name, value) in session.client.parameters { self.search(Array("\(name) \(value)".utf8)[...]) }
    }

    /// A restore or a conversion gives the name another group. A session ends when its user loses a right.
    private func mark(in record: FailoverRecord) -> String {
        let client = self.session.client
        let cluster = self.space.node.context.founding
        let version = record.specification?.version ?? 0
        return "\(cluster) \(self.space.group.rawValue) \(version) \(client.right) \(client.isAdministrator)"
    }

    // MARK: Within the relay

    /// Leaves in `bytes` what is for the server.
    func proxySent(_ bytes: inout [UInt8], _ conversation: Conversation) throws {
        var rest = bytes[...]
        let piece = try self.stream.next(from: &rest)
        self.wire.putBack(rest)
        switch piece {
        case .plain:
            bytes.removeLast(rest.count)
            _ = try self.queries.edit(bytes, inspects: { $0 == "Q" || $0 == "P" }) { _, text in
                self.search(text)
                return nil
            }
            return
        // Otherwise the ping waits as a request, so a proxy that reads no pongs cannot make them pile up.
        case .own(.ping) where conversation.isAtRest && !self.wire.hasUnsent:
            try self.wire.send(ProxyMessage.pong.bytes)
        case .own(let message) where conversation.isIdle && conversation.mayHoldRequests: self.request = message
        case .own: throw MessageScanner.Malformed()
        case nil: break
        }
        bytes = []
    }

    func serverReplied() { self.repliedAt = .now }

    /// The session may also change the setting for one transaction, which no question would show.
    private func search(_ text: ArraySlice<UInt8>) {
        if text.mentions(Self.commitSetting) { self.noteEarlyCommits() }
    }

    private func noteEarlyCommits() {
        self.mayCommitEarly = true
        self.space.handovers.noteEarlyCommits(in: self.term)
    }

    /// Does nothing in the middle of a reply, so it is to be called again and again.
    func recall(_ conversation: Conversation) {
        guard !self.isRecalled, conversation.isBetweenReplies else { return }
        self.isRecalled = true
        try? self.wire.send(ProxyMessage.recall.bytes)
    }

    // MARK: On the session's thread

    /// Throws if the session has ended.
    func answerRequest(at backend: Backend, _ trail: inout SessionTrail) throws {
        let answer: ProxyMessage
        switch self.request.take() {
        case .ping: answer = .pong
        case .question(let isParting):
            answer = .answer(try self.checkpoint(at: backend, &trail, isParting: isParting))
        case .resume(let bytes): answer = .answer(try self.resume(bytes, at: backend, &trail))
        case .welcome, .pong, .answer, .recall, nil: throw MessageScanner.Malformed()
        }
        try self.wire.send(answer.bytes)
    }

    private func checkpoint(
        at backend: Backend, _ trail: inout SessionTrail, isParting: Bool
    ) throws -> ProxyMessage.Checkpoint? {
        func refuse(_ reason: some CustomStringConvertible) -> ProxyMessage.Checkpoint? {
            if isParting { self.space.logger.info("a proxy's session cannot move", metadata: ["reason": "\(reason)"]) }
            return nil
        }
        guard self.space.record.sessionPolicy.movesSessions, !self.session.isStream else { return nil }
        guard !trail.conversation.hasNotification else { return refuse(SessionInquiry.Obstacle.boundToServer) }
        let survey: CatalogSurvey
        let inquiry: SessionInquiry
        do {
            survey = try self.space.handovers.survey(
                of: self.space, backend.record, since: self.repliedAt, mayBeOlder: !isParting)
            inquiry = try SessionInquiry(of: trail, stored: survey.code.get(), waitsForLocks: self.isRecalled)
        } catch { return refuse("\(error)") }
        guard isParting || self.isDurable(by: survey) else { return nil }

        var gentle = GentleInquiry(inquiry)
        try self.space.handovers.inTurn(while: { self.space.isIn(self.term) }) {
            try self.run(&gentle, at: backend, &trail)
        }
        guard let state = gentle.state else { return refuse(gentle.obstacle ?? .refused) }
        return self.checkpoint(of: state, isParting: isParting, survey, backend.record)
    }

    private func checkpoint(
        of state: SessionState, isParting: Bool, _ survey: CatalogSurvey, _ record: FailoverRecord
    ) -> ProxyMessage.Checkpoint? {
        let checkpoint = StockCheckpoint(
            term: self.term, isParting: isParting, isDurable: self.isDurable(by: survey),
            mayCommitEarly: self.mayCommitEarly, state: state)
        return isParting || checkpoint.isDurable ? checkpoint.encoded(mark: self.mark(in: record)) : nil
    }

    private func isDurable(by survey: CatalogSurvey) -> Bool {
        self.space.record.quorum.lag == 0 && !survey.allowsEarlyCommits
            && !self.space.handovers.hasSeenEarlyCommits(in: self.term)
    }

    private func run(_ inquiry: inout GentleInquiry, at backend: Backend, _ trail: inout SessionTrail) throws {
        let keepWaiting = backend.patience(of: Self.timeout, in: self.space)
        let outcome = Result {
            while !inquiry.isDone {
                if let request = inquiry.takeRequest() { try backend.send(request) }
                if let reply = try backend.wire.readMessageOrSkipIt(keepWaiting) {
                    try inquiry.take(reply)
                } else {
                    inquiry.skipReply()
                }
            }
        }
        if !inquiry.clientsReplies.isEmpty {
            // A notification tells of a commit, so it waits for the quorum as any reply does.
            try backend.seat?.gate.hold(for: .visible)
            try trail.serverSent(inquiry.clientsReplies)
            try self.wire.send(inquiry.clientsReplies)
        }
        try outcome.get()
    }

    private func resume(
        _ bytes: [UInt8], at backend: Backend, _ trail: inout SessionTrail
    ) throws -> ProxyMessage.Checkpoint? {
        let record = backend.record
        guard let checkpoint = StockCheckpoint(bytes, mark: self.mark(in: record)) else {
            throw Refusal(reason: "the database was restored, converted or upgraded, or the user's rights have changed")
        }
        guard record.sessionPolicy.movesSessions else { throw Refusal(reason: "the space does not move sessions") }
        guard checkpoint.mayGoOn(in: record) else {
            throw Refusal(reason: "the new primary may lack commits that were acknowledged")
        }
        // The question may have relied on an older survey. Any survey of a later term was made after the session's last request.
        let isSettled = checkpoint.isParting || checkpoint.term < record.term
        let survey = try self.space.handovers.survey(of: self.space, record, since: .now, mayBeOlder: isSettled)
        guard let code = try? survey.code.get(), checkpoint.isParting || checkpoint.state.accounts(for: code),
            checkpoint.isParting || !survey.allowsEarlyCommits
        else { throw Refusal(reason: "the database's definitions have changed since its state was known") }

        var inquiry = SessionInquiry(restoring: checkpoint.state)
        let state: SessionState
        do {
            state = try backend.run(&inquiry, backend.patience(of: Self.timeout, in: self.space))
        } catch let obstacle as SessionInquiry.Obstacle where !backend.isReplaced(in: self.space) {
            throw Refusal(reason: obstacle.description)
        }
        trail.moved(with: state)
        if checkpoint.mayCommitEarly { self.noteEarlyCommits() }
        try self.wire.send(inquiry.reports.flatMap(\.bytes))
        return self.checkpoint(of: state, isParting: false, survey, record)
    }
}
