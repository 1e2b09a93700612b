import Formats
import NodeCore
import Replication

/// Faults that aim at read leases.
final class LeaseFaults: WorldPart {
    private var leaseHolder: SimulatedNode? { self.faults.ambushes.isWaiting ? nil : self.world.undisturbedLeader }

    /// The others elect the next leader while their grants are still on the way.
    func injectLateGrants(_ draw: inout Random) {
        guard let leader = self.leaseHolder else { return }
        let others = self.present.filter { $0 !== leader }
        let delay = self.world.leaseLength + draw.below(self.world.leaseLength / 2 + 1)
        let length = delay + self.world.leaseLength + Self.length(&draw)
        self.faults.ambushes.lieInWait { node in
            guard node === leader, node.isRequestingLease else { return false }
            for other in others { self.world.network.slow(other.index, leader.index, by: delay) }
            self.after(.milliseconds(5)) {
                for other in others { self.world.network.slow(other.index, leader.index, by: 0) }
                if self.phase == .faults { self.world.isolate(leader, for: length) }
            }
            return true
        }
    }

    /// 1. The leader reaches one voter alone, until the others' promises have ended and they stand for election.
    /// 2. That voter grants a lease, is killed, and is back at once with the others.
    func injectForgetfulVoter(_ draw: inout Random) {
        guard let leader = self.leaseHolder, let voter = self.present.first(where: { $0 !== leader }) else { return }
        let promise = LeasePromise.length(ofLease: self.world.leaseLength)
        let length = 2 * promise + .milliseconds(300) + Self.length(&draw)
        let due = self.now + promise
        for other in self.present where other !== leader && other !== voter {
            self.world.cut(leader, other, for: length)
            self.world.cut(other, leader, for: length)
        }
        self.faults.ambushes.lieInWait { node in
            guard node === leader, self.now >= due, node.isRequestingLease else { return false }
            self.after(.milliseconds(3)) {
                guard self.phase == .faults else { return }
                self.world.isolate(leader, for: length)
                self.after(1, .kill(voter.index, life: voter.life))
            }
            return true
        }
    }

    /// All that arrives meanwhile becomes input of the turn that has begun. A node that is cut off as well hears of no
    /// later leader by then.
    func injectPauseInTurn(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let length = Self.length(&draw)
        guard node.isAwake, !node.isTurnScheduled else { return }
        if draw.chance(1, in: 2) { self.world.isolate(node, for: length + .milliseconds(50)) }
        self.begin(node)
        node.isTurnScheduled = true
        self.world.pause(node, for: length)
        self.after(length + 1, .turn(node.index, life: node.life))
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
