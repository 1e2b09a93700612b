import AdminAPI
import ByteText
import Client
import DequeModule
import NIOCore
import RedisProxy
import Replication

/// Asks one node again and again whether it serves. A node that stops, or is cut off, closes this connection.
final class NodeProbe: NodeLinkDelegate {
    private enum Question {
        case greeting, login, health, survey
    }

    private static let interval = Nanoseconds.milliseconds(80)
    private static let surveyInterval = Nanoseconds.seconds(1)
    /// Nodes slow down the logins of an address that keeps giving a wrong password.
    private static let pauseAfterRefusal = Nanoseconds.seconds(5)
    /// After so long without a reply, the connection itself may be dead.
    private static let patience = Nanoseconds.seconds(3)

    let node: HostPort
    /// The other nodes, as this one lists them while it answers.
    private(set) var peers: [HostPort] = []
    /// The node's own ports, as it has listed them last.
    private var listeners: [ProxyService: HostPort] = [:]
    /// The names of the spaces that it leads, while it answers.
    private(set) var ledSpaces: Set<String> = []
    private unowned let watch: NodeWatch
    private var link: NodeLink?
    private var scanner = ReplyScanner()
    private var questions: Deque<Question> = []
    private var askedAt = Instant(nanoseconds: 0)
    private var nextQuestionAt = Instant(nanoseconds: 0)
    private var nextSurveyAt = Instant(nanoseconds: 0)
    private var lastRefusal: String?

    init(of node: HostPort, for watch: NodeWatch) {
        self.node = node
        self.watch = watch
    }

    /// Nil if the node has no such listener that this machine can reach, or has not said so yet.
    func address(for service: ProxyService) -> HostPort? { service == .redis ? self.node : self.listeners[service] }

    func tick(now: Instant) {
        if !self.questions.isEmpty, now - self.askedAt > Self.patience { self.fail(isAlive: false) }
        guard self.questions.isEmpty, now >= self.nextQuestionAt else { return }
        self.askedAt = now
        self.nextQuestionAt = now + Self.interval
        if self.link == nil {
            self.link = NodeLink(to: Destination(node: self.node, address: self.node), of: self.watch, delegate: self)
            self.ask(.greeting, ProxyRequest.greeting.words)
            if let login = self.watch.access.login.request { self.ask(.login, login) }
            self.nextSurveyAt = now
        }
        // The survey comes first, so that a node's ports are known once it counts as well.
        if now >= self.nextSurveyAt {
            self.nextSurveyAt = now + Self.surveyInterval
            self.ask(.survey, ProxyRequest.survey.words)
        }
        self.ask(.health, ProxyRequest.health.words)
        self.link?.flush()
    }

    func stop() {
        self.link.take()?.close()
        self.scanner = ReplyScanner()
        self.questions = []
    }

    private func ask(_ question: Question, _ words: RequestWords) {
        self.questions.append(question)
        self.link?.send(request: words)
    }

    private func fail(isAlive: Bool) {
        self.stop()
        self.peers = []
        self.ledSpaces = []
        self.watch.noteFailure(of: self.node, isAlive: isAlive)
    }

    private func take(_ reply: [UInt8], to question: Question) {
        guard !reply.isError else {
            return self.refused(question == .greeting ? RedisSession.explain(refusedGreeting: reply) : reply.replyText)
        }
        switch question {
        case .greeting, .login: break
        case .health:
            self.lastRefusal = nil
            self.watch.noteServing(self.node)
        case .survey:
            guard let survey = AdminJSON.decode(NodeSurvey.self, from: reply.bulkText) else {
                return self.refused("the proxy does not understand its survey")
            }
            self.follow(survey)
        }
    }

    private func follow(_ survey: NodeSurvey) {
        self.peers = survey.peers.compactMap { HostPort($0) }.filter { !$0.isWildcard }
        self.ledSpaces = Set(survey.spaces.filter(\.isLedHere).map(\.name))
        for service in ProxyService.allCases {
            self.listeners[service] = survey.listeners[service.rawValue].flatMap(self.address(ofListener:))
        }
        self.watch.followNodes()
    }

    private func address(ofListener text: String) -> HostPort? {
        guard var address = HostPort(text) else { return nil }
        // Another machine's loopback address would lead to whatever listens on this machine.
        if address.isLoopback, !self.node.isLoopback { return nil }
        if address.isWildcard || address.host == "*" { address.host = self.node.host }
        return address
    }

    private func takeStoppingNotice() {
        self.stop()
        self.watch.noteStopping(self.node)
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
            while let reply = try self.scanner.next() {
                guard reply != ProxyRequest.stoppingNotice else { return self.takeStoppingNotice() }
                if let question = self.questions.popFirst() { self.take(reply, to: question) }
            }
        } catch {
            self.refused("it does not speak the Redis protocol")
        }
    }

    func linkEnded(wasConnected: Bool) { self.fail(isAlive: wasConnected) }
    func linkHasRoom() {}
}
