import RedisProxy
import Replication

/// A session whose client and nodes are the test.
final class ScriptedSession {
    static let space = "+one default"

    private(set) var session: RedisSession
    private var now = Instant(nanoseconds: 0)
    private var requests: [String] = []
    private var replies: [String] = []
    private(set) var linkCount = 0
    private(set) var isClosed = false

    init(login: ProxyLogin = ProxyLogin(user: nil, password: nil)) {
        var lanes = LanePool(firstID: 7)
        self.session = RedisSession(login: login, lane: lanes.take())
    }

    /// One that has a link, and has nothing under way.
    static func connected(to space: String = ScriptedSession.space) -> ScriptedSession {
        let script = ScriptedSession()
        script.ask("PING")
        script.answer("+OK", space, "+PONG")
        _ = (script.sent(), script.got())
        return script
    }

    /// The client sends these requests.
    func ask(_ requests: String...) {
        for request in requests {
            self.session.take(request.split(separator: " ").map { Array($0.utf8) }, now: self.now)
        }
        self.collect()
    }

    /// The node sends these replies, one at a time.
    func answer(_ replies: String...) {
        for reply in replies { self.session.receive(Array((reply + "\r\n").utf8), now: self.now) }
        self.collect()
    }

    /// The node sends these frames.
    func push(_ frames: ProxyFrame...) {
        for frame in frames { self.session.receive(frame.encoded, now: self.now) }
        self.collect()
    }

    func holdResending() { self.session.mayResend = false }

    func giveUpHarmfulRequests() {
        self.session.giveUpHarmfulRequests()
        self.collect()
    }

    /// A second from now, another node leads the cache.
    func moveLeader() {
        self.wait(seconds: 1)
        self.session.noteBetterNode(exists: true, now: self.now)
        self.collect()
    }

    func wait(seconds: UInt64) {
        self.now = self.now + .seconds(seconds)
        self.session.tick(now: self.now)
        self.collect()
    }

    /// The node fails a second from now. What was sent to it is forgotten.
    func loseLink() {
        self.wait(seconds: 1)
        self.requests = []
        self.session.linkEnded(now: self.now)
        self.collect()
    }

    /// The same, and the next node takes a connection that has no state.
    func move(to space: String = ScriptedSession.space) {
        self.loseLink()
        self.requests = []
        self.answer("+OK", space)
    }

    /// The proxy stops.
    func drain() {
        self.session.endWaiting(now: self.now)
        self.endInput()
    }

    func endInput() {
        self.session.endInput(now: self.now)
        self.collect()
    }

    /// What has gone to the node since the last call. The proxy's own requests lack their first word.
    func sent() -> [String] { exchange(&self.requests, with: []) }

    /// What has gone to the client since the last call, with errors cut to their first word.
    func got() -> [String] { exchange(&self.replies, with: []) }

    private func collect() {
        for effect in self.session.takeEffects() {
            switch effect {
            case .connect: self.linkCount += 1
            case .send(let words):
                let shown = ProxyRequest(words) == nil ? words[...] : words.dropFirst()
                self.requests.append(shown.map { String(decoding: $0, as: UTF8.self) }.joined(separator: " "))
            case .reply(let bytes):
                let shown = bytes.isError ? bytes.prefix { $0 != UInt8(ascii: " ") } : bytes.dropLast(2)
                self.replies.append(String(decoding: shown, as: UTF8.self))
            case .close: self.isClosed = true
            case .endSending, .disconnect: break
            }
        }
    }
}
