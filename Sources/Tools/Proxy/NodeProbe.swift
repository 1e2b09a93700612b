import AdminAPI
import ByteText
import Client
import DequeModule
import NIOCore
import ProxyRouting
import RedisProxy
import Replication

/// Asks one node again and again whether it serves. A node that stops says so, and closes this connection.
final class NodeProbe: NodeLinkDelegate {
    private enum Question {
        case greeting, login, health, survey, authority
    }

    private static let interval = Nanoseconds.milliseconds(80)
    private static let surveyInterval = Nanoseconds.seconds(1)
    /// Nodes slow down the logins of an address that keeps giving a wrong password.
    private static let pauseAfterRefusal = Nanoseconds.seconds(5)
    /// After so long without a reply, the connection itself may be dead.
    private static let patience = Nanoseconds.seconds(3)
    private static let requestForAuthority = (["KINTSUGI"] + AdminRequest.authority(.show).words).map { Array($0.utf8) }

    let node: HostPort
    /// The cluster's nodes, as this one lists them while it answers.
    private(set) var listing: NodeRoll<HostPort>.Listing?
    /// The cluster's own certificate authority in PEM form, as the node names it while it answers.
    private(set) var authority: String?
    /// A survey has come that the watch has yet to hear of.
    private var hasNews = false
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
            if self.watch.access.tls != nil { self.ask(.authority, Self.requestForAuthority) }
        }
        self.ask(.health, ProxyRequest.health.words)
        self.link?.flush()
    }

    func stop() {
        self.link.take()?.close()
        self.scanner = ReplyScanner()
        self.questions = []
        self.listing = nil
        self.authority = nil
        self.ledSpaces = []
    }

    private func ask(_ question: Question, _ words: RequestWords) {
        self.questions.append(question)
        self.link?.send(request: words)
    }

    private func fail(isAlive: Bool) {
        self.stop()
        self.watch.noteFailure(of: self.node, isAlive: isAlive)
    }

    private func take(_ reply: [UInt8], to question: Question) {
        // A node whose certificate is the operator's knows no authority.
        guard !reply.isError || question == .authority else {
            return self.refused(question == .greeting ? RedisSession.explain(refusedGreeting: reply) : reply.replyText)
        }
        switch question {
        case .greeting, .login: break
        case .authority: self.authority = AdminJSON.decode(AuthorityInfo.self, from: reply.bulkText)?.certificate
        case .health where reply == ProxyRequest.cutOffNotice: self.watch.noteFailure(of: self.node, isAlive: true)
        case .health:
            self.lastRefusal = nil
            self.watch.noteServing(self.node)
            if exchange(&self.hasNews, with: false) { self.watch.followSurveys() }
        case .survey:
            guard let survey = AdminJSON.decode(NodeSurvey.self, from: reply.bulkText) else {
                return self.refused("the proxy does not understand its survey")
            }
            self.follow(survey)
        }
    }

    private func follow(_ survey: NodeSurvey) {
        let peers = survey.peers.map { peer in
            let address = peer.address.flatMap { HostPort($0) }
            return (id: peer.id, address: address?.isWildcard == true ? nil : address.flatMap(self.reachable))
        }
        self.listing = NodeRoll<HostPort>.Listing(by: self.node, id: survey.id, peers: peers)
        self.ledSpaces = Set(survey.spaces.filter(\.isLedHere).map(\.name))
        for service in ProxyService.allCases {
            self.listeners[service] = survey.listeners[service.rawValue].flatMap(self.address(ofListener:))
        }
        self.hasNews = true
    }

    private func address(ofListener text: String) -> HostPort? {
        guard var address = HostPort(text) else { return nil }
        if address.isWildcard { address.host = self.node.host }
        return self.reachable(address)
    }

    /// Another machine's loopback address would lead to whatever listens on this machine.
    private func reachable(_ address: HostPort) -> HostPort? {
        guard address.isLoopback else { return address }
        guard self.node.isLoopback else { return nil }
        var local = address
        if address.host == "*" { local.host = self.node.host }
        return local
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

    func linkEnded(wasConnected: Bool) {
        guard wasConnected else { return self.fail(isAlive: false) }
        self.stop()
        self.watch.noteEnd(of: self.node)
    }

    func linkHasRoom() {}
}
