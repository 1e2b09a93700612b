import Cache
import DequeModule
package import Replication

/// One Redis client of the proxy: what is sent to a node, what is sent again, and when it is given up
/// (docs/decisions/0098-proxy-sessions.md). It is pure. The shell calls the inputs, and then carries out the `effects`.
///
/// The client's requests travel on a *link*, a connection to some node. When a link ends, the session gives the next one the
/// connection's state, and sends all that is unanswered again.
package struct RedisSession {
    package enum Effect: Equatable, Sendable {
        /// Opens a link to a node. What is sent before it is connected waits for that.
        case connect
        case send(RequestWords)
        /// Tells the node that the client sends no more.
        case endSending
        /// Closes the link. The session wants to hear nothing more of it.
        case disconnect
        case reply([UInt8])
        /// Closes the client's connection behind its replies. It is the last effect.
        case close
    }

    /// How long a client waits for a node that serves it.
    package static let standardPatience = Nanoseconds.seconds(30)
    /// A cache drops the lanes that were attached longest ago, so a client that writes renews its attachment.
    private static let attachmentLifetime = Nanoseconds.seconds(60)
    private static let refusalLifetime = Nanoseconds.seconds(1)

    private enum Mode {
        /// The session follows each request and its reply.
        case following
        /// Requests and bytes pass unseen, and the client's connection ends with the link.
        case passing
        case closed
    }

    /// A request of the session's own. These are sent only while none of the client's is under way.
    private enum Errand {
        case greeting
        /// The login, or a part of the connection's state.
        case restoration
        case space
        case attachment(epoch: UInt64, isResuming: Bool)
    }

    private struct Link {
        let openedAt: Instant
        var scanner = ReplyScanner()
        var errands: Deque<Errand> = []
        /// The outcome of its last attachment.
        var attachment: (isGranted: Bool, until: Instant)?
    }

    package private(set) var lane: Lane
    private let patience: Nanoseconds
    private var effects: [Effect] = []
    private var mode = Mode.following
    private var gate: LoginGate
    private var state = ConnectionState()
    private var requests = RequestQueue()
    private var link: Link?
    private var retries = RetryPace()
    private var space: SpaceMark?
    /// The client has selected a database, and no node has said yet whether that is in `space`.
    private var mayHaveChangedSpace = false
    /// Of the last attachment that was granted. Each ticket that is in doubt was sent in it, or before it resumed the lane.
    private var grantedEpoch: UInt64 = 0
    /// Since when no node has served the client.
    private var unservedSince: Instant?
    private var isInputEnded = false

    package init(login: ProxyLogin, lane: Lane, patience: Nanoseconds = Self.standardPatience) {
        self.gate = LoginGate(login)
        self.lane = lane
        self.patience = patience
    }

    package var hasLoggedIn: Bool { self.gate.isOpen }
    package var wantsRequests: Bool { self.mode != .closed && !self.isInputEnded && !self.requests.isFull }

    package mutating func takeEffects() -> [Effect] { exchange(&self.effects, with: []) }

    // MARK: Inputs

    /// - Precondition: there is at least one word.
    package mutating func take(_ words: RequestWords, now: Instant) {
        let verdict = self.gate.judge(words)
        switch self.mode {
        case .following:
            self.requests.append(verdict)
            self.advance(now)
        case .passing: self.pass(verdict)
        case .closed: break
        }
    }

    /// The client sends no more. It gets its replies, but does not wait for a key any longer.
    package mutating func endInput(now: Instant) {
        guard !self.isInputEnded else { return }
        self.isInputEnded = true
        if self.mode == .passing { self.effects.append(.endSending) }
        self.advance(now)
    }

    /// Takes bytes from the link.
    package mutating func receive(_ bytes: some Collection<UInt8>, now: Instant) {
        guard self.mode == .following else {
            if self.mode == .passing { self.effects.append(.reply(Array(bytes))) }
            return
        }
        self.link?.scanner.append(bytes)
        do {
            while self.mode == .following, let reply = try self.link?.scanner.next() { self.take(reply: reply, now) }
        } catch {
            self.giveUp(because: "the proxy does not understand the node's reply")
        }
        self.advance(now)
    }

    /// The link has ended or could not be opened, or the shell has left its node.
    package mutating func linkEnded(now: Instant) {
        guard let link = self.link.take() else { return }
        guard self.mode == .following else { return self.close() }
        guard !self.requests.contains(.never) else { return self.giveUp(because: "the node has failed") }
        guard self.space?.mayLoseWrites != true else {
            return self.giveUp(because: "the node has failed, and the cache may have lost writes")
        }
        self.requests.rewind()
        self.unservedSince = self.unservedSince ?? now
        self.retries.noteEnd(ofLinkOpenedAt: link.openedAt, now: now)
        self.advance(now)
    }

    /// To be called many times a second.
    package mutating func tick(now: Instant) {
        guard self.mode == .following, let since = self.unservedSince else { return }
        guard now - since < self.patience else { return self.giveUp(because: "no node has served the proxy in time") }
        self.advance(now)
    }

    /// The proxy's file has changed. A client of another user has to log in anew.
    package mutating func replaceLogin(by login: ProxyLogin) {
        guard login.user == self.gate.login.user else { return self.giveUp(because: "the proxy has another user now") }
        self.gate.login = login
    }

    // MARK: Sending

    private mutating func advance(_ now: Instant) {
        while self.mode == .following, let request = self.requests.firstUnsent, self.begin(request, now) {}
        guard self.mode == .following else { return }
        if self.isInputEnded, self.requests.all.first.map(self.waitsForKey) ?? true { return self.close() }
        // An idle client moves too, so that it is closed if the cluster stays away.
        if self.unservedSince != nil { self.openLinkIfDue(now) }
    }

    /// A client that has gone must not be handed a job.
    private func waitsForKey(_ request: RequestQueue.Request) -> Bool { request.handling?.blocks ?? false }

    /// Sends or answers the first request that is not under way. Returns false if it has to wait.
    private mutating func begin(_ request: RequestQueue.Request, _ now: Instant) -> Bool {
        guard case .forward(let words) = request.verdict else { return self.answerLocally(request.verdict) }
        self.openLinkIfDue(now)
        guard self.link?.errands.isEmpty == true, !self.requests.isHeld else { return false }
        guard var handling = Handling.of(words, in: self.state) else {
            if self.requests.sentCount == 0 { self.beginPassing() }
            return false
        }
        guard self.requests.admits(handling.order) else { return false }
        if handling.retry == .ticketed {
            guard let isAttached = self.attachIfDue(now) else { return false }
            if !isAttached { handling.retry = .never }
        }
        self.announce(request, as: handling, now)
        self.effects.append(.send(words))
        self.requests.noteSent(as: handling, now: now)
        // Its reply may take any time, so it cannot tell that the node serves.
        if handling.blocks { self.unservedSince = nil }
        return true
    }

    private mutating func announce(_ request: RequestQueue.Request, as handling: Handling, _ now: Instant) {
        guard handling.retry == .ticketed || handling.blocks else { return }
        let announcement = ProxyRequest.Announcement(
            number: handling.retry == .ticketed ? request.number : 0, firstAwaited: self.requests.all[0].number,
            waitedMilliseconds: (now - (request.firstSentAt ?? now)) / 1_000_000)
        self.effects.append(.send(ProxyRequest.announce(announcement).words))
    }

    /// Whether writes can have tickets on this link. Nil until the node has said so.
    ///
    /// Without an attachment, a write still goes to the node, which knows the right error for a reader or a full disk.
    private mutating func attachIfDue(_ now: Instant) -> Bool? {
        if self.space?.mayLoseWrites == true { return false }
        if let attachment = self.link?.attachment, now < attachment.until { return attachment.isGranted }
        guard self.requests.sentCount == 0 else { return nil }
        let isResuming = self.requests.hasTicketsToResend
        let epoch = self.lane.nextEpoch()
        let request = ProxyRequest.attach(
            lane: self.lane.id, epoch: epoch, resumedEpoch: isResuming ? self.grantedEpoch : 0)
        self.run(.attachment(epoch: epoch, isResuming: isResuming), request.words)
        return nil
    }

    private mutating func openLinkIfDue(_ now: Instant) {
        guard self.link == nil, self.retries.isDue(now) else { return }
        self.link = Link(openedAt: now)
        self.effects.append(.connect)
        self.run(.greeting, ProxyRequest.greeting.words)
        if let login = self.gate.login.request { self.run(.restoration, login) }
        for words in self.state.restoration { self.run(.restoration, words) }
        self.run(.space, ProxyRequest.space.words)
    }

    private mutating func run(_ errand: Errand, _ words: RequestWords) {
        self.link?.errands.append(errand)
        self.effects.append(.send(words))
    }

    private mutating func answerLocally(_ verdict: LoginGate.Verdict) -> Bool {
        guard self.requests.sentCount == 0 else { return false }
        if case .answer = verdict, self.state.isInTransaction {
            // The reply to EXEC would lack an element.
            self.giveUp(because: "the proxy takes no login within a transaction")
            return false
        }
        _ = self.requests.removeFirst()
        switch verdict {
        case .answer(let reply): self.effects.append(.reply(reply))
        case .reset:
            self.effects.append(.reply(Array("+RESET\r\n".utf8)))
            self.closeLink()
            self.state = ConnectionState()
            self.space = nil
            self.unservedSince = nil
        case .quit:
            self.effects.append(.reply(.ok))
            self.close()
        case .forward: invariant(false, "a request for the node is answered by the proxy")
        }
        return true
    }

    // MARK: Replies

    private mutating func take(reply: [UInt8], _ now: Instant) {
        if let errand = self.link?.errands.popFirst() { return self.finish(errand, with: reply, now) }
        guard self.requests.sentCount > 0 else { return self.giveUp(because: "the node has sent an unasked reply") }
        let request = self.requests.removeFirst()
        self.effects.append(.reply(reply))
        self.unservedSince = nil
        guard let change = request.handling?.change else { return }
        guard self.state.follow(change, request.words, hasFailed: reply.isError) else { return self.beginPassing() }
        if change == .set(.database), !reply.isError {
            self.mayHaveChangedSpace = true
            self.run(.space, ProxyRequest.space.words)
        }
    }

    private mutating func finish(_ errand: Errand, with reply: [UInt8], _ now: Instant) {
        switch errand {
        case .greeting where reply.isError:
            self.giveUp(with: .error("ERR \(Self.explain(refusedGreeting: reply))"))
        case .restoration where reply.isError, .space where reply.isError, .attachment(_, true) where reply.isError:
            self.giveUp(with: reply)
        case .greeting, .restoration: break
        case .space: self.enter(SpaceMark(reply: reply))
        case .attachment where reply.isError:
            self.link?.attachment = (isGranted: false, until: now + Self.refusalLifetime)
        case .attachment(let epoch, _):
            self.grantedEpoch = epoch
            self.link?.attachment = (isGranted: true, until: now + Self.attachmentLifetime)
        }
    }

    package static func explain(refusedGreeting reply: [UInt8]) -> String {
        "the node does not accept a proxy, which needs all nodes upgraded to 0.10.0 or later. It says: \(reply.replyText)"
    }

    private mutating func enter(_ space: SpaceMark?) {
        let isExpected = self.space == nil || self.space == space || self.mayHaveChangedSpace
        guard space != nil, isExpected else {
            return self.giveUp(because: "the cache was restored, recovered or converted")
        }
        if space != self.space { self.link?.attachment = nil }
        self.space = space
        self.mayHaveChangedSpace = false
        if self.requests.all.isEmpty { self.unservedSince = nil }
    }

    // MARK: Staying with one node

    private mutating func beginPassing() {
        guard !self.requests.hasTicketsToResend else { return self.giveUp(because: "the node has failed") }
        self.mode = .passing
        if let rest = self.link?.scanner.takeRest(), !rest.isEmpty { self.effects.append(.reply(rest)) }
        let unsent = self.requests.all.dropFirst(self.requests.sentCount).map(\.verdict)
        self.requests = RequestQueue()
        for verdict in unsent where self.mode == .passing { self.pass(verdict) }
        if self.isInputEnded, self.mode == .passing { self.effects.append(.endSending) }
    }

    /// The proxy no longer knows where a reply of its own would belong.
    private mutating func pass(_ verdict: LoginGate.Verdict) {
        switch verdict {
        case .forward(let words): self.effects.append(.send(words))
        case .quit: self.effects.append(.send([Array("QUIT".utf8)]))
        case .answer, .reset: self.close()
        }
    }

    // MARK: The end

    private mutating func giveUp(because reason: String) {
        self.giveUp(with: .error("NOQUORUM nothing was written: \(reason)"))
    }

    /// - Parameter error: for the requests that have certainly not taken effect.
    private mutating func giveUp(with error: [UInt8]) {
        let unknown = [UInt8].error("UNKNOWN the command may or may not take effect: its node has failed")
        for request in self.requests.all { self.effects.append(.reply(request.isInDoubt ? unknown : error)) }
        self.close()
    }

    private mutating func closeLink() {
        if self.link.take() != nil { self.effects.append(.disconnect) }
    }

    private mutating func close() {
        guard self.mode != .closed else { return }
        self.mode = .closed
        self.requests = RequestQueue()
        self.closeLink()
        self.effects.append(.close)
    }
}

/// Spaces out the links of a session whose links keep ending.
private struct RetryPace {
    private static let firstPause = Nanoseconds.milliseconds(10)
    private static let longestPause = Nanoseconds.milliseconds(250)
    /// A link that has lasted so long was no failed attempt.
    private static let goodLife = Nanoseconds.seconds(1)

    private var pause: Nanoseconds = 0
    private var nextAt = Instant(nanoseconds: 0)

    func isDue(_ now: Instant) -> Bool { now >= self.nextAt }

    mutating func noteEnd(ofLinkOpenedAt opened: Instant, now: Instant) {
        if now - opened >= Self.goodLife { self.pause = 0 }
        self.nextAt = now + self.pause
        self.pause = min(max(2 * self.pause, Self.firstPause), Self.longestPause)
    }
}
