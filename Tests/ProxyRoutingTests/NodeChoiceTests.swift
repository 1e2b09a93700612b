import ProxyRouting
import Replication
import Testing

@Suite struct NodeChoiceTests {
    private struct Watcher {
        var choice = NodeChoice([1, 2, 3])
        var now = Instant(nanoseconds: 0)

        /// The given nodes answer at every tick.
        mutating func run(milliseconds: UInt64, answering nodes: [Int]) {
            for _ in 0..<milliseconds / 20 {
                self.now = self.now + .milliseconds(20)
                self.choice.tick(now: self.now)
                for node in nodes { self.choice.noteServing(node) }
            }
        }
    }

    @Test func aSilentNodeIsLeftAndNotReturnedTo() {
        var watcher = Watcher()
        watcher.run(milliseconds: 1000, answering: [1, 2, 3])
        watcher.run(milliseconds: 380, answering: [2, 3])
        #expect(!watcher.choice.shouldLeave(1))
        watcher.run(milliseconds: 60, answering: [2, 3])
        #expect(watcher.choice.shouldLeave(1))
        watcher.run(milliseconds: 1000, answering: [1, 2, 3])
        #expect(watcher.choice.current == 2)
    }

    @Test func aNodeThatClosesIsLeftAtOnce() {
        var watcher = Watcher()
        watcher.run(milliseconds: 100, answering: [1, 3])
        watcher.choice.noteFailure(of: 1, isAlive: true)
        #expect(watcher.choice.shouldLeave(1))
        #expect(watcher.choice.current == 3)
    }

    @Test func aNodeThatWasSlowGetsMoreTime() {
        var watcher = Watcher()
        watcher.run(milliseconds: 380, answering: [2])
        watcher.run(milliseconds: 20, answering: [1, 2])
        watcher.run(milliseconds: 600, answering: [2])
        #expect(!watcher.choice.shouldLeave(1))
    }

    @Test func nobodyIsLeftSoonIfAllAreSilent() {
        var watcher = Watcher()
        watcher.run(milliseconds: 100, answering: [1, 2, 3])
        watcher.run(milliseconds: 9000, answering: [])
        #expect(!watcher.choice.shouldLeave(1))
        watcher.run(milliseconds: 2000, answering: [])
        #expect(watcher.choice.shouldLeave(1))
    }

    @Test func theProxysOwnSleepCountsAgainstNoNode() {
        var watcher = Watcher()
        watcher.run(milliseconds: 100, answering: [1, 2, 3])
        watcher.now = watcher.now + .seconds(3600)
        watcher.run(milliseconds: 20, answering: [2])
        #expect(!watcher.choice.shouldLeave(1))
    }

    @Test func aClientTriesEveryNodeInTurn() {
        var watcher = Watcher()
        #expect([nil, 1, 2, 3].map { watcher.choice.node(after: $0) } == [1, 2, 3, 1])
        watcher.run(milliseconds: 1000, answering: [1, 3])
        #expect([1, 3].map { watcher.choice.node(after: $0) } == [3, 1])
    }

    @Test func aClientGoesToItsLeaderUnlessThatIsUnwellOrHasJustFailedIt() {
        var watcher = Watcher()
        watcher.run(milliseconds: 1000, answering: [1, 3])
        #expect(watcher.choice.node(after: nil, preferring: 3) { _ in true } == 3)
        #expect(watcher.choice.node(after: nil, preferring: 2) { _ in true } == 1)
        #expect(watcher.choice.node(after: 3, preferring: 3) { _ in true } == 1)
    }

    @Test func aNodeWithoutTheListenerIsNeverChosen() {
        var watcher = Watcher()
        watcher.run(milliseconds: 1000, answering: [1, 3])
        #expect(watcher.choice.node(after: nil, preferring: 1) { $0 == 2 } == 2)
        #expect(watcher.choice.node(after: nil) { _ in false } == nil)
    }

    @Test func aStoppingNodeGetsNoNewLinksAndKeepsItsOwnForAWhile() {
        var watcher = Watcher()
        watcher.run(milliseconds: 100, answering: [1, 2, 3])
        watcher.choice.noteStopping(1)
        watcher.choice.noteFailure(of: 1, isAlive: false)
        watcher.run(milliseconds: 2000, answering: [2, 3])
        #expect(watcher.choice.node(after: nil) == 2)
        #expect(!watcher.choice.shouldLeave(1))
        watcher.run(milliseconds: 2000, answering: [2, 3])
        #expect(watcher.choice.shouldLeave(1))
    }

    @Test func theCurrentNodeIsAlwaysAKnownOne() {
        var watcher = Watcher()
        watcher.choice.replaceNodes(by: [4, 2])
        #expect(watcher.choice.current == 4)
        #expect(watcher.choice.node(after: 1) == 4)
    }
}
