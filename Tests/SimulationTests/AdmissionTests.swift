import NodeCore
import Replication
import Testing

/// One node whose log is full, because its disk takes no snapshots.
@Suite struct AdmissionTests {
    private let cluster = CoreCluster(1)
    private let refusal = "\(Reply.Outcome.refused(.logFull))"

    init() throws {
        self.cluster.maxLogBytes = 256 << 10
        self.cluster.maxQueuedBytes = 8 << 10
        self.cluster.checkpointInterval = .seconds(1)
        self.cluster.failsSnapshots = [1]
        self.cluster.start(1)
        self.cluster.run(.seconds(20)) { self.cluster.isReady(1) }
        for _ in 0..<70 {
            self.cluster.submit(1, set: "filler", String(repeating: "x", count: 4096), client: 99)
            self.cluster.run(.milliseconds(20))
        }
        try #require(self.cluster.replies[99]?.last == "refused: logFull")
        self.cluster.mayWait = true
    }

    @Test func aWriteWaitsForTheTimeoutWhileReadsAreServed() {
        self.cluster.submit(1, set: "key", "1", client: 1)
        self.cluster.submit(1, get: "filler", client: 2)
        self.cluster.run(.milliseconds(4990))
        #expect(self.cluster.replies[1] == nil)
        #expect(self.cluster.replies[2]?.first?.hasPrefix("$4096") == true)
        self.cluster.run(.milliseconds(10))
        #expect(self.cluster.replies[1] == [self.refusal])
    }

    @Test func writesAreAdmittedInOrderUnlessTheirClientsHaveLeft() {
        for client: ClientID in [3, 1, 2, 4, 5] { self.cluster.submit(1, set: "key", "\(client)", client: client) }
        #expect(self.cluster.cores[1]!.withdraw(4))
        self.cluster.cores[1]!.desk.closed(5)
        self.cluster.failsSnapshots = []
        self.cluster.run(.seconds(6))
        for client: ClientID in 1...5 {
            #expect(self.cluster.replies[client] == (client <= 3 ? ["admitted", "+OK\r\n"] : nil))
        }
        #expect(self.cluster.value(1, "key") == "$1\r\n2\r\n")
    }

    @Test func aClientCannotOvertakeItsQueuedRequest() {
        self.cluster.submit(1, set: "key", "1", client: 1)
        self.cluster.submit(1, get: "key", client: 1)
        #expect(self.cluster.replies[1] == ["refused: busy"])
    }

    @Test func theQueueIsBounded() {
        let value = String(repeating: "x", count: 5000)
        for client: ClientID in 1...2 { self.cluster.submit(1, set: "key", value, client: client) }
        #expect(self.cluster.replies[1] == nil && self.cluster.replies[2] == ["refused: logFull"])
        self.cluster.cores[1]!.desk.closed(1)
        self.cluster.submit(1, set: "key", value, client: 3)
        #expect(self.cluster.replies[3] == nil)
    }

    @Test func aStoppingNodeRefusesAtOnce() {
        self.cluster.submit(1, set: "key", "1", client: 1)
        self.cluster.cores[1]!.stop()
        self.cluster.run(.milliseconds(10))
        #expect(self.cluster.replies[1] == [self.refusal])
    }
}
