import Catalog
import Formats
import NodeCore
import Replication
import Simulation
import Testing

/// Clusters whose primary acknowledges what others may lack. A write that is lost is kept by somebody, and no crash costs more
/// than `max-lag`: `TailCheck` checks that in each run.
@Suite struct PrimaryBackupTests {
    private func run(_ seeds: Sweep, _ faults: FaultModel) throws -> (cut: Int, lost: Int, told: Int) {
        var sum = (cut: 0, lost: 0, told: 0)
        for seed in seeds {
            var options = SimulationOptions(seed: seed)
            options.strategy = .primaryBackup
            options.faults = faults
            let report = try World.run(options)
            sum = (sum.cut + report.tailsCutOff, sum.lost + report.entriesLost, sum.told + report.writesLost)
        }
        return sum
    }

    @Test(arguments: 0..<4) func primariesThatDieWithWhatNobodyElseHas(chunk: Int) throws {
        let sweep = Sweep(chunk: chunk, of: 20)
        let sum = try self.run(sweep, .tails)
        #expect(min(sum.cut, sum.lost) > sweep.share(of: 10), "the faults are there: \(sum)")
    }

    /// The first successor loses power before its first entry, after a node has filed its tail under that term.
    @Test func aLossIsShownAlthoughTheFirstSuccessorCameToNothing() throws {
        let token = "1799477786031+strategy=primary-backup+reads=lease+ticks=94+workload=files+keep=0,3,4,5,6,7"
        _ = try World.run(SimulationOptions(token: token))
    }

    /// 1. A backup's write is in the primary's log alone, unanswered. The backup is asked to stop, and the primary dies.
    /// 2. The write goes through the next primary, and is answered.
    /// 3. If the backup stopped now, the former primary's copy of the write would be listed as lost.
    @Test func aStoppingNodeFirstTellsWhatItResent() throws {
        let cluster = CoreCluster(5)
        cluster.strategy = .primaryBackup
        cluster.start(1, 2, 3, 4, 5)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3, 4, 5) && cluster.leaders().count == 1 })
        cluster.run(.seconds(1))
        let primary = cluster.leaders()[0]
        let origin: UInt32 = primary == 5 ? 4 : 5
        cluster.onTheWay = { from, message in
            if from == primary, case .replica(let said) = message, said.group == .default { return nil }
            return message
        }
        cluster.submit(origin, set: "k", "v", client: 1)
        cluster.run(.milliseconds(20))
        let core = try #require(cluster.cores[origin])
        core.stop()
        cluster.stop(primary)
        #expect(cluster.run(.seconds(4)) { core.isStopped })
        #expect(cluster.replies[1] == ["+OK\r\n"])
        #expect(core.tails.untoldTails == 0)
    }

    /// 1. The primary and one backup are cut off. The backup acknowledges a write.
    /// 2. Both return. The backup is up, but gets nothing of the space's log, so it does not learn that its write is lost.
    /// 3. However long that lasts, the former primary must not call the loss counted.
    @Test func aLossIsNotExactWhileANodeWithAPartInItLags() throws {
        let scene = try LostWrite()
        scene.cluster.reach = [[scene.primary, scene.origin], scene.others]
        scene.withholdLog(of: .default, from: [scene.origin])
        scene.cluster.run(.seconds(3))
        scene.cluster.reach = [Set(1...5)]
        scene.expectTheCountToAwaitTheOrigin()
    }

    /// 1. A backup acknowledges a write that the next primary lacks.
    /// 2. It learns of the loss from the space's log, but its copy of the catalog lags, so it cannot report the count yet.
    /// 3. If it reported the end of its stream now, the former primary would settle without that count.
    @Test func theEndOfAStreamDoesNotOvertakeItsCount() throws {
        let scene = try LostWrite()
        scene.withholdLog(of: .system, from: [scene.origin])
        scene.cluster.stop(scene.primary)
        scene.cluster.run(.seconds(3))
        scene.cluster.start(scene.primary)
        scene.expectTheCountToAwaitTheOrigin()
    }

    /// 1. Two snapshots of the primary wait for the others' word. It applies a write that nobody else gets, and is cut off.
    /// 2. It goes back, and passes those checkpoints again.
    /// 3. The others' word on the first comes: it counts, and has its file.
    @Test func whoGoesBackKeepsTheSnapshotsThatWait() throws {
        let cluster = CoreCluster(3)
        (cluster.strategy, cluster.checkpointInterval) = (.primaryBackup, .seconds(5))
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 })
        let primary = cluster.leaders()[0]
        var isHeld = false
        cluster.onTheWay = { from, message in
            if case .stateDigest = message { return nil }
            if isHeld, from == primary, case .replica(let said) = message, said.group == .default { return nil }
            return message
        }
        for client: ClientID in 1...3 {
            isHeld = client == 3
            cluster.submit(primary, set: "k", "\(client)", client: client)
            #expect(cluster.run(.seconds(1)) { cluster.replies[client] == ["+OK\r\n"] })
            if !isHeld { cluster.run(.milliseconds(5500)) }
        }
        let waiting = cluster.disks[primary]!.files[.default]!.map(\.mark.index)
        try #require(waiting.count == 2)
        let reach = cluster.reach
        cluster.reach = [[primary], Set([1, 2, 3]).subtracting([primary])]
        cluster.run(.seconds(1))
        (cluster.reach, isHeld) = (reach, false)
        #expect(
            cluster.run(.seconds(2)) {
                cluster.events.contains { if case .tailCutOff = $0.event { true } else { false } }
            })
        cluster.run(.milliseconds(100))
        cluster.onTheWay = { if case .stateDigest(let said) = $1, said.index != waiting[0] { nil } else { $1 } }
        // They say it again to who connects.
        cluster.reach = [[1], [2], [3]]
        cluster.run(.milliseconds(20))
        cluster.reach = reach
        #expect(cluster.run(.seconds(10)) { cluster.disks[primary]!.groups[.default]?.snapshot != nil })
        let disk = cluster.disks[primary]!
        #expect(disk.files[.default]!.contains { $0.mark == disk.groups[.default]!.snapshot })
    }

    /// 1. The primary applies a write that nobody else gets, and is cut off. Its snapshot's file is found bad.
    /// 2. It goes back, and cannot read that file: it has no state, rather than an empty one.
    @Test func whoGoesBackToABadFileHasNoState() throws {
        let cluster = CoreCluster(3)
        (cluster.strategy, cluster.checkpointInterval) = (.primaryBackup, .seconds(5))
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 })
        let primary = cluster.leaders()[0]
        cluster.submit(primary, set: "k", "1", client: 1)
        #expect(cluster.run(.seconds(10)) { cluster.disks[primary]!.groups[.default]?.snapshot != nil })
        cluster.onTheWay = { from, message in
            if from == primary, case .replica(let said) = message, said.group == .default { nil } else { message }
        }
        cluster.submit(primary, set: "other", "2", client: 2)
        #expect(cluster.run(.seconds(1)) { cluster.replies[2] == ["+OK\r\n"] })
        let reach = cluster.reach
        cluster.reach = [[primary], Set([1, 2, 3]).subtracting([primary])]
        cluster.run(.seconds(1))
        cluster.disks[primary]!.files[.default] = []
        let index = cluster.disks[primary]!.groups[.default]!.snapshot!.index
        cluster.cores[primary]!.state.healer.snapshotRotten(.default, index: index, reason: "it is gone")
        (cluster.reach, cluster.onTheWay) = (reach, { $1 })
        #expect(
            cluster.run(.seconds(2)) {
                cluster.events.contains { if case .tailCutOff = $0.event { true } else { false } }
            })
        cluster.submit(primary, get: "k", client: 3)
        #expect(cluster.run(.seconds(20)) { cluster.replies[3] != nil })
        #expect(cluster.replies[3] == ["$1\r\n1\r\n"])
    }

    @Test(arguments: 0..<4) func allFaults(chunk: Int) throws {
        _ = try self.run(Sweep(chunk: chunk, of: 20), FaultModel())
    }
}

/// Of five nodes, only the primary and the backup that has acknowledged it have a write.
private struct LostWrite {
    let cluster: CoreCluster
    let primary: UInt32
    let origin: UInt32

    var others: Set<UInt32> { Set(1...5).subtracting([self.primary, self.origin]) }
    private var loss: WriteLoss? { self.cluster.cores[self.primary]!.ledger.failovers(of: .default).last?.loss }

    init() throws {
        let cluster = CoreCluster(5)
        cluster.strategy = .primaryBackup
        cluster.start(1, 2, 3, 4, 5)
        try #require(cluster.run(.seconds(20)) { cluster.isReady(1, 2, 3, 4, 5) && cluster.leaders().count == 1 })
        cluster.run(.seconds(1))
        (self.cluster, self.primary) = (cluster, cluster.leaders()[0])
        self.origin = self.primary == 5 ? 4 : 5
        self.withholdLog(of: .default, from: self.others)
        cluster.submit(self.origin, set: "k", "v", client: 1)
        try #require(cluster.run(.seconds(1)) { cluster.replies[1] == ["+OK\r\n"] })
    }

    func withholdLog(of group: GroupID, from nodes: Set<UInt32>) {
        self.cluster.onTheWay = { _, message in
            guard case .replica(let said) = message, said.group == group else { return message }
            return nodes.contains(said.to.node.rawValue) ? nil : message
        }
    }

    func expectTheCountToAwaitTheOrigin() {
        self.cluster.idle(.seconds(20))
        #expect(self.loss != nil && self.loss?.count == nil)
        self.cluster.onTheWay = { $1 }
        #expect(self.cluster.run(.seconds(10)) { self.loss == .exactly(1) })
    }
}
