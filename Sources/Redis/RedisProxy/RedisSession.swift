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
    /// A link follows its cache's leader only once it is so old. That spares short connections, and those that the leader turns away.
    private static let settlingTime = Nanoseconds.seconds(1)
    /// A command that has waited so long for a key has not crashed its node.
    private static let harmlessWait = Nanoseconds.seconds(5)
    /// A subscriber is closed when so many nodes have lacked its messages.
    private static let maxRefusedResumptions = 3
    private static let invalidationOfAll = Array(">2\r\n$10\r\ninvalidate\r\n_\r\n".utf8)

    private enum Mode {
        /// The session follows each request and its reply.
        case following
        /// Requests and replies pass without being counted, and the client's connection ends with the link.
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
        case resumption
        /// It stands for the end of a link that the node has said it will close.
        case end
    }

    private struct Link {
        let openedAt: Instant
        var scanner = ReplyScanner()
        var errands: Deque<Errand> = []
        /// The outcome of its last attachment.
        var attachment: (isGranted: Bool, until: Instant)?
        /// Another node leads the client's cache, or this one stops.
        var isOutdone = false
        /// It has answered one of the client's requests.
        var hasServed = false
        /// The client has asked for a copy of the cache, which does not come as replies.
        var isRaw = false
        /// The client listens for the invalidations of other connections.
        var takesRedirects = false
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
    private var history = SeenHistory()
    private var refusedResumptions = 0
    /// False while the client's `RequestTrail` does not allow another link. The shell sets it before `linkEnded` and `tick`.
    package var mayResend = true
    /// Of the last attachment that was granted. Each ticket that is in doubt was sent in it, or before it resumed the lane.
    private var grantedEpoch: UInt64 = 0
    /// Since when no node has served the client.
    private var unservedSince: Instant?
    private var isInputEnded = false
    /// Blocking commands with a ticket are answered at once, with a job or with nil.
    private var isWaitingOver = false

    package init(login: ProxyLogin, lane: Lane, patience: Nanoseconds = Self.standardPatience) {
        self.gate = LoginGate(login)
        self.lane = lane
        self.patience = patience
    }

    package var hasLoggedIn: Bool { self.gate.isOpen }
    package var wantsRequests: Bool { self.mode != .closed && !self.isInputEnded && !self.requests.isFull }

    /// The name of the client's cache, if it is known.
    package var cacheName: String? { self.history.current?.name ?? self.gate.login.cache }
    /// Whether the next link goes to the cache's leader. If links keep ending, the nodes are tried in turn instead, because
    /// only one of them may be able to vouch for all that the client has seen.
    package var prefersLeader: Bool { !self.retries.keepsFailing }
    /// The number of the oldest request without a reply.
    package var firstAwaited: UInt64? { self.requests.all.first?.number }

    /// The number of the last request that would be to blame if the link's node crashed now.
    package func lastSuspectRequest(now: Instant) -> UInt64? {
        guard let link, let request = self.requests.lastSent, let sentAt = request.firstSentAt else { return nil }
        let hasWaited = now - max(sentAt, link.openedAt) > Self.harmlessWait
        return hasWaited && self.waitsForKey(request) ? nil : request.number
    }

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

    /// The proxy stops, but its client is still there. A pop that is under way may have taken a job, so closing the
    /// connection could lose that. The pop is sent again on a new link instead, whose attachment ends the first copy.
    package mutating func endWaiting(now: Instant) {
        guard !self.isWaitingOver else { return }
        self.isWaitingOver = true
        guard let request = self.requests.lastSent, request.mayTakeJob else { return }
        self.effects.append(.disconnect)
        self.linkEnded(now: now)
    }

    /// Takes bytes from the link.
    package mutating func receive(_ bytes: some Collection<UInt8>, now: Instant) {
        guard self.link?.isRaw == false else {
            if self.mode == .passing { self.effects.append(.reply(Array(bytes))) }
            return
        }
        self.link?.scanner.append(bytes)
        do {
            while let reply = try self.link?.scanner.next() { try self.take(fromNode: reply, now) }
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
        // No node tracks the keys that the client remembers any more. It learns no others before tracking is restored.
        if self.state.hearsInvalidations { self.effects.append(.reply(Self.invalidationOfAll)) }
        self.requests.rewind()
        self.unservedSince = self.unservedSince ?? now
        self.retries.noteEnd(ofLinkOpenedAt: link.openedAt, now: now)
        self.advance(now)
    }

    /// The client's `RequestTrail` has forbidden another link.
    package mutating func giveUpHarmfulRequests() {
        self.giveUp(because: "two nodes have failed while they had this request, so it may be what crashes them")
    }

    /// Says whether a new link would go to a better node. The client then moves before one of its next requests.
    package mutating func noteBetterNode(exists: Bool, now: Instant) {
        guard let link, now - link.openedAt >= Self.settlingTime else { return }
        self.link?.isOutdone = exists && link.hasServed
        // New connections could not name this one, because they go to the other node.
        if exists, link.takesRedirects { self.close() }
    }

    /// To be called many times a second.
    package mutating func tick(now: Instant) {
        guard self.mode == .following, let since = self.unservedSince else { return }
        guard now - since < self.patience else { return self.sendAway(because: "no node has served the proxy in time") }
        self.advance(now)
    }

    /// The proxy's file has changed. A client of another user, or of another default cache, has to connect anew.
    package mutating func replaceLogin(by login: ProxyLogin) {
        guard login.user == self.gate.login.user, login.cache == self.gate.login.cache else {
            return self.giveUp(because: "the proxy has another user or cache now")
        }
        self.gate.login = login
    }

    // MARK: Sending

    private mutating func advance(_ now: Instant) {
        while self.mode == .following, let request = self.requests.firstUnsent, self.begin(request, now) {}
        guard self.mode == .following else { return }
        if self.isInputEnded, self.requests.all.first.map(self.isAbandonedAtEnd) ?? true { return self.close() }
        // An idle client moves too, so that it is closed if the cluster stays away.
        if self.unservedSince != nil { self.openLinkIfDue(now) }
    }

    /// A client that has gone must not be handed a job.
    private func isAbandonedAtEnd(_ request: RequestQueue.Request) -> Bool {
        let isAnsweredAtOnce = self.isWaitingOver && request.mayTakeJob
        return self.waitsForKey(request) && !isAnsweredAtOnce
    }

    private func waitsForKey(_ request: RequestQueue.Request) -> Bool { request.handling?.blocks ?? false }

    /// Sends or answers the first request that is not under way. Returns false if it has to wait.
    private mutating func begin(_ request: RequestQueue.Request, _ now: Instant) -> Bool {
        guard case .forward(let words) = request.verdict else { return self.answerLocally(request.verdict) }
        if self.link?.isOutdone == true, self.link?.errands.isEmpty == true, self.state.movesFreely {
            guard self.requests.sentCount == 0 else { return false }
            self.closeLink()
        }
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
        let waited = (now - (request.firstSentAt ?? now)) / 1_000_000
        let announcement = ProxyRequest.Announcement(
            number: handling.retry == .ticketed ? request.number : 0, firstAwaited: self.requests.all[0].number,
            waitedMilliseconds: self.isWaitingOver ? ProxyRequest.Announcement.longEnough : waited)
        self.effects.append(.send(ProxyRequest.announce(announcement).words))
    }

    /// Whether writes can have tickets on this link. Nil until the node has said so.
    ///
    /// Without an attachment, a write still goes to the node, which knows the right error for a reader or a full disk.
    private mutating func attachIfDue(_ now: Instant) -> Bool? {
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
        guard self.link == nil, self.mayResend, self.retries.isDue(now) else { return }
        self.link = Link(openedAt: now)
        self.effects.append(.connect)
        self.run(.greeting, ProxyRequest.greeting.words)
        if let login = self.gate.request { self.run(.restoration, login) }
        if let cache = self.gate.login.cache { self.run(.restoration, ProxyRequest.home(Array(cache.utf8)).words) }
        for words in self.state.restorationOfSettings { self.run(.restoration, words) }
        self.askForSpace()
        for words in self.state.restorationOfWork { self.run(.restoration, words) }
        guard !self.state.subscriptions.isEmpty else { return }
        self.run(.resumption, ProxyRequest.resume(after: self.state.subscriptions.positions).words)
    }

    private mutating func askForSpace() { self.run(.space, ProxyRequest.space(seen: self.history.positions).words) }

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
            self.history = SeenHistory()
            self.unservedSince = nil
        case .quit:
            self.effects.append(.reply(.ok))
            self.close()
        case .forward: invariant(false, "a request for the node is answered by the proxy")
        }
        return true
    }

    // MARK: Replies

    private mutating func take(fromNode bytes: [UInt8], _ now: Instant) throws(ReplyScanner.Malformed) {
        guard bytes.first == ProxyFrame.marker else { return self.take(reply: bytes, now) }
        switch ProxyFrame(reply: bytes) {
        case .confirmations(let reply): self.take(reply: reply, now)
        case .push(let push): self.effects.append(.reply(push))
        case .messages(let pushes, let position):
            self.state.subscriptions.note(position)
            if !pushes.isEmpty { self.effects.append(.reply(pushes)) }
        case .progress(let position): self.history.note(position)
        case .settled(let command): self.settleStreamRead(as: command)
        case nil: throw ReplyScanner.Malformed()
        }
    }

    /// Once `$` has become an ID, any node can go on waiting for the entries after it.
    private mutating func settleStreamRead(as command: [UInt8]) {
        guard let request = self.requests.lastSent, let words = Handling.settling(request.words, as: command),
            let handling = Handling.of(words, in: self.state)
        else { return }
        self.requests.replaceLastSent(by: words, handling)
    }

    private mutating func take(reply: [UInt8], _ now: Instant) {
        guard self.mode == .following else { return self.effects.append(.reply(reply)) }
        if let errand = self.link?.errands.popFirst() { return self.finish(errand, with: reply, now) }
        guard self.requests.sentCount > 0 else { return self.giveUp(because: "the node has sent an unasked reply") }
        let request = self.requests.removeFirst()
        self.effects.append(.reply(reply))
        self.unservedSince = nil
        self.link?.hasServed = true
        if request.wasResent, request.isInDoubt, self.state.hearsInvalidations {
            // It may be the first reply, with values that were read before this node tracked their keys.
            self.effects.append(.reply(Self.invalidationOfAll))
        }
        let change = request.handling?.change
        guard self.state.follow(change, request.words, hasFailed: reply.isError) else { return self.beginPassing() }
        if change == .set(.database), !reply.isError { self.askForSpace() }
    }

    private mutating func finish(_ errand: Errand, with reply: [UInt8], _ now: Instant) {
        switch errand {
        case .greeting where reply.isError:
            self.giveUp(with: .error("ERR \(Self.explain(refusedGreeting: reply))"))
        case .restoration where reply.isError, .space where reply.isError, .attachment(_, true) where reply.isError:
            self.giveUp(with: reply)
        case .greeting, .restoration: break
        case .space: self.enter(SpaceMark(reply: reply))
        case .resumption where reply.isError:
            self.refusedResumptions += 1
            guard self.refusedResumptions < Self.maxRefusedResumptions else { return self.giveUp(with: reply) }
            self.link?.errands.append(.end)
        case .resumption: self.refusedResumptions = 0
        case .end: self.giveUp(because: "the node has sent an unasked reply")
        case .attachment where reply.isError:
            self.link?.attachment = (isGranted: false, until: now + Self.refusalLifetime)
        case .attachment(let epoch, _):
            self.grantedEpoch = epoch
            self.link?.attachment = (isGranted: true, until: now + Self.attachmentLifetime)
        }
        if self.link?.errands.isEmpty == true, self.requests.all.isEmpty { self.unservedSince = nil }
    }

    package static func explain(refusedGreeting reply: [UInt8]) -> String {
        "the node says: \(reply.replyText). If it is of an earlier release, a proxy needs all nodes upgraded to 0.10.0"
    }

    private mutating func enter(_ space: SpaceMark?) {
        if space != self.history.current { self.link?.attachment = nil }
        guard let space, self.history.enter(space, as: self.state.database) else {
            return self.sendAway(because: "the cache was restored, recovered or replaced")
        }
    }

    // MARK: Staying with one node

    private mutating func beginPassing() {
        guard !self.requests.hasTicketsToResend else { return self.giveUp(because: "the node has failed") }
        self.mode = .passing
        let unsent = self.requests.all.dropFirst(self.requests.sentCount).map(\.verdict)
        self.requests = RequestQueue()
        for verdict in unsent where self.mode == .passing { self.pass(verdict) }
        if self.isInputEnded, self.mode == .passing { self.effects.append(.endSending) }
    }

    /// The proxy no longer knows where a reply of its own would belong.
    private mutating func pass(_ verdict: LoginGate.Verdict) {
        switch verdict {
        case .forward(let words):
            if Handling.takesRedirects(words) { self.link?.takesRedirects = true }
            if words[0].spells("sync") { self.passRawBytes() }
            self.effects.append(.send(words))
        case .quit: self.effects.append(.send([Array("QUIT".utf8)]))
        case .answer, .reset: self.close()
        }
    }

    private mutating func passRawBytes() {
        self.link?.isRaw = true
        if let rest = self.link?.scanner.takeRest(), !rest.isEmpty { self.effects.append(.reply(rest)) }
    }

    // MARK: The end

    private mutating func giveUp(because reason: String) {
        self.giveUp(with: .error("NOQUORUM nothing was written: \(reason)"))
    }

    /// Job queues outlast an outage or a restore of Redis by reconnecting, but exit at an error that they do not know. So the client
    /// only loses its connection, which leaves each outcome open. As at a node, a lone request that has certainly not
    /// taken effect gets `LOADING`, which libraries take for a reason to try again.
    private mutating func sendAway(because reason: String) {
        guard self.requests.all.count == 1, self.requests.all.first?.isInDoubt == false else { return self.close() }
        self.giveUp(with: .error("LOADING NOQUORUM nothing was written: \(reason)"))
    }

    /// - Parameter error: for the requests that have certainly not taken effect.
    private mutating func giveUp(with error: [UInt8]) {
        // A worker that waits for a job would exit at `UNKNOWN`, and reconnects if its connection just ends.
        if self.requests.all.first?.mayTakeJob == true { return self.close() }
        let unknown = [UInt8].error("UNKNOWN the command may or may not take effect: its node has failed")
        for request in self.requests.all { self.effects.append(.reply(request.isInDoubt ? unknown : error)) }
        self.close()
    }

    private mutating func closeLink() {
        guard self.link.take() != nil else { return }
        self.effects.append(.disconnect)
        self.retries = RetryPace()
    }

    private mutating func close() {
        guard self.mode != .closed else { return }
        self.mode = .closed
        self.requests = RequestQueue()
        self.closeLink()
        self.effects.append(.close)
    }
}
