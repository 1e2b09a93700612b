import Formats
import NodeCore
import Replication
import Simulation
import Testing

/// Clusters in which disks refuse for a while.
@Suite struct SickDiskClusterTests {
    private static func options(_ seed: UInt64, _ kinds: [FaultKind], every interval: Nanoseconds) -> SimulationOptions
    {
        var options = SimulationOptions(seed: seed)
        options.faults = .none
        for kind in kinds { options.faults[kind] = 1 }
        options.faults.meanInterval = interval
        return options
    }

    /// One disk at a time is sick, as a rule: the others go on, and so do the sick node's own clients.
    @Test(arguments: [FaultKind.fullDisk, .readOnlyDisk, .writeErrors, .syncErrors, .stuckDisk])
    func theClusterServesAllTheWhile(kind: FaultKind) throws {
        var sick = 0
        var (acknowledged, refused, open) = (0, 0, 0)
        let sweep = Sweep(0..<12)
        for seed in sweep {
            let report = try World.run(Self.options(seed, [kind], every: .milliseconds(1200)))
            sick += report.sickDisks
            acknowledged += report.acknowledged
            refused += report.refused
            open += report.open
        }
        #expect(sick >= sweep.share(of: 12))
        #expect(open * 20 < acknowledged, "\(open) open, \(acknowledged) acknowledged")
        // While two disks are sick writes are refused at once, and their clients, who do not wait, send the next.
        #expect(refused * 2 < acknowledged, "\(refused) refused, \(acknowledged) acknowledged")
    }

    /// Both the leader's disk and that of the follower that would be the first choice are sick: the other one leads at once,
    /// and nobody waits for the one that cannot.
    @Test func aSickLeaderHandsToTheWellOneOfTwo() {
        let cluster = CoreCluster(3)
        cluster.start(1, 2, 3)
        #expect(
            cluster.run(.seconds(20)) {
                cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 && cluster.leaders(.system).count == 1
            })
        // Among equals the last one is the first choice.
        _ = cluster.cores[cluster.leaders()[0]]!.table.transfer(.default, to: NodeID(1))
        cluster.run(.seconds(1))
        #expect(cluster.leaders() == [1])
        cluster.cores[3]!.journalFailed(.full, canPromise: true)
        cluster.run(.milliseconds(100))
        cluster.cores[1]!.journalFailed(.inputOutput, canPromise: false)
        #expect(cluster.run(.milliseconds(200)) { cluster.leaders() == [2] })
        cluster.submit(1, set: "key", "value", client: 7)
        cluster.cores[3]!.journalRecovered()
        #expect(cluster.run(.seconds(1)) { cluster.replies[7] == ["+OK\r\n"] })
    }

    /// Who may answer reads is there all the while (`ReadCheck`).
    @Test func allDisksFullAtOnce() throws {
        var sick = 0
        let sweep = Sweep(0..<12)
        for seed in sweep {
            sick += try World.run(
                Self.options(seed, [.fullDisks, .transfer, .connectionDrop], every: .milliseconds(600))
            ).sickDisks
        }
        #expect(sick >= sweep.share(of: 12))
    }

    @Test func everyKindAtOnceWithPowerCuts() throws {
        func promises(in seed: UInt64) throws -> Int {
            var options = Self.options(
                seed,
                [
                    .fullDisk, .fullDisk, .readOnlyDisk, .writeErrors, .syncErrors, .stuckDisk, .powerCut,
                    .processCrash,
                    .transfer, .partition,
                ],
                every: .milliseconds(120))
            options.nodes = seed % 4 == 0 ? 5 : 3
            return try World.run(options).promises
        }
        let inSweep = try Sweep(0..<40).map(promises).reduce(0, +)
        // Few runs have an election at just that moment.
        let hasPromises = try inSweep > 0 || (UInt64(0)..<200).contains { try promises(in: $0) > 0 }
        #expect(hasPromises, "full disks take votes from their reserve")
    }

    /// All nodes of a laptop wake, each with a write under way that began before it slept.
    @Test func timeAsleepIsNoTimeOfTheDisk() {
        let cluster = CoreCluster(3)
        cluster.start(1, 2, 3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        let core = cluster.cores[1]!
        func isSick(_ now: Instant, syncAge: Nanoseconds) -> Bool {
            core.begin(now: now, wall: cluster.wall(1))
            core.judgeOwnDisk(syncAge: syncAge)
            core.tick()
            return core.effects.events.contains { if case .diskFailed = $0 { true } else { false } }
        }
        let woken = cluster.now + .seconds(3600)
        #expect(!isSick(woken, syncAge: .seconds(3600)))
        #expect(!isSick(woken + .milliseconds(20), syncAge: .seconds(3600)))
        // Awake, it is stuck after so long as ever.
        let later = (1...300).map { .milliseconds(20 * $0) as Nanoseconds }
        #expect(later.contains { isSick(woken + $0, syncAge: .seconds(3600) + $0) })
    }
}
