import ByteText
import Client
import DequeModule
import NIOCore
import RedisProxy
import Replication

/// Asks one node again and again whether it serves. A node that stops, or is cut off, closes this connection.
final class NodeProbe: NodeLinkDelegate {
    private enum Question {
        case greeting, login, space, nodes
    }

    private static let interval = Nanoseconds.milliseconds(80)
    private static let listingInterval = Nanoseconds.seconds(5)
    /// Nodes slow down the logins of an address that keeps giving a wrong password.
    private static let pauseAfterRefusal = Nanoseconds.seconds(5)
    /// After so long without a reply, the connection itself may be dead.
    private static let patience = Nanoseconds.seconds(3)

    let node: HostPort
    /// The other nodes, as this one lists them while it answers.
    private(set) var peers: [HostPort] = []
    private unowned let watch: NodeWatch
    private var link: NodeLink?
    private var scanner = ReplyScanner()
    private var questions: Deque<Question> = []
    private var askedAt = Instant(nanoseconds: 0)
    private var nextQuestionAt = Instant(nanoseconds: 0)
    private var nextListingAt = Instant(nanoseconds: 0)
    private var lastRefusal: String?

    init(of node: HostPort, for watch: NodeWatch) {
        self.node = node
        self.watch = watch
    }

    func tick(now: Instant) {
        if !self.questions.isEmpty, now - self.askedAt > Self.patience { self.fail(isAlive: false) }
        guard self.questions.isEmpty, now >= self.nextQuestionAt else { return }
        self.askedAt = now
        self.nextQuestionAt = now + Self.interval
        if self.link == nil {
            self.link = NodeLink(to: self.node, tls: self.watch.access.tls, on: self.watch.loop, delegate: self)
            self.ask(.greeting, ProxyRequest.greeting.words)
            if let login = self.watch.access.login.request { self.ask(.login, login) }
            self.nextListingAt = now
        }
        self.ask(.space, ProxyRequest.space.words)
        if now >= self.nextListingAt {
            self.nextListingAt = now + Self.listingInterval
            self.ask(.nodes, ProxyRequest.nodes.words)
        }
        self.link?.flush()
    }

    func stop() {
        self.link.take()?.close()
        self.scanner = ReplyScanner()
        self.questions = []
    }

    private func ask(_ question: Question, _ words: RequestWords) {
        self.questions.append(question)
        self.link?.send(words)
    }

    private func fail(isAlive: Bool) {
        self.stop()
        self.peers = []
        self.watch.noteFailure(of: self.node, isAlive: isAlive)
    }

    private func take(_ reply: [UInt8], to question: Question) {
        guard !reply.isError else {
            return self.refused(question == .greeting ? RedisSession.explain(refusedGreeting: reply) : reply.replyText)
        }
        switch question {
        case .greeting, .login: break
        case .space:
            self.lastRefusal = nil
            self.watch.noteServing(self.node)
        case .nodes:
            self.peers = reply.replyText.fields(" ").compactMap { HostPort($0) }.filter { !$0.isWildcard }
            self.watch.followNodes()
        }
    }

    private func refused(_ reason: String) {
        if exchange(&self.lastRefusal, with: reason) != reason {
            self.watch.noteRefusal(by: self.node, reason.escapedForTerminal())
        }
        self.nextQuestionAt = .current + Self.pauseAfterRefusal
        self.fail(isAlive: true)
    }

    // MARK: The link

    func received(_ bytes: ByteBuffer) {
        bytes.withUnsafeReadableBytes { self.scanner.append($0) }
        do {
            while let reply = try self.scanner.next(), let question = self.questions.popFirst() {
                self.take(reply, to: question)
            }
        } catch {
            self.refused("it does not speak the Redis protocol")
        }
    }

    func linkEnded(wasConnected: Bool) { self.fail(isAlive: wasConnected) }
    func linkHasRoom() {}
}
