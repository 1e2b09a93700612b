import Catalog
import Formats
import NodeCore
import Replication
import Simulation
import Testing

/// Disks that are lost, as stories.
@Suite struct LostDiskTests {
    private func led(_ count: UInt32, by leader: UInt32, checkpoints: Nanoseconds? = nil) -> CoreCluster {
        let cluster = CoreCluster(count)
        if let checkpoints { cluster.checkpointInterval = checkpoints }
        for node in 1...count { cluster.start(node) }
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) && cluster.leaders().count == 1 })
        for group in [GroupID.system, .default] {
            #expect(
                cluster.run(.seconds(10)) {
                    if cluster.leaders(group) == [leader] { return true }
                    for node in cluster.leaders(group) {
                        _ = cluster.cores[node]!.table.transfer(group, to: NodeID(leader))
                    }
                    return false
                })
        }
        return cluster
    }

    /// A node that is far behind asks for a space, and names a disk that the catalog's leader has since replaced.
    @Test(arguments: [Strategy.inSync, .primaryBackup])
    func theCatalogsLeaderTakesItsOwnFormerDisksPlace(strategy: Strategy) throws {
        let cluster = self.led(3, by: 1)
        cluster.stop(2)
        cluster.wipe(2)
        cluster.start(2)
        try #require(cluster.run(.seconds(5)) { cluster.member(2) != cluster.founders[1] })
        try #require(cluster.run(.seconds(20)) { cluster.voters(1, .system) == cluster.members(1, 2, 3) })
        cluster.run(.seconds(3))
        _ = cluster.cores[1]!.table.transfer(.system, to: NodeID(2))
        try #require(cluster.run(.seconds(5)) { cluster.leaders(.system) == [2] })

        var wish = SpaceTable.Wish(name: "carts", kind: .cache, members: cluster.founders)
        wish.strategy = strategy
        cluster.submit(.write, 1, CatalogCommand.create(wish).encoded(), 1, to: .system)
        cluster.run(.seconds(5))
        let carts = try #require(cluster.cores[1]?.spaces.first { $0.name == "carts" }).group.id
        let primary = try #require(cluster.leaders(carts).first)
        #expect(cluster.voters(primary, carts) == cluster.members(1, 2, 3))
        #expect(cluster.isReady(1, 2, 3))
    }

    /// The worked example of openraft's FAQ ("What will happen when data gets lost?").
    ///
    /// 1. Of five nodes 1, 2 and 3 have a write; it is committed and acknowledged. 4 and 5 do not have it.
    /// 2. 3 loses its disk and comes back empty, under its old number; 1 and 2 are away.
    /// 3. Were its vote counted, 3, 4 and 5 were a majority of five, and elected one without the write.
    @Test func oneWipedNodeOfFiveLosesNothing() throws {
        let cluster = self.led(5, by: 1)
        cluster.reach = [[1, 2, 3]]
        cluster.submit(1, set: "k", "precious", client: 1)
        #expect(cluster.run(.seconds(2)) { cluster.replies[1] == ["+OK\r\n"] })
        let committed = try #require(cluster.cores[1]!.inspect(.default)?.commit)
        for node: UInt32 in [4, 5] { #expect(try #require(cluster.cores[node]!.inspect(.default)).last < committed) }

        cluster.stop(1, 2, 3)
        cluster.wipe(3)
        cluster.reach = [[3, 4, 5]]
        cluster.start(3)
        let hasLed = cluster.run(.seconds(60)) { !cluster.leaders().isEmpty || !cluster.leaders(.system).isEmpty }
        #expect(!hasLed, "two disks of five lead nobody")
        #expect(cluster.disks[3]!.lost == [cluster.founders[2]], "it has found out")
        #expect(cluster.cores[3]!.groupStatus.allSatisfy { $0.role == .learner && $0.isRecovering })

        cluster.reach = [[1, 2, 3, 4, 5]]
        cluster.start(1, 2)
        #expect(
            cluster.run(.seconds(20)) {
                (1...5).allSatisfy { cluster.voters($0) == (1...5).map(cluster.member) }
                    && (1...5).allSatisfy { cluster.voters($0, .system) == (1...5).map(cluster.member) }
            }, "3 is a voter again, with its new disk")
        for node: UInt32 in 1...5 {
            cluster.submit(node, get: "k", client: 10 + UInt64(node))
            #expect(
                cluster.run(.seconds(5)) { cluster.replies[10 + UInt64(node)] == ["$8\r\nprecious\r\n"] }, "\(node)")
        }
    }

    /// Whose vote was taken in one group, and who loses its disk then, follows there with the new one, and can have its vote
    /// again. (Simulator, 401237: nobody made it a learner, and it waited for ever.)
    @Test func aMemberWithoutAVoteLosesItsDisk() throws {
        let cluster = self.led(3, by: 1)
        let leader = try #require(cluster.cores[1])
        let isDemoted = cluster.run(.seconds(5)) {
            if cluster.voters(1) == cluster.members(1, 2) { return true }
            _ = leader.control.changer.setVoting(cluster.member(3), false, in: .default)
            return false
        }
        #expect(isDemoted)
        cluster.submit(1, set: "k", "precious", client: 1)
        #expect(cluster.run(.seconds(2)) { cluster.replies[1] == ["+OK\r\n"] })
        cluster.stop(3)
        cluster.wipe(3)
        cluster.start(3)
        let isBack = cluster.run(.seconds(20)) {
            cluster.isReady(3) && cluster.voters(1, .system) == cluster.members(1, 2, 3)
        }
        #expect(isBack, "it has all of both groups")
        #expect(cluster.member(3) != cluster.founders[2])
        #expect(cluster.voters(1) == cluster.members(1, 2), "a lost disk brings no vote")
        let votesAgain = cluster.run(.seconds(5)) {
            if cluster.voters(3) == cluster.members(1, 2, 3) { return true }
            _ = leader.control.changer.setVoting(cluster.member(3), true, in: .default)
            return false
        }
        #expect(votesAgain)
    }

    /// (Simulator, 346: both disks of a node voted, and each turn of the leader began another change.)
    @Test func aNewDiskHasNoVoteBesideTheOldOne() throws {
        let cluster = self.led(3, by: 1)
        let leader = try #require(cluster.cores[1])
        cluster.stop(3)
        cluster.wipe(3)
        cluster.start(3)
        var isGiven = false
        let isBack = cluster.run(.seconds(20)) {
            if cluster.voters(1) == cluster.members(1, 2, 3), cluster.member(3) != cluster.founders[2] { return true }
            if cluster.member(3) != cluster.founders[2] {
                isGiven = isGiven || leader.control.changer.setVoting(cluster.member(3), true, in: .default)
            }
            return false
        }
        #expect(isBack && !isGiven)
    }

    /// The schedule in the comment on `considerProof`: 3 was never there before.
    @Test func aClusterIsBornWhenAllHaveMet() {
        let cluster = CoreCluster(3)
        cluster.start(1, 2)
        #expect(!cluster.run(.seconds(20)) { !cluster.leaders().isEmpty })
        #expect(
            cluster.events.contains {
                if case .unproven(let missing, true) = $0.event { missing == [NodeID(3)] } else { false }
            })
        cluster.start(3)
        #expect(cluster.run(.seconds(5)) { cluster.isReady(1, 2, 3) })
        // From then on two are enough, also after a restart.
        cluster.stop(1, 2, 3)
        cluster.start(1, 2)
        #expect(cluster.run(.seconds(5)) { cluster.isReady(1, 2) })
    }

    @Test func aPeerCountsAsHeardWhenItHasNotedTheRunDurably() {
        let cluster = self.led(3, by: 1)
        cluster.stop(2, 3)
        cluster.stalledRuns = [1]
        cluster.start(2)
        #expect(!cluster.run(.seconds(10)) { cluster.isReady(2) })
        cluster.stalledRuns = []
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2) })
    }

    @Test func aNodeKnowsItsPeersByItsOwnLogAfterARestart() {
        let cluster = self.led(3, by: 1)
        cluster.stop(3)
        cluster.wipe(3)
        cluster.start(3)
        #expect(cluster.run(.seconds(10)) { cluster.voters(2).contains(cluster.member(3)) && cluster.isReady(3) })
        #expect(cluster.run(.seconds(10)) { cluster.voters(3, .system).contains(cluster.member(3)) })
        #expect(cluster.member(3) != cluster.founders[2])
        cluster.run(.seconds(1))
        // 1 goes for good: 2, restarted, and 3 are the majority.
        cluster.stop(1, 2)
        cluster.start(2)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(2, 3) })
        cluster.submit(2, set: "a", "b", client: 7)
        #expect(cluster.run(.seconds(5)) { cluster.replies[7] == ["+OK\r\n"] })
    }

    /// An old disk that comes back when another has taken its place: it is not listened to, hears what it is, and begins
    /// anew. However often it was started meanwhile.
    @Test(arguments: [0, 1, 20]) func theOldDiskComesBack(starts: Int) {
        let cluster = self.led(3, by: 1)
        cluster.stop(3)
        let old = cluster.disks[3]!
        cluster.wipe(3)
        cluster.start(3)
        #expect(cluster.run(.seconds(10)) { cluster.voters(1).contains(cluster.member(3)) && cluster.isReady(3) })
        #expect(cluster.run(.seconds(10)) { cluster.voters(1, .system).contains(cluster.member(3)) })
        let second = cluster.member(3)
        cluster.run(.seconds(1))
        cluster.stop(3)
        cluster.disks[3] = old
        cluster.reach = []
        for _ in 0..<starts {
            cluster.start(3)
            cluster.run(.milliseconds(50))
            cluster.stop(3)
        }
        cluster.reach = [[1, 2, 3]]
        cluster.start(3)
        #expect(cluster.run(.seconds(5)) { cluster.disks[3]!.lost == [old.member] })
        #expect(
            cluster.events.contains {
                if case .retiredPeer(let member) = $0.event { member == old.member } else { false }
            })
        #expect(cluster.run(.seconds(10)) { cluster.voters(1).contains(cluster.member(3)) && cluster.isReady(3) })
        #expect(cluster.member(3) != second && cluster.member(3) != old.member)
    }

    /// An older copy of the present disk, which its peers know in a later run.
    @Test func anOlderCopyBeginsAnew() {
        let cluster = self.led(3, by: 1)
        let copy = cluster.disks[3]!
        cluster.stop(3)
        cluster.start(3)
        #expect(cluster.run(.seconds(5)) { cluster.isReady(3) })
        cluster.stop(3)
        cluster.disks[3] = copy
        cluster.start(3)
        #expect(cluster.run(.seconds(5)) { cluster.disks[3]!.lost == [copy.member] })
        #expect(cluster.run(.seconds(10)) { cluster.voters(1).contains(cluster.member(3)) && cluster.isReady(3) })
    }

    /// Whoever of the others is asked: also one that has no connection to the first process just then, or has only started.
    @Test func aSecondProcessUnderANumberWaitsWhileTheFirstAnswersAnyone() {
        let cluster = self.led(3, by: 1)
        cluster.run(.milliseconds(500))
        let twin = RunHistory(RunMark(run: 2, token: 77))
        let founder = cluster.founders[2]
        #expect(
            cluster.cores[1]!.peerWatch.numberUse(founder, twin) == .taken
                && cluster.cores[2]!.peerWatch.numberUse(founder, twin) == .taken
        )
        #expect(cluster.cores[2]!.peerWatch.numberUse(founder, cluster.disks[3]!.history) == .free)
        // 2 has just started, and has met nobody under 3's number.
        cluster.stop(2)
        cluster.reach = [[1, 2], [1, 3]]
        cluster.start(2)
        cluster.run(.milliseconds(50))
        #expect(cluster.cores[2]!.peerWatch.numberUse(founder, twin) == .taken)
        // The first one is gone.
        cluster.stop(3)
        cluster.run(.milliseconds(500))
        #expect(
            cluster.cores[1]!.peerWatch.numberUse(founder, twin) == .free
                && cluster.cores[2]!.peerWatch.numberUse(founder, twin) == .free)
    }

    /// Copies of the disks, 3's a later one, are restored. 1 and 2 go on from theirs before 3 is there: what it has is not their
    /// history. Where it has the last term, too, it may come to lead them.
    @Test(arguments: [0, 4]) func copiesOfDifferentMoments(transfers: Int) throws {
        let cluster = self.led(3, by: 1, checkpoints: .milliseconds(100))
        let early = [1, 2].map { cluster.disks[$0]! }
        for turn in 0..<transfers {
            for group in [GroupID.system, .default] {
                let next = NodeID(UInt32(turn % 3 + 1))
                cluster.run(.seconds(5)) {
                    let leaders = cluster.leaders(group)
                    for node in leaders where node != next.rawValue {
                        _ = cluster.cores[node]!.table.transfer(group, to: next)
                    }
                    return leaders == [next.rawValue]
                }
            }
        }
        for index in 0..<50 {
            cluster.submit(1, set: "late\(index)", "x", client: 1)
            cluster.run(.milliseconds(20))
        }
        let late = cluster.disks[3]!
        cluster.stop(1, 2, 3)
        for (node, disk) in zip([1, 2] as [UInt32], early) { cluster.disks[node] = disk }
        cluster.start(1, 2)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2) })
        cluster.submit(1, set: "after", "all", client: 2)
        cluster.run(.seconds(1))
        cluster.start(3)
        // Whose history it is the last term decides; what matters is that all have the same, and serve.
        #expect(
            cluster.run(.seconds(20)) {
                cluster.isReady(1, 2, 3) && Set([1, 2, 3].map { cluster.value($0, "after") }).count == 1
                    && Set([1, 2, 3].map { cluster.value($0, "late0") }).count == 1
            })
        if transfers == 0 {
            #expect(cluster.disks[3]!.lost == [late.member] && cluster.value(3, "after").contains("all"))
        }
        #expect(cluster.disks[1]!.lost == [] && cluster.disks[2]!.lost == [])
    }

    /// 1. 1's core stands still, in a system call. Its heartbeats go on, with what it knew.
    /// 2. 3 is restarted: nobody but 1 says that its former process is there.
    @Test func aCoreThatStandsVouchesForNobody() {
        let cluster = self.led(3, by: 1)
        cluster.run(.milliseconds(500))
        let former = cluster.disks[3]!.history.last
        cluster.stop(1, 3)
        cluster.run(.seconds(1))
        var beat = Beat(run: cluster.disks[1]!.history.last)
        beat.answering = [Beat.Process(node: NodeID(3), token: former.token)]
        for (age, use) in [(0, .taken), (.seconds(1), .free)] as [(Nanoseconds, NumberUse)] {
            beat.coreAge = age
            cluster.cores[2]!.peerWatch.heard(NodeID(1), beat, at: cluster.now)
            #expect(
                cluster.cores[2]!.peerWatch.numberUse(cluster.founders[2], RunHistory(RunMark(run: 2, token: 77)))
                    == use)
        }
    }

    /// 1. 3 is started again, and 2 notes that. 2 is started again. 2. 1 says that a process answers under 3's number: the one that
    /// 3 was before, or one that 3 knows nothing of.
    @Test func nobodyIsReplacedByWhatHeWasBefore() {
        let cluster = self.led(3, by: 1)
        let former = cluster.disks[3]!.history.last
        cluster.stop(3)
        cluster.start(3)
        #expect(cluster.run(.seconds(5)) { cluster.isReady(3) })
        cluster.run(.milliseconds(500))
        cluster.stop(1, 2, 3)
        cluster.start(2)
        var beat = Beat(run: cluster.disks[1]!.history.last)
        for (token, use) in [(former.token, .unclear), (77, .taken)] as [(UInt64, NumberUse)] {
            beat.answering = [Beat.Process(node: NodeID(3), token: token)]
            cluster.cores[2]!.peerWatch.heard(NodeID(1), beat, at: cluster.now)
            #expect(cluster.cores[2]!.peerWatch.numberUse(cluster.founders[2], cluster.disks[3]!.history) == use)
        }
    }

    /// 1. 3 is frozen. A later run of its disk takes over on another machine.
    /// 2. 3 wakes, and the others refuse it. Its files may be the other one's by now.
    @Test func whoWasReplacedWhileFrozenGivesWay() {
        let cluster = self.led(3, by: 1)
        let old = cluster.cores[3]!
        old.begin(now: cluster.now + .seconds(3), wall: cluster.wall(3))
        old.peerWatch.numberTaken(by: NodeID(1))
        #expect(old.effects.events.isEmpty)
        old.peerWatch.numberTaken(by: NodeID(2))
        #expect(old.effects.events.contains { if case .superseded = $0 { true } else { false } })
    }

    /// 1. 3 is at work. The others hold the process for there that it was before: they stood still, or heard so.
    /// 2. They refuse it. Nobody can have taken its place.
    @Test func whoWasThereAllTheTimeStays() {
        let cluster = self.led(3, by: 1)
        let node = cluster.cores[3]!
        for other in [1, 2] as [UInt32] { node.peerWatch.numberTaken(by: NodeID(other)) }
        #expect(!node.effects.events.contains { if case .superseded = $0 { true } else { false } })
    }

    /// 1. 3 is cut off, and its disk is retired: it is removed, or a space goes on without it.
    /// 2. Its link to 2 is still open, or is there again: 2 tells of the nodes, where they have changed, and then what it knows of
    ///    all disks. Nobody has taken 3's place.
    @Test(arguments: [true, false]) func whoseDiskWasRetiredWhileCutOffHearsWhy(isRemoved: Bool) throws {
        let cluster = self.led(3, by: 1)
        let old = cluster.cores[3]!
        if isRemoved {
            var register = NodeRegister(founders: cluster.founders)
            try register.apply(.remove(NodeID(3)), madeOf: 0)
            let system = Membership(voters: Array(cluster.founders[..<2]))
            old.receive(.nodes(register.encoded(), system: system, index: 100), from: cluster.founders[1])
        }
        var runs = PeerRuns()
        runs.note(cluster.founders[2], cluster.disks[3]!.history.last)
        runs.retire(cluster.founders[2])
        old.receive(.runs(runs), from: cluster.founders[1])
        #expect(old.effects.events.contains { if case .removed = $0 { true } else { false } } == isRemoved)
        #expect(old.effects.events.contains { if case .diskLost = $0 { true } else { false } } == !isRemoved)
        #expect(!old.effects.events.contains { if case .superseded = $0 { true } else { false } })
    }

    /// The planted bug does the damage that it is there for: something acknowledged is gone, or two lead.
    @Test func anEmptyDiskThatVotesLosesWhatWasAcknowledged() throws {
        let isDamage: Set<SimulationInvariant> = [
            .leaderCompleteness, .committedEntriesStay, .oneLeaderATerm, .noAcknowledgedWriteLost,
        ]
        for seed in UInt64(0)..<200 {
            var options = SimulationOptions(seed: seed)
            options.plant(.emptyDiskVotes)
            do { _ = try World.run(options) } catch { if isDamage.contains(error.invariant) { return } }
        }
        Issue.record("not found within 200 seeds")
    }

    /// Disks lost one after the other, on every node, under load: nothing else is lost, and all come back as voters.
    @Test(arguments: 0..<4) func disksLostOneAfterTheOther(chunk: Int) throws {
        var (lost, promotions) = (0, 0)
        for seed in Sweep(chunk: chunk, of: 15) {
            var options = SimulationOptions(seed: seed)
            options.faults = .disks
            let report = try World.run(options)
            lost += report.disksLost
            promotions += report.promotions
        }
        // These are too rare to show in every share.
        if Sweep.isWhole { #expect(lost > 5 && promotions > 10, "the faults are there") }
    }

    /// Runs that found a bug once.
    @Test(
        arguments: [
            (546, "disks", "an older copy, started oftener than its peers knew, went on as if it were the disk"),
            (1912, "default", "a late append of a leader whose disk was gone was waited for without end"),
            (2809, "default", "a half-open connection to an earlier run had the node booked as one with a lost disk"),
            (1663, "disks", "a new disk's run had by chance the number of one that nobody there knew was over"),
            (10, "disks", "the incident of a lost disk stayed open when its teller was gone"),
        ] as [(UInt64, String, String)]) func seedsOfOldBugs(seed: UInt64, faults: String, bug: String) throws
    {
        var options = SimulationOptions(seed: seed)
        options.faults = try FaultModel(parsing: faults)
        _ = try World.run(options)
    }

    /// Of nobody it can be read: when all have met, there is no more to be heard.
    @Test func nobodysRunsOfOthersCanBeRead() {
        let cluster = self.led(3, by: 1)
        cluster.stop(1, 2, 3)
        for node: UInt32 in 1...3 { cluster.disks[node]!.peerRuns = nil }
        cluster.start(1, 2)
        #expect(!cluster.run(.seconds(10)) { cluster.isReady(1) || cluster.isReady(2) })
        cluster.start(3)
        #expect(cluster.run(.seconds(10)) { cluster.isReady(1, 2, 3) })
        for node: UInt32 in 1...3 { #expect(cluster.member(node) == cluster.founders[Int(node) - 1]) }
    }

    /// What a node noted of others is unreadable: it votes when a majority has told it what they know, and not before.
    @Test func theRunsOfOthersCannotBeRead() {
        let cluster = self.led(3, by: 1)
        cluster.stop(3)
        cluster.disks[3]!.peerRuns = nil
        cluster.reach = [[1, 2], [1, 3]]
        cluster.start(3)
        #expect(!cluster.run(.seconds(10)) { cluster.isReady(3) })
        cluster.reach = [[1, 2, 3]]
        #expect(cluster.run(.seconds(10)) { cluster.isReady(3) })
        #expect(cluster.member(3) == cluster.founders[2], "its disk is not lost")
        #expect(cluster.disks[3]!.peerRuns?.isComplete == true)
    }
}
