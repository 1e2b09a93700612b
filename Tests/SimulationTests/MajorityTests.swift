import Formats
import NodeCore
import Replication
import Testing

@testable import Simulation

/// The invariant `majorityHasIt`.
@Suite struct MajorityTests {
    /// A calm run at its end, and the last entry of `default`, which all nodes have synced.
    private struct Scene {
        let world: World
        let leader: SimulatedNode
        let follower: SimulatedNode
        let term: Term
        let index: LogIndex
        let hash: Hash128

        init() throws {
            let world = World(try SimulationOptions(token: "1+faults=none+ticks=50"))
            _ = try world.run()
            try self.init(world)
        }

        init(_ world: World) throws {
            let leader = try #require(world.nodes.first { $0.servedTerm != nil })
            let view = try #require(leader.core?.inspect(.default))
            self.world = world
            self.leader = leader
            self.follower = world.nodes[(leader.index + 1) % world.nodes.count]
            self.term = view.term
            self.index = view.commit
            self.hash = try #require(leader.core?.entryHash(.default, at: view.commit))
        }

        /// The follower still has the entry, but has lost an earlier one.
        var hasHole: Bool {
            guard let hole = self.follower.core?.inspect(.default)?.firstHole, hole < self.index else { return false }
            return self.follower.journal!.durable.has(self.index, self.hash, of: .default)
        }

        func kill(_ node: SimulatedNode) {
            var draw = Random(seed: 1)
            self.world.kill(node, &draw)
        }

        func counts(_ node: SimulatedNode, in term: Term) -> Bool {
            self.world.checks.majorities.mayCount(node.member, for: self.index, self.hash, of: .default, in: term)
        }
    }

    @Test func aDeadNodeCountsOnlyForTheLeaderThatItAnswered() throws {
        let scene = try Scene()
        scene.kill(scene.follower)
        #expect(scene.counts(scene.follower, in: scene.term))
        #expect(!scene.counts(scene.follower, in: scene.term + 1))
    }

    @Test func aDeadNodeDoesNotCountForWhatItNeverAcknowledged() throws {
        let scene = try Scene()
        #expect(scene.counts(scene.leader, in: scene.term))
        scene.kill(scene.leader)
        #expect(scene.leader.expected[0].has(scene.index, scene.hash, of: .default), "it has synced the entry")
        #expect(!scene.counts(scene.leader, in: scene.term))
    }

    /// The planted bug has followers acknowledge entries whose sync is still under way.
    @Test func anAcknowledgementBeforeItsSyncIsNotKept() throws {
        let world = World(try SimulationOptions(token: "1+faults=none+planted=completes-before-sync"))
        #expect(throws: SimulationFailure.self) { try world.run() }
        var draw = Random(seed: 1)
        var unsynced = 0
        for node in world.nodes where node.isRunning {
            let core = try #require(node.core)
            let durable = try #require(node.journal).durable
            world.kill(node, &draw)
            for group in World.groups {
                guard let view = core.inspect(group), view.role == .follower, view.last > 0,
                    core.durableIndex(of: group) == view.last, let hash = core.entryHash(group, at: view.last),
                    !durable.has(view.last, hash, of: group)
                else { continue }
                unsynced += 1
                #expect(!world.checks.majorities.mayCount(node.member, for: view.last, hash, of: group, in: view.term))
            }
        }
        #expect(unsynced > 0)
    }

    /// A leader with a slow disk may commit by a follower that has since restarted, and found a hole.
    @Test func aNodeWithAHoleCountsOnlyByItsAcknowledgement() throws {
        let over = Violation(.terminates, "the scene is over")
        var holes = 0
        func checkOnceOpen(_ scene: Scene) throws {
            guard scene.follower.core?.inspect(.default) != nil else {
                return scene.world.after(100_000) { _ in try checkOnceOpen(scene) }
            }
            guard scene.hasHole else { throw over }
            holes += 1
            #expect(scene.counts(scene.follower, in: scene.term))
            scene.follower.acknowledgements = Acknowledgements()
            #expect(!scene.counts(scene.follower, in: scene.term))
            throw over
        }
        for seed in UInt64(1)...1000 where holes == 0 {
            let world = World(try SimulationOptions(token: "\(seed)+faults=none"))
            // In the middle of the load: at the end of a run, a snapshot covers the whole log.
            world.after(.milliseconds(900)) { world in
                let scene = try Scene(world)
                scene.kill(scene.follower)
                guard scene.counts(scene.follower, in: scene.term) else { throw over }
                var draw = Random(seed: seed)
                world.faults.journalRot.rotJournal(of: scene.follower, .zeroedSector, &draw)
                try world.start(scene.follower)
                try checkOnceOpen(scene)
            }
            let failure = #expect(throws: SimulationFailure.self) { try world.run() }
            #expect(failure?.detail == over.detail)
        }
        #expect(holes > 0)
    }

    @Test(arguments: ["placed", "sharded"], ["consensus", "in-sync"])
    func placedCachesAndShardsAreChecked(workload: String, strategy: String) throws {
        let token = "1+planted=counts-placed-copies+faults=none+workload=\(workload)+strategy=\(strategy)"
        let failure = try #require(throws: SimulationFailure.self) { try World.run(SimulationOptions(token: token)) }
        #expect(failure.invariant == .majorityHasIt)
        #expect(PlacedLoad.groups.contains { failure.detail.contains("of group \($0),") })
    }
}
