import Catalog
import Formats
import NodeCore
import Replication
import Simulation
import Testing

/// The figures of an incident. Node 1 leads both groups at first.
@Suite struct LedgerTests {
    private let cluster = CoreCluster(3)

    init() throws {
        self.cluster.start(1, 2, 3)
        self.cluster.run(.seconds(5))
        for group in [GroupID.system, .default] { _ = self.cluster.cores[1]!.table.transfer(group, to: NodeID(1)) }
        self.cluster.run(.seconds(2))
        try #require(self.cluster.leaders() == [1] && self.cluster.leaders(.system) == [1])
    }

    private func faults(_ count: Int = 1) throws -> [Incident] {
        self.cluster.run(.seconds(6))
        let faults = self.cluster.cores[2]!.incidents()
        try #require(faults.count == count, "\(faults.map(\.cause))")
        return faults
    }

    private func seconds(_ time: Nanoseconds?) -> UInt64? { time.map { ($0 + .milliseconds(200)) / .seconds(1) } }

    @Test func idleTimeIsNoDelay() throws {
        self.cluster.stop(1)
        self.cluster.run(.seconds(3))
        self.cluster.submit(2, set: "key", "1", client: 1)
        let fault = try self.faults()[0]
        #expect(fault.delays.isEmpty && self.seconds(fault.outage) == 0)
    }

    @Test func theDelayIsWhatARequestWaited() throws {
        self.cluster.reach = [[2, 3]]
        self.cluster.submit(2, get: "key", client: 1)
        let sent = self.cluster.now
        self.cluster.run(.seconds(5)) { self.cluster.replies[1] != nil }
        let waited = self.cluster.now - sent
        #expect(try self.faults()[0].delays == [NodeID(2): waited])
    }

    @Test func anAbsentFollowerIsNoOutage() throws {
        self.cluster.stop(3)
        self.cluster.run(.seconds(40))
        self.cluster.start(3)
        let fault = try self.faults()[0]
        #expect(fault.outage == nil && self.seconds(fault.wayBack) == 40 && fault.state == .closed)
    }

    @Test func twoAbsentFollowersAre() throws {
        self.cluster.stop(2, 3)
        self.cluster.run(.seconds(10))
        self.cluster.start(2, 3)
        #expect(try self.faults(2).map { self.seconds($0.outage) } == [10, 10])
    }

    @Test func anObserverThatDiedDoesNotHideTheOutage() throws {
        self.cluster.stop(3)
        self.cluster.run(.seconds(2))
        self.cluster.stop(2)
        self.cluster.run(.seconds(10))
        self.cluster.start(2)
        self.cluster.run(.seconds(2))
        self.cluster.start(3)
        #expect(try self.faults(2).map { self.seconds($0.outage) } == [10, 10])
    }

    @Test func aHandoverIsAFailoverAndNoIncident() throws {
        _ = self.cluster.cores[1]!.table.transfer(.default, to: NodeID(3))
        _ = try self.faults(0)
        let failover = try #require(self.cluster.cores[2]!.ledger.failovers(of: .default).last)
        #expect([failover.from, failover.to] == [NodeID(1), NodeID(3)] && failover.loss.isNone)
    }

    /// Node 3 was PostgreSQL's primary. It is back long before the copy on node 2 can rule out a loss.
    @Test func anIncidentClosesOnlyWhenItsLossIsSettled() throws {
        var space = SupervisedSpace()
        func supervise(loss: WriteLoss, recovering: [NodeID]) {
            var failover = Failover(
                of: .default, term: 1000, from: NodeID(3), to: NodeID(1), at: WallTime(nanoseconds: 0))
            (failover.loss, failover.isSupervised) = (loss, true)
            (space.term, space.isServing, space.recovering, space.failovers) = (1000, true, recovering, [failover])
            for core in self.cluster.cores.values { core.book.supervise(.default, as: space) }
        }
        self.cluster.stop(3)
        self.cluster.run(.seconds(1))
        supervise(loss: .uncounted, recovering: [NodeID(2)])
        self.cluster.run(.seconds(1))
        self.cluster.start(3)
        self.cluster.run(.seconds(20))
        let waiting = try self.faults()[0]
        #expect(waiting.state == .repaired && waiting.back != nil && waiting.failovers.map(\.loss) == [.uncounted])
        supervise(loss: .exactly(0), recovering: [])
        let settled = try self.faults()[0]
        #expect(settled.state == .closed && settled.failovers.map(\.loss) == [.exactly(0)])
    }

    @Test func aFaultClosesWhileAnotherNodeIsAway() throws {
        self.cluster.stop(3)
        self.cluster.run(.seconds(5))
        self.cluster.stop(1)
        self.cluster.run(.seconds(2))
        self.cluster.start(1)
        #expect(try self.faults(2).map { $0.state == .closed } == [false, true])
    }

    @Test func twoLostDisksStayOpenAtTheSurvivor() {
        self.cluster.stop(2, 3)
        for node: UInt32 in 2...3 { self.cluster.wipe(node) }
        self.cluster.run(.seconds(1))
        self.cluster.start(2, 3)
        self.cluster.run(.seconds(6))
        let json = String(decoding: self.cluster.cores[1]!.incidentsJSON(withOwn: true), as: UTF8.self)
        #expect(json.ranges(of: "disk lost").count == 2 && !json.contains(#""state":"repaired""#), "\(json)")
    }

    @Test func theKindIsCorrectedWhenAnIsolatedNodeReturns() throws {
        self.cluster.reach = [[1, 2]]
        let during = try self.faults()[0]
        self.cluster.reach = [[1, 2, 3]]
        let after = try self.faults()[0]
        #expect(during.kind == .node && after.kind == .network && after.id == during.id)
        #expect(after.cause == .isolated && after.nodes == [NodeID(3)] && after.outage == nil)
    }

    @Test func aFaultSoonAfterAnotherIsListedSeparately() throws {
        for _ in 0..<2 {
            self.cluster.reach = [[1, 2]]
            self.cluster.run(.seconds(2))
            self.cluster.reach = [[1, 2, 3]]
            self.cluster.run(.seconds(1))
        }
        #expect(try self.faults(2).map(\.cause) == [.isolated, .isolated])
    }

    private func failChunkProbes(seconds: Int) {
        for _ in 0..<seconds {
            self.cluster.run(.seconds(1))
            self.cluster.cores[2]!.health.probedChunkPort(of: NodeID(3), isOpen: false)
        }
    }

    /// The last probe may begin before the link heals and time out after that. No further probe follows it.
    @Test(arguments: [0, 1]) func probesOfAnIsolatedNodeDoNotBlameItsChunkPort(lateProbes: Int) throws {
        self.cluster.silenced = 3
        self.failChunkProbes(seconds: 8)
        self.cluster.silenced = nil
        self.failChunkProbes(seconds: lateProbes)
        #expect(try self.faults().map(\.cause) == [.isolated])
    }

    @Test func aChunkPortThatStaysClosedAfterAnIsolationIsRecorded() throws {
        self.cluster.silenced = 3
        self.failChunkProbes(seconds: 8)
        self.cluster.silenced = nil
        self.failChunkProbes(seconds: 8)
        #expect(try self.faults(2).map(\.cause) == [.isolated, .chunkPort])
    }

    @Test func fullDisksHaveTheirRealOutage() throws {
        for core in self.cluster.cores.values { core.disks.checkedFreeSpace(isExhausted: true) }
        for node: UInt32 in 1...2 { self.cluster.cores[node]!.journalFailed(.full, canPromise: true) }
        self.cluster.run(.seconds(10))
        for core in self.cluster.cores.values {
            core.disks.checkedFreeSpace(isExhausted: false)
            core.journalRecovered()
        }
        for fault in try self.faults(3) {
            #expect(fault.cause == .diskFull && (9...11).contains(self.seconds(fault.outage) ?? 0))
        }
    }
}

@Suite struct UncountableLossTests {
    @Test func anIncidentDoesNotAwaitAPrimaryWhoseDiskIsLost() throws {
        let cluster = CoreCluster(3)
        cluster.strategy = .primaryBackup
        cluster.start(1, 2, 3)
        cluster.run(.seconds(5))
        let primary = try #require(cluster.leaders().first)
        cluster.stop(primary)
        cluster.run(.seconds(3))
        cluster.wipe(primary)
        cluster.start(primary)
        cluster.run(.seconds(20))
        let incidents = cluster.cores[primary % 3 + 1]!.incidents()
        #expect(incidents.allSatisfy { $0.state == .closed })
        #expect(incidents.flatMap(\.failovers).contains { $0.loss.count == nil })
    }
}

@Suite struct LedgerCampaignTests {
    @Test(arguments: [Strategy.consensus, .inSync, .primaryBackup]) func eachFaultIsRecordedOnce(strategy: Strategy)
        throws
    {
        for seed in Sweep(0..<12) {
            var options = try SimulationOptions(
                token: "\(seed + 100 * UInt64(strategy.rawValue))+faults=audited+ticks=1700")
            (options.strategy, options.nodes, options.connectionsPerNode) = (strategy, seed % 4 == 0 ? 5 : 3, 1)
            #expect(try World.run(options).incidents >= 2)
        }
    }
}
