import Accounts
import Testing

final class LoginThrottleTests {
    private var throttle = LoginThrottle()

    @discardableResult
    private func fail(_ user: String, from address: String = "a", times: Int = 1, at now: UInt64 = 1) -> UInt64? {
        (0..<times).map { _ in self.throttle.delay(for: user, from: address, hasFailed: true, now: now) }.last
    }

    private func logIn(_ user: String, from address: String = "a", at now: UInt64 = 2) -> UInt64 {
        self.throttle.delay(for: user, from: address, hasFailed: false, now: now)
    }

    @Test func aGuesserWaitsAlsoForTheRightPassword() {
        #expect(self.logIn("blog") == 0)
        #expect(self.fail("blog") == LoginThrottle.wrongDelay)
        #expect(self.logIn("blog") == 0)
        self.fail("blog", times: LoginThrottle.maxFailuresOfUser)
        #expect(self.logIn("blog", from: "b") == 0)
        let later = [2, LoginThrottle.window, 2 * LoginThrottle.window].map { self.logIn("blog", at: $0) }
        #expect(later == [LoginThrottle.suspectDelay, LoginThrottle.suspectDelay, 0])
    }

    @Test func oneUsersFailuresNeverSlowDownAnother() {
        for now in [1, LoginThrottle.window] {
            self.fail("blog", times: 10 * LoginThrottle.maxFailuresOfAddress, at: now)
            #expect(self.logIn("shop", at: now) == 0)
        }
    }

    @Test func aGuesserWhoChangesTheNameMeetsTheLimitOfTheAddress() {
        for number in 1..<LoginThrottle.maxFailuresOfAddress { self.fail("name-\(number)") }
        #expect(self.logIn("shop") == 0)
        self.fail("one-more")
        #expect(self.logIn("shop") == LoginThrottle.suspectDelay)
        #expect(self.logIn("shop", from: "b") == 0)
    }

    @Test func aFullTableStillSlowsDownAGuesser() {
        for number in 0..<LoginThrottle.maxClients { self.fail("name-\(number)", from: "host-\(number % 100)") }
        #expect(self.fail("blog", times: LoginThrottle.maxFailuresOfAddress) == LoginThrottle.suspectDelay)
        #expect(self.logIn("blog") == LoginThrottle.suspectDelay)
    }
}
