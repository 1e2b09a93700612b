import PostgresMessages
import PostgresProxy
import Replication

/// One client, its `SQLSession` and the servers of its links. A seed decides how bytes are cut, and where faults strike.
struct SessionWorld {
    enum Faults: CaseIterable {
        /// Recalls, changes of the leader and refused logins, at any step. The client must see no error.
        case planned
        /// Links break or freeze while the client has long been idle, and during logins. It must see no error either.
        case whileIdle
        /// All of those at any step, and administrators. The client may be closed, but never be told anything wrong.
        case anywhere
    }

    /// The world plants one by taking the session back to when it last had a checkpoint.
    enum Bug: CaseIterable {
        case trustsStaleAnswer, resendsRequest
    }

    enum Violation: Error, Equatable {
        case wrongReply, ranTwiceOrOutOfOrder, revived, closed, hung
    }

    /// How many links have resumed the session, or have begun it.
    private(set) var logins = 0
    private let faults: Faults
    private let bug: Bug?
    private var random: Random
    private var now = Instant(nanoseconds: 0)
    private var session: SQLSession
    private var snapshot: SQLSession?

    private var server: ModelServer?
    /// They may still run what they were sent.
    private var abandoned: [ModelServer] = []
    private var outlook = NodeOutlook()
    private var lastRun = 0
    /// The proxy has had the error of an administrator's termination.
    private var isDismissed = false

    private var isGreeted = false
    private var isClosed = false
    private var lastRequest = 0
    private var unsent: [UInt8] = []
    private var unread: [UInt8] = []
    private var unanswered: [Request] = []
    private var sentState = ModelState()
    private var answeredState = ModelState()
    /// For how many ticks the client has been idle with a sound link, over which nothing was under way.
    private var quietTicks = 0
    private var restsUntil = Instant(nanoseconds: 0)

    init(seed: UInt64, faults: Faults, bug: Bug? = nil) {
        self.random = Random(seed: seed)
        self.faults = faults
        self.bug = bug
        self.session = SQLSession(
            parameters: ["user": "app"], access: SQLAccess(user: nil, password: nil, database: nil),
            saltedPasswords: SaltedPasswords(), secret: [UInt8](repeating: 0, count: SQLSession.secretBytes),
            now: self.now)
    }

    mutating func run(steps: Int) throws(Violation) {
        for _ in 0..<steps where !self.isClosed {
            self.strike()
            self.makeRequest()
            try self.step()
        }
        for _ in 0..<20_000 where !self.isClosed && !self.unanswered.isEmpty { try self.step() }
        if self.isClosed, self.faults != .anywhere { throw .closed }
        if !self.isClosed, !self.unanswered.isEmpty { throw .hung }
    }

    private mutating func step() throws(Violation) {
        switch self.random.below(5) {
        case 0: self.session.clientSent(Self.cut(&self.unsent, &self.random), now: self.now)
        case 1: try self.runServers()
        case 2, 3: self.deliverReplies()
        default: self.tick()
        }
        try self.carryOut()
    }

    private static func cut(_ bytes: inout [UInt8], _ random: inout Random) -> [UInt8] {
        let count = random.chance(2, in: 3) ? bytes.count : Int(random.below(UInt64(bytes.count + 1)))
        defer { bytes.removeFirst(count) }
        return Array(bytes.prefix(count))
    }

    // MARK: The client

    private mutating func makeRequest() {
        guard self.isGreeted, self.now >= self.restsUntil, self.unanswered.count < 3, self.random.chance(1, in: 8)
        else {
            return
        }
        let verbs: [Request.Verb] = [.read, .set, .set, .begin, .commit, .commit, .commit]
        let choices = verbs + (self.faults == .anywhere ? [.lock, .unlock, .unlock, .unlock] : [])
        self.lastRequest += 1
        let request = Request(verb: choices[Int(self.random.below(UInt64(choices.count)))], number: self.lastRequest)
        self.sentState.apply(request)
        self.unsent += request.bytes
        self.unanswered.append(request)
        self.quietTicks = 0
        if self.random.chance(1, in: 3) { self.restsUntil = self.now + .milliseconds(self.random.below(1500)) }
    }

    private mutating func readReplies() throws(Violation) {
        while let reply = self.unread.takeMessage() {
            switch reply.kind {
            case "R", "K": if self.isGreeted { throw .wrongReply }
            case "Z": self.isGreeted = true
            case "E": if self.faults != .anywhere { throw .closed }
            case "C" where !self.unanswered.isEmpty:
                let request = self.unanswered.removeFirst()
                self.answeredState.apply(request)
                guard reply.body == self.answeredState.tag(for: request) else { throw .wrongReply }
            default: throw .wrongReply
            }
        }
    }

    // MARK: The servers

    private mutating func runServers() throws(Violation) {
        let running = (self.server?.isFrozen == false ? [self.server!] : []) + self.abandoned
        for server in running {
            guard let request = server.step() else { continue }
            guard request.number == self.lastRun + 1 else { throw .ranTwiceOrOutOfOrder }
            self.lastRun = request.number
        }
    }

    private mutating func deliverReplies() {
        guard let server, !server.isFrozen else { return }
        guard !server.output.isEmpty else { return server.hasEnded ? self.breakLink() : () }
        let bytes = Self.cut(&server.output, &self.random)
        if server.wasTerminated, server.output.isEmpty { self.isDismissed = true }
        self.session.received(bytes[...], now: self.now)
    }

    private mutating func dropLink() {
        self.abandoned = (self.abandoned + [self.server.take()].compactMap { $0 }).suffix(3)
        self.outlook = NodeOutlook()
        self.quietTicks = 0
    }

    private mutating func breakLink() {
        self.dropLink()
        if let bug, let snapshot, !self.isDismissed, self.unanswered.isEmpty == (bug == .trustsStaleAnswer) {
            self.session = snapshot
            self.unsent = self.unanswered.flatMap(\.bytes)
        }
        self.session.linkEnded(now: self.now)
    }

    // MARK: Faults

    private mutating func strike() {
        guard let server, self.random.chance(1, in: 60) else { return }
        let isLongIdle = self.quietTicks > 20 && !self.sentState.isInTransaction
        let mayCrash = self.faults == .anywhere || self.faults == .whileIdle && (isLongIdle || !server.isLoggedIn)
        switch self.random.below(10) {
        case 0..<3 where self.faults != .whileIdle: server.recall()
        case 3 where self.faults != .whileIdle: self.outlook.hasOtherLeader = true
        case 4..<7 where mayCrash: self.breakLink()
        case 7..<9 where mayCrash: server.isFrozen = true
        case 9 where self.faults == .anywhere: server.terminate()
        default: break
        }
    }

    // MARK: The proxy's shell

    private mutating func tick() {
        self.now = self.now + .milliseconds(20)
        let isSound =
            self.server.map { $0.isLoggedIn && !$0.isFrozen && $0.input.isEmpty && $0.output.isEmpty } ?? false
        self.quietTicks = isSound && self.unanswered.isEmpty && self.unread.isEmpty ? self.quietTicks + 1 : 0
        if self.server?.isFrozen == true, self.outlook.silence > 0 || self.random.chance(1, in: 10) {
            self.outlook.silence += .milliseconds(20)
            if self.random.chance(1, in: 20) { self.outlook.hasOtherLeader = true }
        }
        self.session.tick(self.outlook, now: self.now)
        self.session.ask(now: self.now)
    }

    private mutating func carryOut() throws(Violation) {
        for effect in self.session.takeEffects() {
            switch effect {
            case .connect:
                guard !self.isDismissed else { throw .revived }
                self.server = ModelServer()
                self.server?.refusesLogin = self.random.chance(1, in: 5)
                self.logins += 1
            case .send(let bytes): self.server?.input += bytes
            case .reply(let bytes): self.unread += bytes
            case .disconnect: self.dropLink()
            case .close: self.isClosed = true
            case .endSending, .settle: break
            }
        }
        try self.readReplies()
        if self.session.hasCheckpoint, self.unanswered.isEmpty, self.quietTicks > 0 { self.snapshot = self.session }
    }
}
