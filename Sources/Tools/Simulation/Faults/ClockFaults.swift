import NodeCore
import Replication

/// Wall clocks that jump, and clocks that drift.
final class ClockFaults: WorldPart {
    /// From the moment at which all machines lose power to that at which their clocks are set right.
    private(set) var wrongBoot: Range<Nanoseconds>?

    var undoneMilliseconds: UInt64 { self.caches.map(\.clock.undoneMilliseconds).max() ?? 0 }

    private var caches: [any ClockedState] {
        self.nodes.compactMap { $0.core?.appliedState(of: .default) as? any ClockedState }
    }

    /// Hardware clocks in local time do that. It waits until the cache has the version that logs its jumps.
    func injectWrongBoot(_ draw: inout Random) {
        guard self.wrongBoot == nil, self.caches.contains(where: \.takesCorrections) else { return }
        let distance = .seconds(3600) + draw.below(.seconds(3600))
        let length = .seconds(5) + draw.below(.seconds(5))
        self.wrongBoot = self.now..<self.now + length
        let nodes = self.present
        let era = self.world.era
        for node in nodes { self.moveClock(of: node, by: distance, isAhead: true) }
        self.world.faults.processes.injectTotalPowerCut(&draw)
        self.after(length) {
            guard self.world.era == era else { return }
            for node in nodes { self.moveClock(of: node, by: distance, isAhead: false) }
        }
    }

    func injectJump(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let distance = draw.below(draw.chance(1, in: 2) ? .seconds(1) : .seconds(3600))
        let isAhead = draw.chance(1, in: 2)
        // All follow one time server, which is wrong for a moment.
        let areAll = draw.chance(1, in: 4)
        let length = areAll || draw.chance(2, in: 3) ? Self.length(&draw) : nil
        let nodes = areAll ? self.present : [node]
        for node in nodes { self.moveClock(of: node, by: distance, isAhead: isAhead) }
        guard let length else { return }
        let era = self.world.era
        self.after(length) {
            guard self.world.era == era else { return }
            for node in nodes { self.moveClock(of: node, by: distance, isAhead: !isAhead) }
        }
    }

    private func moveClock(of node: SimulatedNode, by distance: Nanoseconds, isAhead: Bool) {
        self.note(.clockJump, node, distance, isAhead ? 1 : 0)
        self.world.archive?.hasClockJumped = true
        if isAhead { node.wallOffset += distance } else { node.wallOffset -= distance }
    }

    /// Somebody has looked at the incidents, and starts the time servers.
    func heal() {
        for node in self.nodes { node.wallOffset = World.beginningOfTime + .milliseconds(100) * UInt64(node.index) }
    }

    /// Once for each machine, before anything happens: how far its clocks are off, in parts of a million.
    func drawDrifts() {
        for node in self.nodes where self.world.happens(.clockDrift) {
            node.drift = Int64(self.random.below(20_001)) - 10_000
        }
    }
}
