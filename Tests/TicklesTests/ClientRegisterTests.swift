import Formats
import NodeCore
import Replication
import Testing

/// Three registers, and a network and a clock that the test controls. A connection is known by its client's port.
@Suite struct ClientRegisterTests {
    private static let address: [UInt8] = [10, 0, 0, 100]

    private var registers: [UInt32: ClientRegister] = [:]
    private var now = Instant(nanoseconds: .seconds(100))

    init() { for node: UInt32 in 1...3 { self.start(node) } }

    private static func list(_ ports: [UInt16], at address: [UInt8] = Self.address) -> ClientList {
        let connections = ports.map { ClientConnection(host: [10, 0, 0, 9], port: $0, serverPort: 7001) }
        return ClientList(address: address, connections: connections)
    }

    private mutating func start(_ node: UInt32) {
        self.registers[node] = ClientRegister(node: NodeID(node), address: Self.address)
        for peer in self.registers.keys where peer != node {
            self.registers[node]?.connect(NodeID(peer))
            self.registers[peer]?.connect(NodeID(node))
        }
        self.exchange()
    }

    /// - Returns: the number of reports that were sent.
    @discardableResult
    private mutating func exchange() -> Int {
        var sent: [(report: ClientReport, from: UInt32, to: UInt32)] = []
        for node in self.registers.keys.sorted() {
            self.registers[node]?.sendOwedReports { report, peer in
                sent.append((report, node, peer.rawValue))
                return true
            }
        }
        for (report, from, to) in sent { self.registers[to]?.receive(report, from: NodeID(from)) }
        return sent.count
    }

    private mutating func hold(_ node: UInt32, with ports: [UInt16] = []) {
        self.registers[node]?.hold(with: Self.list(ports))
        self.exchange()
    }

    /// The connections of the round that is due after so many seconds, if there is one.
    private mutating func round(of node: UInt32, after seconds: UInt64 = 0) -> [UInt16]? {
        self.now = self.now + .seconds(seconds)
        guard let lists = self.registers[node]?.dueRound(at: self.now) else { return nil }
        self.registers[node]?.finishRound(at: self.now)
        return lists.flatMap(\.connections).map(\.port)
    }

    @Test mutating func onlyTheNewHolderTicklesAndOnlyTheLastClients() {
        self.hold(1, with: [1, 2])
        self.hold(1, with: [2, 3])
        self.registers[1] = nil
        #expect(self.round(of: 2) == nil)
        self.hold(2, with: [4])
        #expect(self.round(of: 2) == [2, 3])
        #expect(self.round(of: 3) == nil)
    }

    @Test mutating func theRoundsKeepTheirDistanceAndEnd() {
        self.hold(1, with: [1])
        self.hold(2)
        #expect(self.round(of: 2) == [1])
        #expect(self.round(of: 2) == nil)
        for _ in ClientRegister.pauses.dropFirst() { #expect(self.round(of: 2, after: 60) == [1]) }
        #expect(self.round(of: 2, after: 60) == nil)

        // No later holder tickles those clients again.
        self.hold(2, with: [2])
        self.hold(3)
        #expect(self.round(of: 3) == [2])
    }

    @Test mutating func aHolderThatDiesAtOnceLeavesItsWorkToTheNext() {
        self.hold(1, with: [1])
        self.hold(2, with: [2])
        self.hold(3)
        #expect(self.round(of: 3) == [2, 1])
    }

    @Test mutating func aHostThatGetsTheAddressBackTicklesItsOwnClients() {
        self.hold(1, with: [1])
        self.registers[1]?.release()
        self.hold(1, with: [2])
        #expect(self.round(of: 1) == [1])
        self.registers[1]?.release()
        self.hold(1)
        #expect(self.round(of: 1) == [2, 1])
    }

    @Test(arguments: [1, 2] as [UInt32])
    mutating func aRestartedNodeHearsOfTheDeadHoldersClients(node: UInt32) {
        self.hold(1, with: [1])
        (self.registers[1], self.registers[2]) = (nil, nil)
        self.start(node)
        self.hold(node)
        #expect(self.round(of: node) == [1])
    }

    @Test mutating func ofTwoHoldersTheOneThatStaysTicklesTheOthersClients() {
        self.hold(1, with: [1])
        self.hold(2, with: [2])
        while self.round(of: 1, after: 60) != nil {}
        self.registers[2]?.release()
        self.exchange()
        #expect(self.round(of: 1, after: 1) == [2])
    }

    @Test func aHostThatBootsLateStillTellsTheHolderOfItsFormerClients() {
        var register = ClientRegister(node: NodeID(1), address: Self.address)
        register.remember(Self.list([7]))
        register.connect(NodeID(2))
        let settled = ClientReport(holder: NodeID(2), replacesOthers: true, clients: Self.list([]))
        register.receive(settled, from: NodeID(2))
        var sent: [ClientList] = []
        register.sendOwedReports { report, _ in
            sent.append(report.clients)
            return true
        }
        #expect(sent == [Self.list([7])])
    }

    @Test mutating func aReportThatWasHandedOnReplacesNoNewerOne() {
        self.hold(1, with: [2])
        let old = ClientReport(holder: NodeID(1), replacesOthers: true, clients: Self.list([1]))
        self.registers[2]?.receive(old, from: NodeID(3))
        self.hold(2)
        #expect(self.round(of: 2) == [2])
    }

    @Test mutating func clientsOfAnotherAddressAreIgnored() {
        let report = ClientReport(holder: NodeID(1), replacesOthers: false, clients: Self.list([1], at: [10, 0, 0, 7]))
        self.registers[2]?.receive(report, from: NodeID(1))
        self.hold(2)
        #expect(self.round(of: 2) == [])
    }

    @Test mutating func aReportIsSentWhenItChangesAndUntilThatSucceeds() {
        self.registers[1]?.hold(with: Self.list([1]))
        self.registers[1]?.sendOwedReports { _, peer in peer == NodeID(2) }
        #expect(self.exchange() == 1)
        self.registers[1]?.hold(with: Self.list([1]))
        #expect(self.exchange() == 0)
    }

    @Test mutating func theOldestReportGivesWay() {
        for node: UInt16 in 10..<50 {
            let report = ClientReport(holder: NodeID(UInt32(node)), replacesOthers: false, clients: Self.list([node]))
            self.registers[2]?.receive(report, from: report.holder)
        }
        self.hold(2)
        #expect(self.round(of: 2) == Array((10..<50).reversed().prefix(ClientRegister.maxHolders - 1)))
    }
}
