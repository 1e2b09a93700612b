import NodeCore
import Replication

/// Some nodes lag behind for a moment, and then those that are ahead fail. Chance rarely brings these faults in that order.
final class Laggards: WorldPart {
    /// The leader of `default` and the others in a drawn order, where all run.
    private func leaderAndFollowers(_ draw: inout Random) -> (leader: SimulatedNode, followers: [SimulatedNode])? {
        guard self.present.count >= 3, let leader = self.world.undisturbedLeader else { return nil }
        return (leader, self.present.filter { $0 !== leader }.shuffled(using: &draw))
    }

    /// One follower is down while entries are committed. They rot on another one, and the two are left to elect a leader.
    func injectRotAfterLag(_ draw: inout Random) {
        guard let (leader, followers) = self.leaderAndFollowers(&draw) else { return }
        let laggard = followers[0]
        let victim = followers[1]
        self.world.kill(laggard, &draw)
        let seed = draw.next()
        self.after(.milliseconds(100)) {
            guard self.phase == .faults else { return }
            var draw = Random(seed: seed)
            self.world.kill(leader, &draw)
            self.world.kill(victim, &draw)
            for _ in 0..<4 { self.faults.journalRot.rotJournal(of: victim, .flippedBit, &draw) }
            for node in [laggard, victim] { self.after(1, .start(node.index, life: node.life)) }
            self.after(.seconds(1), .start(leader.index, life: leader.life))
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
        self.after(length) {
            var draw = Random(seed: seed)
            for node in [leader, followers[0]] {
                self.world.losePower(node, &draw)
                self.after(.seconds(1), .start(node.index, life: node.life))
            }
        }
    }

    /// The restored nodes are a majority, and are left to elect a leader.
    func considerPauseAtRestore() {
        guard self.world.happens(.pauseAtRestore) else { return }
        self.after(.milliseconds(5)) {
            guard self.phase == .faults else { return }
            for node in self.present where !node.isDamaged { self.world.pause(node, for: .seconds(1)) }
        }
    }

    /// A primary's log does not reach the others, while its confirmations do; then its power goes. So more is cut off than what
    /// rests with a primary anyway.
    func injectHeldLog(_ draw: inout Random) {
        guard
            let node = self.nodes.first(where: {
                $0.isRunning && $0.core?.inspect(self.world.loadedGroup)?.role == .leader
            }),
            !node.isPaused, node.heldLog == nil
        else { return }
        let length = 2_000_000 + draw.below(60_000_000)
        let dies = draw.chance(4, in: 5)
        let seed = draw.next()
        self.note(.heldLog, node, length)
        node.heldLog = []
        let life = node.life
        self.after(length) {
            guard node.life == life, node.isRunning, let held = node.heldLog else { return }
            node.heldLog = nil
            if dies, self.phase == .faults {
                var draw = Random(seed: seed)
                self.world.losePower(node, &draw)
                self.world.restart(node, &draw)
            } else {
                for (to, message) in held { self.world.post(message, from: node, to: to) }
                self.world.flush(node)
            }
        }
    }
}
