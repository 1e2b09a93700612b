import Catalog
import Formats
import NodeCore
import Replication

/// Faults that aim at read leases.
extension World {
    private var leaseHolder: SimulatedNode? {
        guard self.now >= self.ambush?.until ?? 0, self.present.allSatisfy({ $0.isRunning && !$0.isPaused }) else {
            return nil
        }
        return self.present.first { $0.servedTerm != nil }
    }

    /// The others elect the next leader while their grants are still on the way.
    func injectLateGrants(_ draw: inout Random) {
        guard let leader = self.leaseHolder else { return }
        let others = self.present.filter { $0 !== leader }
        let delay = self.leaseLength + draw.below(self.leaseLength / 2 + 1)
        let length = delay + self.leaseLength + Self.length(&draw)
        self.lieInWait { world, node in
            guard node === leader, node.isRequestingLease else { return false }
            for other in others { world.network.slow(other.index, leader.index, by: delay) }
            world.after(.milliseconds(5)) { world in
                for other in others { world.network.slow(other.index, leader.index, by: 0) }
                if world.phase == .faults { world.isolate(leader, for: length) }
            }
            return true
        }
    }

    /// 1. The leader reaches one voter alone, until the others' promises have ended and they stand for election.
    /// 2. That voter grants a lease, is killed, and is back at once with the others.
    func injectForgetfulVoter(_ draw: inout Random) {
        guard let leader = self.leaseHolder, let voter = self.present.first(where: { $0 !== leader }) else { return }
        let promise = LeasePromise.length(ofLease: self.leaseLength)
        let length = 2 * promise + .milliseconds(300) + Self.length(&draw)
        let due = self.now + promise
        for other in self.present where other !== leader && other !== voter {
            self.cut(leader, other, for: length)
            self.cut(other, leader, for: length)
        }
        self.lieInWait { world, node in
            guard node === leader, world.now >= due, node.isRequestingLease else { return false }
            world.after(.milliseconds(3)) { world in
                guard world.phase == .faults else { return }
                world.isolate(leader, for: length)
                world.after(1, .kill(voter.index, life: voter.life))
            }
            return true
        }
    }

    /// All that arrives meanwhile becomes input of the turn that has begun. A node that is cut off as well hears of no
    /// later leader by then.
    func injectPauseInTurn(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let length = Self.length(&draw)
        guard node.isRunning, !node.isPaused, !node.isTurnScheduled else { return }
        if draw.chance(1, in: 2) { self.isolate(node, for: length + .milliseconds(50)) }
        self.begin(node)
        node.isTurnScheduled = true
        self.pause(node, for: length)
        self.after(length + 1, .turn(node.index, life: node.life))
    }

    func injectReadsChange(_ draw: inout Random) {
        let place = draw.next()
        guard let node = self.anyOperatorsNode(&draw), let spaces = node.core?.spaces else { return }
        self.choose(.quorum, for: spaces[Int(place % UInt64(spaces.count))], at: node)
    }
}

extension SimulatedNode {
    /// In the turn that has just ended.
    fileprivate var isRequestingLease: Bool {
        self.core?.effects.messages.contains { _, message in
            guard case .replica(let said) = message, case .lease(.request, _) = said.body else { return false }
            return said.group == .default
        } ?? false
    }
}
