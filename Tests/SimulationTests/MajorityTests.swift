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
            let leader = try #require(world.nodes.first { $0.servedTerm != nil })
            let view = try #require(leader.core?.inspect(.default))
            self.world = world
            self.leader = leader
            self.follower = world.nodes[(leader.index + 1) % world.nodes.count]
            self.term = view.term
            self.index = view.commit
            self.hash = try #require(leader.core?.entryHash(.default, at: view.commit))
        }

        func kill(_ node: SimulatedNode) {
            var draw = Random(seed: 1)
            self.world.kill(node, &draw)
        }

        func counts(_ node: SimulatedNode, in term: Term) -> Bool {
            self.world.mayCount(node.member, for: self.index, self.hash, of: .default, in: term)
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
                #expect(!world.mayCount(node.member, for: view.last, hash, of: group, in: view.term))
            }
        }
        #expect(unsynced > 0)
    }

    @Test(arguments: ["placed", "sharded"], ["consensus", "in-sync"])
    func placedCachesAndShardsAreChecked(workload: String, strategy: String) throws {
        let token = "1+planted=counts-placed-copies+faults=none+workload=\(workload)+strategy=\(strategy)"
        let failure = try #require(throws: SimulationFailure.self) { try World.run(SimulationOptions(token: token)) }
        #expect(failure.invariant == .majorityHasIt)
        #expect(PlacedLoad.groups.contains { failure.detail.contains("of group \($0),") })
    }
}
