import RedisProxy
import Testing

@Suite struct SessionTests {
    private let script = ScriptedSession.connected()

    // MARK: Resending

    @Test func unansweredWritesAreSentAgainWithTheirNumbers() {
        self.script.ask("INCR a", "INCR b", "GET b")
        #expect(self.script.sent() == ["attach 7 1 0"], "no ticket is sent before its attachment is granted")
        self.script.answer(":0")
        #expect(self.script.sent() == ["announce 2 2 0", "INCR a", "announce 3 2 0", "INCR b", "GET b"])
        self.script.answer(":1")

        self.script.move()
        #expect(self.script.sent() == ["attach 7 2 1"])
        self.script.answer(":3")
        #expect(self.script.sent() == ["announce 3 3 1000", "INCR b", "GET b"])
        self.script.answer(":5", "+5")
        #expect(self.script.got() == [":1", ":5", "+5"])
    }

    @Test(arguments: ["GET a", "SORT a"]) func aWriteWaitsForWhatMayBeARead(request: String) {
        self.script.ask("SET a 1")
        self.script.answer(":0", "+OK")
        self.script.ask(request, "SET a 2")
        #expect(self.script.sent().last == request)
        self.script.answer("+1")
        #expect(self.script.sent().last == "SET a 2")
    }

    @Test func aBlockingPopGoesOnWithItsTimeAndOutlastsThePatience() {
        self.script.ask("BRPOP q 100")
        self.script.answer(":0")
        self.script.wait(seconds: 40)
        self.script.move()
        self.script.answer(":0")
        #expect(self.script.sent() == ["attach 7 2 1", "announce 2 2 41000", "BRPOP q 100"])
        self.script.wait(seconds: 40)
        #expect(!self.script.isClosed)
    }

    @Test func aTransactionHasATicketBeforeItsCommandsAreConfirmed() {
        self.script.ask("INCR a", "MULTI", "INCR a", "EXEC")
        self.script.answer(":0", ":1", "+OK")
        #expect(self.script.sent().suffix(3) == ["INCR a", "announce 5 4 0", "EXEC"])
    }

    @Test func anAttachmentIsRenewed() {
        self.script.ask("INCR a")
        self.script.answer(":0", ":1")
        self.script.wait(seconds: 60)
        self.script.ask("INCR a")
        #expect(self.script.sent().last == "attach 7 2 0")
    }

    // MARK: The connection's state

    @Test func theNextNodeGetsSettingsWatchesAndTheOpenTransaction() {
        self.script.ask("HELLO 3", "CLIENT SETNAME a", "SELECT 16", "SELECT 99", "CLIENT SETNAME b", "WATCH k")
        self.script.answer("%0", "+OK", "+OK", "+other shop", "-ERR out of range", "+OK", "+OK")
        self.script.ask("MULTI", "INCR k", "GET k")
        self.script.answer("+OK", "+QUEUED")
        _ = self.script.got()

        self.script.loseLink()
        let settings = ["greeting", "HELLO 3", "SELECT 16", "CLIENT SETNAME b", "space"]
        #expect(self.script.sent() == settings + ["rewatch k", "MULTI", "INCR k"])
        self.script.answer("+OK", "%0", "+OK", "+OK", "+other shop", "+OK", "+OK", "+QUEUED")
        self.script.ask("EXEC")
        self.script.answer("+QUEUED", ":0", "*-1")
        #expect(self.script.sent() == ["GET k", "attach 7 1 0", "announce 11 11 0", "EXEC"])
        #expect(self.script.got() == ["+QUEUED", "*-1"])

        self.script.loseLink()
        #expect(self.script.sent() == settings)
    }

    @Test func resetForgetsTheState() {
        self.script.ask("HELLO 3", "RESET", "PING")
        _ = self.script.sent()
        self.script.answer("%0")
        #expect(self.script.got() == ["%0", "+RESET"])
        #expect(self.script.sent() == ["greeting", "space"])
    }

    // MARK: Closed rather than wrong

    @Test(arguments: ["SUBSCRIBE __redis__:invalidate", "MONITOR", "CLIENT TRACKING ON REDIRECT 5", "CLIENT REPLY OFF"])
    func aStateThatCannotMoveEndsWithItsNode(request: String) {
        self.script.ask("PING", request, "PING")
        self.script.answer("+PONG")
        self.script.push(.push(Array(">1\r\n+anything\r\n".utf8)))
        #expect(self.script.sent() == ["PING", request, "PING"])
        #expect(self.script.got() == ["+PONG", ">1\r\n+anything"])
        self.script.loseLink()
        #expect(self.script.isClosed)
    }

    @Test func aBrokenTransactionEndsWithItsNode() {
        self.script.ask("MULTI", "INCR", "INCR a")
        self.script.answer("+OK", "-ERR wrong number", "+QUEUED")
        #expect(self.script.got() == ["+OK", "-ERR", "+QUEUED"])
        self.script.loseLink()
        #expect(self.script.isClosed)
    }

    @Test(arguments: ["CONFIG SET a b", "XREAD BLOCK 0 STREAMS s $", "KINTSUGI SPACE CREATE a", "POST / HTTP/1.1"])
    func someRequestsAreNeverSentAgain(request: String) {
        self.script.ask(request, "INCR a")
        self.script.loseLink()
        #expect(self.script.got() == ["-UNKNOWN", "-NOQUORUM"])
        #expect(self.script.isClosed)
    }

    @Test func aWriteWithoutAnAttachmentIsSentOnce() {
        self.script.ask("INCR a")
        self.script.answer("-MISCONF the disks are full")
        #expect(self.script.sent() == ["attach 7 1 0", "INCR a"])
        self.script.loseLink()
        #expect(self.script.got() == ["-UNKNOWN"])
    }

    @Test func aLaneThatIsLostResendsNothing() {
        self.script.ask("INCR a")
        self.script.answer(":0")
        self.script.move()
        self.script.answer("-UNKNOWN the lane is gone")
        #expect(self.script.sent() == ["attach 7 2 1"])
        #expect(self.script.got() == ["-UNKNOWN"])
        #expect(self.script.isClosed)
    }

    @Test func anotherHistoryClosesEvenAnIdleClient() {
        self.script.move(to: "+restored default")
        #expect(self.script.isClosed)
    }

    @Test func selectingTheSameDatabaseAgainDoesNotHideAnotherHistory() {
        self.script.ask("SELECT 0")
        self.script.answer("+OK")
        self.script.loseLink()
        self.script.answer("+OK", "+OK", "+restored default")
        #expect(self.script.isClosed)
    }

    @Test func withoutANodeTheConnectionEndsAfterThirtySeconds() {
        self.script.ask("INCR a", "GET a", "INCR b")
        self.script.answer(":0")
        for _ in 0..<30 { self.script.loseLink() }
        #expect(!self.script.isClosed)
        self.script.wait(seconds: 1)
        #expect(self.script.got() == [])
        #expect(self.script.isClosed)
    }

    @Test func withoutANodeALoneRequestThatHasNotRunMayBeRepeated() {
        self.script.ask("GET a")
        for _ in 0..<30 { self.script.loseLink() }
        self.script.wait(seconds: 1)
        #expect(self.script.got() == ["-LOADING"])
        #expect(self.script.isClosed)
    }

    @Test func aWaitingWorkerLosesItsConnectionWithoutAnError() {
        self.script.ask("BRPOP q 0")
        self.script.answer(":0")
        self.script.move(to: "+restored default")
        #expect(self.script.got() == [])
        #expect(self.script.isClosed)
    }

    @Test func aClientThatHasGoneGetsItsRepliesButWaitsForNoJob() {
        self.script.ask("GET a", "BRPOP q 0")
        self.script.endInput()
        #expect(!self.script.isClosed)
        self.script.answer("+1", ":0")
        #expect(self.script.got() == ["+1"])
        #expect(self.script.isClosed)
    }

    @Test func aStoppingProxyHandsOverTheJobThatAPopHasTaken() {
        self.script.ask("BRPOP q 0")
        self.script.answer(":0")
        self.script.wait(seconds: 1)
        self.script.drain()
        self.script.answer("+OK", ScriptedSession.space, ":2")
        #expect(self.script.sent().suffix(3) == ["attach 7 2 1", "announce 2 2 \(UInt64.max)", "BRPOP q 0"])
        #expect(!self.script.isClosed)
        self.script.answer("+job")
        #expect(self.script.got() == ["+job"])
        #expect(self.script.isClosed)
    }

    @Test func aFullQueueTakesNoMore() {
        for _ in 0..<1024 { self.script.ask("GET a") }
        #expect(!self.script.session.wantsRequests)
        self.script.answer("+1")
        #expect(self.script.session.wantsRequests)
    }

    // MARK: Logins

    @Test func nothingReachesANodeWithoutThePassword() {
        let script = ScriptedSession(login: ProxyLogin(user: "shop", password: "secret"))
        script.ask("GET a", "HELLO 3", "AUTH wrong", "AUTH other secret", "HELLO 3 AUTH shop wrong", "GET a")
        #expect(script.got() == ["-NOAUTH", "-NOAUTH", "-WRONGPASS", "-WRONGPASS", "-WRONGPASS", "-NOAUTH"])
        #expect(script.linkCount == 0)

        script.ask("AUTH secret", "AUTH default secret", "KINTSUGI.PROXY attach 1 1 0", "RESET", "GET a")
        #expect(script.got() == ["+OK", "+OK", "-ERR", "+RESET", "-NOAUTH"])
        script.ask("HELLO 3 SETNAME auth AUTH shop secret")
        script.answer("+OK", "+OK", ScriptedSession.space)
        #expect(script.sent() == ["greeting", "AUTH shop secret", "space", "HELLO 3 SETNAME auth"])
    }
}
