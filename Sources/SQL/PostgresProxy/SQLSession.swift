import Digests
import PostgresMessages
package import Replication

/// What `kintsugi proxy` decides for one SQL client that has logged in (decision 0100).
///
/// Bytes pass between the client and one node. Two rules keep the session right when that node changes:
///
/// 1. **No byte of the client is sent twice.** It is either held, or has been given to one link.
/// 2. **The session goes on only from a checkpoint,** which is dropped when a byte of the client is sent, or the server reports
///    an error. A link that ends without one closes the client.
package struct SQLSession: Sendable {
    package enum Effect: Equatable, Sendable {
        /// Opens a link, at the leader of `database` if possible.
        case connect
        case send([UInt8])
        /// The link sends no more, but still receives.
        case endSending
        /// Closes the link. Nothing more is heard of it.
        case disconnect
        case reply([UInt8])
        /// A question that `ask` has sent is answered, with a state of this size.
        case settle(answerBytes: Int)
        /// Closes the link, and the client after all replies.
        case close
    }

    /// What becomes of a cancel request.
    package enum Cancellation: Equatable, Sendable {
        /// It goes to the link's node, with this key.
        case forward(key: [UInt8])
        /// The request is held for a moment. A server would ignore a cancel that came before it.
        case askAgain
        case done
    }

    /// Unpredictable bytes, of which a session takes its key and its nonces.
    package static let secretBytes = 32
    /// For how long a request is held.
    package static let patience = Nanoseconds.seconds(30)
    /// A session is asked for its state once it has been idle for so long.
    package static let idleTime = Nanoseconds.milliseconds(100)
    /// With so many bytes held, the client is not read.
    private static let maxHeldBytes = 256 << 10
    private static let retryPause = Nanoseconds.milliseconds(50)
    /// Between two attempts to get to the leader's node. It doubles while they fail.
    private static let followPauses = Nanoseconds.seconds(1)...Nanoseconds.seconds(64)

    private enum Link {
        /// - Parameter isRetry: the last link has ended before a server took the session.
        case none(since: Instant, isRetry: Bool)
        case loggingIn(NodeLogin)
        case attached(Attachment)
        case closed
    }

    package var access: SQLAccess
    /// The client's `BackendKeyData`, once it has one. It stays the same at all servers.
    package private(set) var key: [UInt8]?
    private let saltedPasswords: SaltedPasswords
    private let secret: [UInt8]
    private var destination: Destination
    private var link: Link
    private var effects: [Effect] = []

    private var conversation = Conversation()
    private var checkpoint: ProxyMessage.Checkpoint?
    private var requests = ProxyStream()
    private var held: ArraySlice<UInt8> = []
    /// Since when the client has waited for its login, or for `held` to be sent.
    private var waitingSince: Instant?
    /// Of the last bytes that have passed, in either direction.
    private var activeAt: Instant
    /// A new server's settings. They wait for a request, because some pools take bytes on an idle connection for its end.
    private var reports: [PostgresMessage] = []
    private var attempts = 0
    private var outlook = NodeOutlook()
    private var nextFollow = (at: Instant(nanoseconds: 0), pause: SQLSession.followPauses.lowerBound)
    private var isInputEnded = false
    private var isDraining = false

    package init(
        parameters: [String: String], access: SQLAccess, saltedPasswords: SaltedPasswords, secret: [UInt8], now: Instant
    ) {
        self.access = access
        self.saltedPasswords = saltedPasswords
        self.secret = secret
        self.destination = Destination(parameters: parameters, defaultDatabase: access.database)
        self.link = .none(since: now, isRetry: false)
        self.waitingSince = now
        self.activeAt = now
        self.proceed(now: now)
    }

    package var database: String { self.destination.database }
    package var wantsRequests: Bool { self.held.count < Self.maxHeldBytes }
    /// It would outlive its server.
    package var hasCheckpoint: Bool { self.checkpoint != nil }

    package mutating func takeEffects() -> [Effect] { exchange(&self.effects, with: []) }

    private var attachment: Attachment? {
        get { if case .attached(let attachment) = self.link { attachment } else { nil } }
        set { if let newValue { self.link = .attached(newValue) } }
    }

    // MARK: From the client

    package mutating func clientSent(_ bytes: [UInt8], now: Instant) {
        guard !bytes.isEmpty else { return }
        if self.held.isEmpty { self.held = bytes[...] } else { self.held += bytes }
        self.waitingSince = self.waitingSince ?? now
        self.proceed(now: now)
    }

    package mutating func endInput(now: Instant) {
        self.isInputEnded = true
        self.proceed(now: now)
    }

    /// The client asks for its request to be cancelled.
    package mutating func cancel() -> Cancellation {
        if let attachment, !self.conversation.isIdle { return .forward(key: attachment.key) }
        guard !self.held.isEmpty else { return .done }
        guard self.attachment == nil else { return .askAgain }
        // The next server may be many seconds away, and the request must not run then.
        self.close(because: "its request was cancelled while it had no server")
        return .done
    }

    // MARK: From the proxy

    /// - Parameter outlook: of the link's node.
    package mutating func tick(_ outlook: NodeOutlook, now: Instant) {
        self.outlook = outlook
        switch self.link {
        case .loggingIn where outlook.isSuspected: self.disconnect(now: now)
        case .loggingIn where self.mayFollow(now: now):
            self.postponeFollowing(now: now)
            self.disconnect(now: now)
        case .attached(let attachment) where attachment.isLost(outlook, canResume: self.hasCheckpoint, now: now):
            self.disconnect(now: now)
        case .none, .loggingIn, .attached, .closed: break
        }
        self.checkTimeLimits(now: now)
        self.proceed(now: now)
    }

    /// The proxy stops. The session ends when it is at rest.
    package mutating func drain(now: Instant) {
        self.isDraining = true
        self.proceed(now: now)
    }

    /// Since when it has been idle, if it is time to `ask` it.
    package func awaitsQuestion(now: Instant) -> Instant? {
        guard now - self.activeAt >= Self.idleTime, !self.hasCheckpoint, self.held.isEmpty, self.conversation.isAtRest,
            let attachment, attachment.exchange == nil, attachment.wasAsked == (false, false),
            !self.destination.isStream
        else { return nil }
        return self.activeAt
    }

    package mutating func ask(now: Instant) {
        guard self.awaitsQuestion(now: now) != nil else { return }
        self.attachment?.wasAsked.whileIdle = true
        self.begin(.idleQuestion, with: ProxyMessage.question(isParting: false).bytes, now: now)
    }

    private mutating func checkTimeLimits(now: Instant) {
        if let waitingSince, now - waitingSince >= Self.patience {
            guard self.key == nil else { return self.close(because: "no node has served it for 30 s") }
            let text = "no node has taken the session for 30 s"
            return self.close(with: .fatal("57P03", text, hint: "See the proxy's log, and `kintsugi status`."))
        }
        // Questions and moves make the server's own timer begin again.
        guard let limit = self.checkpoint?.idleLimitMilliseconds, limit > 0, self.held.isEmpty,
            now - self.activeAt >= .milliseconds(UInt64(limit))
        else { return }
        self.close(with: .fatal("57P05", "terminating connection due to idle-session timeout", hint: "Connect again."))
    }

    // MARK: From the node

    package mutating func received(_ bytes: ArraySlice<UInt8>, now: Instant) {
        do {
            switch self.link {
            case .loggingIn(let login): try self.continueLogin(login, with: bytes, now: now)
            case .attached: try self.takeReplies(bytes, now: now)
            case .none, .closed: break
            }
        } catch {
            self.disconnect(now: now)
        }
        self.proceed(now: now)
    }

    package mutating func linkEnded(now: Instant) {
        self.loseLink(now: now)
        self.proceed(now: now)
    }

    private mutating func takeReplies(_ bytes: ArraySlice<UInt8>, now: Instant) throws(MessageScanner.Malformed) {
        var rest = bytes
        while let piece = try self.attachment?.replies.next(from: &rest) {
            switch piece {
            case .plain(let part): try self.pass(reply: Array(part), now: now)
            case .own(let message): try self.take(message, now: now)
            }
        }
    }

    private mutating func pass(reply: [UInt8], now: Instant) throws(MessageScanner.Malformed) {
        if !self.conversation.isIdle { self.activeAt = now }
        self.effects.append(.reply(reply))
        try self.conversation.serverSent(reply)
        if !self.isIntact { self.checkpoint = nil }
    }

    /// The server has not ended the session, and is not in the middle of saying something.
    private var isIntact: Bool { self.conversation.isBetweenReplies && !self.conversation.endsWithError }

    private mutating func take(_ message: ProxyMessage, now: Instant) throws(MessageScanner.Malformed) {
        switch (message, self.attachment?.exchange?.kind) {
        case (.recall, _):
            self.attachment?.isRecalled = true
            // A question that a lock has hindered may succeed now, because the node then waits for locks.
            self.attachment?.wasAsked.forParting = false
        case (.pong, .ping): self.endExchange(with: self.checkpoint)
        case (.answer(let checkpoint), .idleQuestion):
            self.effects.append(.settle(answerBytes: checkpoint?.state.count ?? 0))
            self.endExchange(with: checkpoint)
        case (.answer(nil), .partingQuestion): self.endExchange(with: nil)
        case (.answer(let checkpoint?), .partingQuestion):
            self.checkpoint = self.isIntact ? checkpoint : nil
            self.begin(.goodbye, with: PostgresMessage(kind: "X", body: []).bytes, now: now)
        default: throw MessageScanner.Malformed()
        }
    }

    /// The node has just shown that it is there, so a request that waits needs no further ping.
    private mutating func endExchange(with checkpoint: ProxyMessage.Checkpoint?) {
        self.attachment?.exchange = nil
        self.checkpoint = self.isIntact ? checkpoint : nil
        if !self.held.isEmpty, self.attachment?.isRecalled == false { self.checkpoint = nil }
    }

    // MARK: Passing requests on

    private mutating func proceed(now: Instant) {
        let isLeaving = self.held.first == UInt8(ascii: "X") && self.conversation.isAtRest
        switch self.link {
        case .closed: self.held = []
        case .attached where isLeaving:
            self.effects.append(.send(Array(self.held)))
            self.close(with: nil)
        case .attached: self.proceedAtServer(now: now)
        // Nobody waits for the answers to what is held.
        case .none where isLeaving || self.isInputEnded, .loggingIn where isLeaving || self.isInputEnded:
            self.close(with: nil)
        case .none(let since, let isRetry):
            if now - since >= self.pauseBeforeLogin(isRetry: isRetry) { self.connect() }
        case .loggingIn: break
        }
        let isDone = self.waitingSince == nil && (self.conversation.isAtRest || self.destination.isStream)
        if self.isDraining, isDone { self.close(because: "the proxy stops") }
    }

    private mutating func proceedAtServer(now: Instant) {
        guard let attachment, attachment.exchange == nil else { return }
        if self.conversation.isAtRest, attachment.isRecalled || self.mayFollow(now: now) {
            if !attachment.wasAsked.forParting { return self.part(now: now) }
            if attachment.isRecalled { return self.close(because: "its server stops, and its state cannot move") }
        }
        // A request that is sent to a frozen node may run, and one that is held may go elsewhere.
        if self.hasCheckpoint, !self.held.isEmpty { return self.begin(.ping, with: ProxyMessage.ping.bytes, now: now) }
        do { try self.passRequests(isRecalled: attachment.isRecalled, now: now) } catch {
            let text = "invalid frontend message"
            return self.close(with: .fatal("08P01", text, hint: "This port is for PostgreSQL clients."))
        }
        guard self.isInputEnded, self.held.isEmpty, !attachment.hasEndedSending else { return }
        guard !self.conversation.isAtRest else { return self.close(with: nil) }
        self.attachment?.hasEndedSending = true
        self.effects.append(.endSending)
    }

    /// After a recall, only those pass that the server needs to finish a request or a transaction.
    private mutating func passRequests(isRecalled: Bool, now: Instant) throws(MessageScanner.Malformed) {
        while !self.held.isEmpty, !(isRecalled && self.conversation.mayHoldRequests) {
            guard case .plain(let part) = try self.requests.next(from: &self.held, isSingle: isRecalled) else {
                throw MessageScanner.Malformed()
            }
            let request = Array(part)
            self.checkpoint = nil
            self.attachment?.wasAsked = (false, false)
            self.activeAt = now
            if !self.reports.isEmpty { self.effects.append(.reply(exchange(&self.reports, with: []).flatMap(\.bytes))) }
            try self.conversation.clientSent(request)
            self.effects.append(.send(request))
        }
        guard self.held.isEmpty else { return }
        self.held = []
        self.waitingSince = nil
    }

    private mutating func begin(_ exchange: Attachment.Exchange, with bytes: [UInt8], now: Instant) {
        self.attachment?.exchange = (exchange, now)
        self.effects.append(.send(bytes))
    }

    // MARK: Changing the node

    private func mayFollow(now: Instant) -> Bool {
        self.outlook.hasOtherLeader && now >= self.nextFollow.at && !self.destination.isStream
    }

    private mutating func postponeFollowing(now: Instant) {
        self.nextFollow = (now + self.nextFollow.pause, min(2 * self.nextFollow.pause, Self.followPauses.upperBound))
    }

    /// An earlier checkpoint stays until the answer has come, in case the link ends first.
    private mutating func part(now: Instant) {
        if self.attachment?.isRecalled == false { self.postponeFollowing(now: now) }
        self.attachment?.wasAsked.forParting = true
        self.begin(.partingQuestion, with: ProxyMessage.question(isParting: true).bytes, now: now)
    }

    private mutating func disconnect(now: Instant) {
        self.effects.append(.disconnect)
        self.loseLink(now: now)
    }

    private mutating func loseLink(now: Instant) {
        self.outlook = NodeOutlook()
        switch self.link {
        case .loggingIn: self.link = .none(since: now, isRetry: true)
        case .attached where self.hasCheckpoint: self.link = .none(since: now, isRetry: false)
        case .attached: self.close(because: "its server was lost or has stopped")
        case .none, .closed: break
        }
    }

    /// Sessions without a request wait for 1 to 3 s, so that those with one come first.
    private func pauseBeforeLogin(isRetry: Bool) -> Nanoseconds {
        guard self.waitingSince == nil else { return isRetry ? Self.retryPause : 0 }
        return .milliseconds(1000 + 8 * UInt64(self.secret.last ?? 0))
    }

    private mutating func connect() {
        self.attempts += 1
        let nonce = "\(Hexadecimal.encode(self.secret.dropFirst(4).dropLast()))\(self.attempts)"
        let login = NodeLogin(
            password: self.access.password, self.saltedPasswords, nonce: nonce, checkpoint: self.checkpoint)
        self.link = .loggingIn(login)
        self.effects += [.connect, .send(self.destination.startupPacket(user: self.access.user))]
    }

    private mutating func continueLogin(
        _ login: NodeLogin, with bytes: ArraySlice<UInt8>, now: Instant
    ) throws(MessageScanner.Malformed) {
        var login = login
        login.append(bytes)
        while let step = try login.nextStep() {
            switch step {
            case .send(let request): self.effects.append(.send(request))
            case .refuse(let error): return self.takeRefusal(error, now: now)
            case .arrive(let arrival): return try self.arrive(arrival, now: now)
            }
        }
        self.link = .loggingIn(login)
    }

    private mutating func takeRefusal(_ error: PostgresMessage, now: Instant) {
        let code = error.field("C") ?? ""
        if self.destination.fallsBack(afterRefusal: code) { return self.beginAgain(now: now) }
        // The node cannot serve now. Or the server is full, which may be with sessions that have just been lost.
        let mayPass = code == "57P03" || code == "53300" && self.hasCheckpoint
        guard mayPass || code == "57P01" && self.key == nil else { return self.close(with: error) }
        self.disconnect(now: now)
    }

    private mutating func beginAgain(now: Instant) {
        self.disconnect(now: now)
        self.link = .none(since: now, isRetry: false)
    }

    private mutating func arrive(_ arrival: NodeLogin.Arrival, now: Instant) throws(MessageScanner.Malformed) {
        if self.destination.fallsBack(from: arrival.server) { return self.beginAgain(now: now) }
        self.link = .attached(Attachment(arrival))
        if !self.outlook.hasOtherLeader { self.nextFollow.pause = Self.followPauses.lowerBound }
        if self.key == nil { self.greetClient(arrival, now: now) } else { self.reports = arrival.reports }
        self.endExchange(with: arrival.checkpoint)
        try self.takeReplies(arrival.rest, now: now)
    }

    // MARK: The client's beginning and end

    /// Its key has the first server's process ID, which clients compare with those in notifications.
    private mutating func greetClient(_ arrival: NodeLogin.Arrival, now: Instant) {
        let key = Array(arrival.key.prefix(4) + self.secret.prefix(4))
        let success = PostgresMessage(kind: "R", body: PostgresMessage.bytes(0))
        let ending = [PostgresMessage(kind: "K", body: key), PostgresMessage(kind: "Z", body: [UInt8(ascii: "I")])]
        self.effects.append(.reply(([success] + arrival.reports + ending).flatMap(\.bytes)))
        self.key = key
        self.activeAt = now
        if self.held.isEmpty { self.waitingSince = nil }
    }

    private mutating func close(because reason: String) {
        self.close(with: self.conversation.farewell(because: reason, mayCommit: !self.destination.isStream))
    }

    private mutating func close(with farewell: PostgresMessage?) {
        if case .closed = self.link { return }
        if let farewell, self.conversation.isBetweenReplies { self.effects.append(.reply(farewell.bytes)) }
        self.effects.append(.close)
        self.link = .closed
        self.checkpoint = nil
        self.held = []
    }
}
