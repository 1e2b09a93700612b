import NodeCore
import Replication

/// Processes that die, stop or stand still, and machines that lose power.
final class ProcessFaults: WorldPart {
    func injectCrash(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        self.world.kill(node, &draw)
        self.world.restart(node, &draw)
    }

    func injectPowerCut(_ draw: inout Random) {
        let first = self.anyNode(&draw)
        for node in self.world.zones?.sharingPower(with: first) ?? [first] {
            self.world.losePower(node, &draw)
            self.world.restart(node, &draw)
        }
    }

    func injectTotalPowerCut(_ draw: inout Random) {
        for node in self.nodes { self.world.losePower(node, &draw) }
        for node in self.nodes { self.world.restart(node, &draw) }
    }

    func injectGracefulStop(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard node.takesRequests else { return }
        self.note(.stopping, node)
        node.isStopping = true
        self.begin(node)
        node.core!.stop()
        self.scheduleTurn(node)
    }

    func injectPause(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        self.world.pause(node, for: Self.length(&draw))
    }

    func heal() { for node in self.nodes where node.isPaused { self.world.resume(node) } }

    /// A vote is promised and its voter dies: the moments in which a promise that is not kept shows.
    func considerDeathAtElection() {
        guard self.world.happens(.deathAtElection) else { return }
        let node = self.anyNode(&self.random)
        self.after(self.random.below(4_000_000), .kill(node.index, life: node.life))
    }

    func killAtElection(_ node: SimulatedNode) {
        guard self.phase == .faults else { return }
        self.world.counts.faults += 1
        var draw = Random(seed: self.random.next())
        self.world.kill(node, &draw)
        self.after(draw.below(3_000_000), .start(node.index, life: node.life))
    }

    /// After any other fault a node is back within two seconds, and mends what the others should have mended without it.
    func injectOutage(_ draw: inout Random) {
        guard self.present.allSatisfy({ $0.isRunning && $0.core!.health.isReady }) else { return }
        let absent = self.anyNode(&draw)
        for node in self.present where node === absent || draw.chance(1, in: 2) {
            var own = Random(seed: draw.next())
            self.after(draw.chance(1, in: 2) ? 0 : draw.below(.milliseconds(30))) {
                guard self.phase == .faults, node.isRunning else { return }
                self.world.kill(node, &own)
                guard node === absent else { return self.world.restart(node, &own) }
                self.after(ServiceCheck.maxStandstill + .seconds(3), .start(node.index, life: node.life))
            }
        }
    }
}
