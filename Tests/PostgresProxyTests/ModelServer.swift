import PostgresMessages

/// A request of the model's client. Its number is its place among that client's requests.
struct Request: Equatable {
    enum Verb: UInt8, CaseIterable {
        case read, set, begin, commit, lock, unlock
    }

    var verb: Verb
    var number: Int

    var bytes: [UInt8] { PostgresMessage(kind: "Q", body: [self.verb.rawValue] + "\(self.number)".utf8).bytes }
}

/// All that a session has. Each reply shows it.
struct ModelState: Equatable {
    var setting = 0
    var hasLock = false
    var isInTransaction = false

    mutating func apply(_ request: Request) {
        switch request.verb {
        case .read: break
        case .set: self.setting = request.number
        case .begin, .commit: self.isInTransaction = request.verb == .begin
        case .lock, .unlock: self.hasLock = request.verb == .lock
        }
    }

    func tag(for request: Request) -> [UInt8] { Array("\(request.number) \(self)".utf8) }
}

extension [UInt8] {
    /// Removes a whole message from the front. A startup packet has no kind, and gets that of a space.
    mutating func takeMessage(hasKind: Bool = true) -> PostgresMessage? {
        let start = hasKind ? 1 : 0
        guard self.count >= start + 4, case let end = start + Int(self[start..<start + 4].bigEndian), self.count >= end
        else { return nil }
        defer { self.removeFirst(end) }
        return PostgresMessage(kind: hasKind ? Unicode.Scalar(self[0]) : " ", body: Array(self[start + 4..<end]))
    }
}

/// A node's end of one link, with the bytes that are under way.
final class ModelServer {
    var input: [UInt8] = []
    var output: [UInt8] = []
    var isFrozen = false
    var refusesLogin = false
    /// The link ends when `output` has arrived.
    private(set) var hasEnded = false
    private(set) var isLoggedIn = false
    private(set) var wasTerminated = false
    private var state = ModelState()
    private var wasRecalled = false

    func recall() {
        guard self.isLoggedIn, !self.hasEnded, !exchange(&self.wasRecalled, with: true) else { return }
        self.output += ProxyMessage.recall.bytes
    }

    func terminate() {
        guard self.isLoggedIn, !self.hasEnded else { return }
        self.wasTerminated = true
        self.end(with: "57P01")
    }

    /// Takes one message. Returns the request, if it has run one.
    func step() -> Request? {
        guard !self.hasEnded, let message = self.input.takeMessage(hasKind: self.isLoggedIn) else { return nil }
        switch message.kind {
        case " ": self.logIn()
        case "Q": return self.run(message.body)
        case ProxyMessage.kind: self.answer(try? ProxyMessage(body: message.body[...]))
        default: self.hasEnded = true
        }
        return nil
    }

    private func logIn() {
        guard !self.refusesLogin else { return self.end(with: "57P03") }
        self.isLoggedIn = true
        self.output += ProxyMessage.welcome(.primary).bytes
        self.send("R", [0, 0, 0, 0])
        self.send("K", [0, 0, 0, 1, 0, 0, 0, 2])
        self.send("Z", Array("I".utf8))
    }

    private func run(_ body: [UInt8]) -> Request {
        let number = Int(String(decoding: body.dropFirst(), as: UTF8.self))!
        let request = Request(verb: Request.Verb(rawValue: body[0])!, number: number)
        self.state.apply(request)
        self.send("C", self.state.tag(for: request))
        self.send("Z", Array((self.state.isInTransaction ? "T" : "I").utf8))
        return request
    }

    /// It does not look for an open transaction, because the proxy must not ask then.
    private func answer(_ message: ProxyMessage?) {
        if case .resume(let bytes) = message { self.state.setting = Int(String(decoding: bytes, as: UTF8.self))! }
        let checkpoint = self.state.hasLock ? nil : ProxyMessage.Checkpoint(state: Array("\(self.state.setting)".utf8))
        self.output += (message == .ping ? ProxyMessage.pong : .answer(checkpoint)).bytes
    }

    private func end(with code: String) {
        self.output += PostgresMessage.fatal(code, "the session ends", hint: "").bytes
        self.hasEnded = true
    }

    private func send(_ kind: Unicode.Scalar, _ body: [UInt8]) {
        self.output += PostgresMessage(kind: kind, body: body).bytes
    }
}
