import Catalog
import Formats
import NodeCore
import Replication
import Testing

/// When a node sends its clients elsewhere. The test takes the part of the shells.
@Suite final class ClientJudgeTests {
    private let cluster = CoreCluster(3)
    private var offers = [ServiceOffer](repeating: ServiceOffer(), count: 3)

    init() {
        self.cluster.start(1, 2, 3)
        self.cluster.run(.seconds(5))
    }

    private var hardships: [Hardship] { self.cluster.cores[1]!.health.clients.hardships }

    /// Returns the nodes that yield afterwards.
    private func run(seconds: Int, refusingAt nodes: UInt32...) -> [UInt32] {
        for _ in 0..<5 * seconds {
            for node in nodes { self.cluster.cores[node]!.desk.service.refused(in: .default) }
            for (node, core) in self.cluster.cores { core.health.clients.review(self.offers[Int(node) - 1]) }
            self.cluster.run(.milliseconds(200))
        }
        return self.cluster.cores.filter(\.value.health.clients.yields).keys.sorted()
    }

    @Test func aBadDiskMattersOnceClientsAreRefusedAndUntilItIsWell() {
        self.offers[0].hasBadDisk = true
        #expect(self.run(seconds: 8) == [])
        #expect(self.run(seconds: 6, refusingAt: 1) == [1])
        #expect(self.run(seconds: 10) == [1])
        self.offers[0].hasBadDisk = false
        #expect(self.run(seconds: 1) == [])
        #expect(self.hardships == [])
    }

    @Test func refusalsOfASoundNodeAreFoundAndMoveNothing() {
        #expect(self.run(seconds: 2, refusingAt: 1) == [])
        #expect(self.hardships == [])
        #expect(self.run(seconds: 8, refusingAt: 1) == [])
        #expect(self.hardships == [.noService(.default)])
        _ = self.run(seconds: 3)
        #expect(self.hardships == [])
    }

    @Test func aNodeYieldsOnlyToOneThatServesTheSpace() {
        for at in 0..<3 { self.offers[at].unserved = [.default] }
        #expect(self.run(seconds: 8, refusingAt: 1, 2, 3) == [])
        self.offers[2].unserved = []
        #expect(self.run(seconds: 3, refusingAt: 1, 2) == [1, 2])
        self.cluster.stop(3)
        #expect(self.run(seconds: 1, refusingAt: 1, 2) == [])
    }

    @Test func aNodeThatLacksOneSpaceKeepsTheAddressIfNoOtherCanTakeIt() {
        (self.offers[0].unserved, self.offers[0].mayHoldAddress) = ([.default], true)
        (self.offers[1].takesClients, self.offers[1].mayHoldAddress) = (false, true)
        #expect(self.run(seconds: 8, refusingAt: 1) == [])
        self.offers[2].mayHoldAddress = true
        #expect(self.run(seconds: 3, refusingAt: 1) == [1])
    }

    @Test func aClientThatBacksOffIsStillSeenToBeRefused() {
        for _ in 0..<2 {
            self.cluster.cores[1]!.desk.service.refusedConnection(over: "Redis")
            self.cluster.run(.seconds(5))
        }
        #expect(self.hardships == [.connections("Redis")])
        self.cluster.run(.seconds(6))
        #expect(self.hardships == [])
    }

    @Test func offersAndSightingsSurviveTheWire() throws {
        var offer = ServiceOffer()
        (offer.hasBadDisk, offer.unserved) = (true, [.default, GroupID(rawValue: 77)])
        for body in [GuestMessage.Body.offer(offer), .sighting(AddressSighting(holds: false, hearsHolder: true))] {
            let message = PeerMessage.guest(GuestMessage(.system, body))
            var frame: [UInt8] = []
            WireCodec.encode(message, into: &frame)
            let key = HashKey(ClusterID(high: 1, low: 2))
            let afterLength = Array(frame.dropFirst(4))
            #expect(try afterLength.withUnsafeBytes { try WireCodec.decode($0, key: key) } == message)
        }
    }
}

/// Node 1 holds the floating address at first.
@Suite struct AddressLedgerTests {
    private let cluster = CoreCluster(3)

    init() {
        self.cluster.start(1, 2, 3)
        self.hand(to: 1)
        self.cluster.run(.seconds(8))
    }

    private func hand(to holder: UInt32?) {
        for (node, core) in self.cluster.cores { core.health.address.isHeld = node == holder }
    }

    private func incidents(after seconds: UInt64) -> [Incident] {
        self.cluster.run(.seconds(seconds))
        return self.cluster.cores[2]!.incidents()
    }

    @Test func theHoldersIncidentLastsUntilAnotherHostHasTheAddress() throws {
        self.cluster.stop(1)
        self.cluster.run(.milliseconds(1400))
        self.cluster.start(1)
        self.hand(to: 3)
        let incidents = self.incidents(after: 6)
        try #require(incidents.map(\.cause) == [.killed])
        #expect(incidents[0].state == .closed)
        #expect((.milliseconds(1350) ... .milliseconds(1600)).contains(incidents[0].recovery ?? 0))
    }

    @Test func anAddressThatNoHostTakesIsAnIncident() throws {
        self.hand(to: nil)
        #expect(self.incidents(after: 20).map { [$0.cause.text, "\($0.state)"] } == [["no address holder", "open"]])
        self.hand(to: 2)
        let incidents = self.incidents(after: 4)
        try #require(incidents.map(\.state) == [.closed])
        #expect((.milliseconds(19_900) ... .milliseconds(20_200)).contains(incidents[0].recovery ?? 0))
    }

    @Test func aNodeThatCannotHearTheHolderReportsNoVacancy() {
        for reach: [Set<UInt32>] in [[[1, 2], [2, 3]], [[1, 2]]] {
            self.cluster.reach = reach
            self.cluster.run(.seconds(10))
            self.cluster.reach = [[1, 2, 3]]
            self.cluster.run(.seconds(8))
        }
        #expect(!self.cluster.cores[2]!.ledger.facts.conditions.all.contains { $0.cause == .noHolder })
    }
}
