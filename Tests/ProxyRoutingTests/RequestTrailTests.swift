import ProxyRouting
import Testing

@Suite struct RequestTrailTests {
    private final class Client {
        var choice = NodeChoice([1, 2, 3])
        private var trail = RequestTrail<Int>()

        init() { for node in 1...3 { self.choice.noteServing(node) } }

        /// Its link to the node ends with request 5 under way.
        func lose(_ node: Int) {
            self.trail.noteLink(to: node, by: self.choice)
            self.trail.noteEnd(carrying: 5, by: self.choice)
        }

        func verdict(awaiting first: UInt64 = 5) -> ResendVerdict {
            self.trail.verdict(firstAwaited: first, by: self.choice)
        }
    }

    private let client = Client()

    init() {
        self.client.lose(1)
        self.client.choice.noteEnd(of: 1)
    }

    @Test func aSecondDeathEndsTheResending() {
        #expect(self.client.verdict() == .allowed)
        self.client.lose(2)
        self.client.choice.noteServing(2)
        #expect(self.client.verdict() == .undecided, "that answer may have left before the crash")
        self.client.choice.noteEnd(of: 2)
        self.client.choice.noteServing(1)
        #expect(self.client.verdict() == .forbidden)
    }

    @Test func aNodeThatLivesOnDoesNotCount() {
        self.client.lose(2)
        for _ in 0..<2 { self.client.choice.noteServing(2) }
        #expect(self.client.verdict() == .allowed)
    }

    @Test func aPlannedStopDoesNotCount() {
        self.client.lose(2)
        self.client.choice.noteStopping(2)
        #expect(self.client.verdict() == .allowed)
    }

    @Test func aRequestThatWasAnsweredLeavesNoTrail() {
        #expect(self.client.verdict(awaiting: 6) == .allowed)
        self.client.lose(2)
        self.client.choice.noteEnd(of: 2)
        #expect(self.client.verdict() == .allowed)
    }
}
