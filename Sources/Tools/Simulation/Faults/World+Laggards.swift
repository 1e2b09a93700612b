import NodeCore
import Replication

/// Some nodes lag behind for a moment, and then those that are ahead fail. Chance rarely brings these faults in that order.
extension World {
    /// The leader of `default` and the others in a drawn order, where all run.
    private func leaderAndFollowers(_ draw: inout Random) -> (leader: SimulatedNode, followers: [SimulatedNode])? {
        guard self.present.count >= 3, self.present.allSatisfy({ $0.isRunning && !$0.isPaused }),
            let leader = self.present.first(where: { $0.servedTerm != nil })
        else { return nil }
        return (leader, self.present.filter { $0 !== leader }.shuffled(using: &draw))
    }

    /// One follower is down while entries are committed. They rot on another one, and the two are left to elect a leader.
    func injectRotAfterLag(_ draw: inout Random) {
        guard let (leader, followers) = self.leaderAndFollowers(&draw) else { return }
        let laggard = followers[0]
        let victim = followers[1]
        self.kill(laggard, &draw)
        let seed = draw.next()
        self.after(.milliseconds(100)) { world in
            guard world.phase == .faults else { return }
            var draw = Random(seed: seed)
            world.kill(leader, &draw)
            world.kill(victim, &draw)
            for _ in 0..<4 { world.rotJournal(of: victim, .flippedBit, &draw) }
            for node in [laggard, victim] { world.after(1, .start(node.index, life: node.life)) }
            world.after(.seconds(1), .start(leader.index, life: leader.life))
        }
    }

    /// The leader's log reaches one follower only, and then both lose their power.
    func injectSharedTail(_ draw: inout Random) {
        guard let (leader, followers) = self.leaderAndFollowers(&draw), leader.heldLog == nil else { return }
        let length = Nanoseconds.milliseconds(20) + draw.below(.milliseconds(60))
        leader.heldLog = []
        leader.heldLogReaches = followers[0].member.node
        self.note(.heldLog, leader, length)
        let seed = draw.next()
        self.after(length) { world in
            var draw = Random(seed: seed)
            for node in [leader, followers[0]] {
                world.losePower(node, &draw)
                world.after(.seconds(1), .start(node.index, life: node.life))
            }
        }
    }

    /// The restored nodes are a majority, and are left to elect a leader.
    func considerPauseAtRestore() {
        guard self.happens(.pauseAtRestore) else { return }
        self.after(.milliseconds(5)) { world in
            guard world.phase == .faults else { return }
            for node in world.present where !node.isDamaged { world.pause(node, for: .seconds(1)) }
        }
    }
}
