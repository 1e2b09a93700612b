import PostgresMessages
import PostgresProxy
import Replication
import Testing

private func at(_ milliseconds: UInt64) -> Instant { Instant(nanoseconds: .milliseconds(milliseconds)) }
private func ready(_ status: String) -> [UInt8] { PostgresMessage(kind: "Z", body: Array(status.utf8)).bytes }

private let query = Request(verb: .read, number: 1).bytes
private let completion = PostgresMessage(kind: "C", body: [0]).bytes

extension SQLSession {
    /// The SQLSTATE with which the client has just been closed, if it has.
    fileprivate mutating func takeFarewell() -> String? {
        let effects = self.takeEffects()
        guard effects.last == .close, case .reply(var bytes) = effects.dropLast().last else { return nil }
        return bytes.takeMessage()?.field("C")
    }
}

@Suite struct SQLSessionTests {
    private func begin(_ parameters: [String: String] = ["user": "app"]) -> SQLSession {
        SQLSession(
            parameters: parameters, access: SQLAccess(user: "shop", password: nil, database: "main"),
            saltedPasswords: SaltedPasswords(), secret: [UInt8](repeating: 0, count: SQLSession.secretBytes), now: at(0)
        )
    }

    private func attached(to server: ProxyMessage.Server = .primary) -> SQLSession {
        var session = self.begin()
        session.received((ProxyMessage.welcome(server).bytes + ready("I"))[...], now: at(0))
        _ = session.takeEffects()
        return session
    }

    private func withCheckpoint(idleLimit: UInt32 = 0) -> SQLSession {
        var session = self.attached()
        let checkpoint = ProxyMessage.Checkpoint(state: [1], idleLimitMilliseconds: idleLimit)
        session.ask(now: at(100))
        session.received(ProxyMessage.answer(checkpoint).bytes[...], now: at(100))
        _ = session.takeEffects()
        return session
    }

    @Test(arguments: [("app", "main"), ("postgres", "main"), ("mistyped", "mistyped")])
    func onlyAUsualNameFallsBackToTheDefaultDatabase(name: String, database: String) {
        var session = self.begin(["user": "app", "database": name])
        session.received(PostgresMessage.fatal("3D000", "", hint: "").bytes[...], now: at(0))
        #expect(session.database == database)
        #expect(session.takeFarewell() == (name == database ? "3D000" : nil))
    }

    @Test func aNodeThatDoesNotKnowProxiesIsRefused() {
        var session = self.begin()
        session.received(ready("I")[...], now: at(0))
        #expect(session.takeFarewell() == "0A000")
    }

    @Test func aRequestIsHeldForThirtySeconds() {
        var session = self.withCheckpoint()
        session.linkEnded(now: at(200))
        session.tick(NodeOutlook(), now: at(100_000))
        session.clientSent(query, now: at(100_000))
        session.tick(NodeOutlook(), now: at(129_999))
        #expect(session.takeFarewell() == nil)
        session.tick(NodeOutlook(), now: at(130_000))
        #expect(session.takeFarewell() == "57P01")
    }

    @Test func aRequestUnderWayHasAnUnknownOutcome() {
        var session = self.attached()
        session.clientSent(query, now: at(0))
        session.linkEnded(now: at(1))
        #expect(session.takeFarewell() == "08007")
    }

    @Test func aHeldRequestThatIsCancelledNeverRuns() {
        var session = self.withCheckpoint()
        session.linkEnded(now: at(200))
        session.clientSent(query, now: at(200))
        #expect(session.cancel() == .done)
        #expect(session.takeFarewell() == "57P01")
    }

    @Test func aCancelWaitsForARequestThatWaitsForAPing() {
        var session = self.withCheckpoint()
        session.clientSent(query, now: at(200))
        #expect(session.cancel() == .askAgain)
        session.received(ProxyMessage.pong.bytes[...], now: at(200))
        #expect(session.cancel() == .forward(key: []))
    }

    @Test func theIdleTimeoutGoesOnWithoutAServer() {
        var session = self.withCheckpoint(idleLimit: 500)
        session.linkEnded(now: at(200))
        session.tick(NodeOutlook(), now: at(500))
        #expect(session.takeFarewell() == "57P05")
    }

    @Test(arguments: [
        (ProxyMessage.Server.primary, false, false), (.primary, true, true), (.other, true, false),
        (.embedded, false, false), (.embedded, true, true),
    ])
    func aBusySessionStaysWhileItsServerMayLive(server: ProxyMessage.Server, hasOtherLeader: Bool, isClosed: Bool) {
        var session = self.attached(to: server)
        session.clientSent(query, now: at(0))
        session.tick(NodeOutlook(silence: .seconds(5), hasOtherLeader: hasOtherLeader), now: at(5000))
        #expect((session.takeFarewell() != nil) == isClosed)
    }

    @Test func aDrainLetsATransactionEnd() {
        var session = self.attached()
        session.clientSent(query, now: at(0))
        session.drain(now: at(0))
        session.received((completion + ready("T"))[...], now: at(0))
        session.clientSent(query, now: at(0))
        #expect(session.takeFarewell() == nil)
        session.received((completion + ready("I"))[...], now: at(0))
        #expect(session.takeFarewell() == "57P01")
    }

    @Test func aClientCannotSpeakAsTheProxy() {
        var session = self.attached()
        session.clientSent(ProxyMessage.question(isParting: true).bytes, now: at(0))
        #expect(session.takeFarewell() == "08P01")
    }

    @Test func aClientIsNotReadWhileMuchIsHeld() {
        var session = self.begin()
        session.clientSent([UInt8](repeating: UInt8(ascii: "d"), count: 256 << 10), now: at(0))
        #expect(!session.wantsRequests)
    }

    @Test(arguments: [(100, 100), (150_000, 10)])
    func questionsAreLimitedByTheirNumberAndSize(answerBytes: Int, perSecond: Int) {
        var budget = QuestionBudget()
        var count = 0
        for tick in 0..<5000 as Range<UInt64> {
            while budget.takeQuestion(now: at(20 * tick)) {
                budget.settle(answerBytes: answerBytes)
                count += 1
            }
        }
        #expect(count / 100 == perSecond)
    }

    @Test func anyBytesEndALoginWithoutATrap() {
        let valid = PostgresMessage.startup(["user": "app"]) + PostgresMessage(kind: "p", body: [1, 0]).bytes
        for seed in 0..<500 as Range<UInt64> {
            var random = Random(seed: seed)
            var login = ClientLogin(passwords: ["secret"])
            login.append(valid.map { random.chance(1, in: 8) ? UInt8(random.below(256)) : $0 })
            var step = login.nextStep()
            while case .reply = step { step = login.nextStep() }
            if case .begin = step { Issue.record("seed \(seed) has logged in") }
        }
    }
}
