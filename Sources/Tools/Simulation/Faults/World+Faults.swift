import NodeCore
import Replication

/// Faults: each is drawn from its own seed, and is void where there is nothing that it could hit.
extension World {
    func inject(_ fault: ScheduledFault) throws {
        guard self.phase == .faults, let inject = fault.kind.definition.inject else { return }
        self.counts.faults += 1
        var draw = Random(seed: fault.seed)
        try inject(self)(&draw)
    }

    /// Whether a standing fault hits this occasion.
    func happens(_ kind: FaultKind) -> Bool {
        let perThousand = self.schedule.model[kind]
        return self.phase == .faults && perThousand > 0 && self.random.chance(perThousand, in: 1000)
    }

    // MARK: Choices

    func anyNode(_ draw: inout Random) -> SimulatedNode { self.present[Int(draw.below(UInt64(self.present.count)))] }

    /// Two different nodes; nil where there is but one.
    func anyPair(_ draw: inout Random) -> (SimulatedNode, SimulatedNode)? {
        let node = self.anyNode(&draw)
        let others = self.present.filter { $0 !== node }
        guard !others.isEmpty else { return nil }
        return (node, others[Int(draw.below(UInt64(others.count)))])
    }

    /// Mostly short, now and then long against the timeouts.
    static func length(_ draw: inout Random) -> Nanoseconds {
        draw.chance(1, in: 3) ? draw.below(2_000_000_000) : 10_000_000 + draw.below(400_000_000)
    }

    /// Starts the node's process some time later.
    func restart(_ node: SimulatedNode, _ draw: inout Random) {
        // Sometimes at once: a supervisor is quick.
        let pause = draw.chance(1, in: 4) ? draw.below(15_000_000) : Self.length(&draw)
        self.after(pause, .start(node.index, life: node.life))
    }

    // MARK: Processes and machines

    func injectProcessCrash(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        self.kill(node, &draw)
        self.restart(node, &draw)
    }

    func injectPowerCut(_ draw: inout Random) {
        for node in self.sharingPower(with: self.anyNode(&draw)) {
            self.losePower(node, &draw)
            self.restart(node, &draw)
        }
    }

    func injectTotalPowerCut(_ draw: inout Random) {
        for node in self.nodes { self.losePower(node, &draw) }
        for node in self.nodes { self.restart(node, &draw) }
    }

    func injectGracefulStop(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard node.isRunning, !node.isPaused, !node.isStopping else { return }
        self.note(.stopping, node)
        node.isStopping = true
        self.begin(node)
        node.core!.stop()
        self.scheduleTurn(node)
    }

    func injectPause(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        self.pause(node, for: Self.length(&draw))
    }

    func healPauses() {
        for node in self.nodes where node.isPaused { self.resume(node) }
    }

    /// A vote is promised and its voter dies: the moments in which a promise that is not kept shows.
    func considerDeathAtElection() {
        guard self.happens(.deathAtElection) else { return }
        let node = self.anyNode(&self.random)
        self.after(self.random.below(4_000_000), .kill(node.index, life: node.life))
    }

    func killAtElection(_ node: SimulatedNode) {
        guard self.phase == .faults else { return }
        self.counts.faults += 1
        var draw = Random(seed: self.random.next())
        self.kill(node, &draw)
        self.after(draw.below(3_000_000), .start(node.index, life: node.life))
    }

    // MARK: Network

    func cut(_ from: SimulatedNode, _ to: SimulatedNode, for length: Nanoseconds) {
        self.note(.cut, from, UInt64(to.number), length)
        self.network.cut(from.index, to.index)
        self.after(length, .mend(from.index, to.index, era: self.era))
    }

    func cut(
        _ from: SimulatedNode, _ to: SimulatedNode, _ packets: SimulatedNetwork.Packets, for length: Nanoseconds
    ) {
        self.note(.cut, from, UInt64(to.number), length)
        self.network.cut(from.index, to.index, packets)
        let era = self.era
        self.after(length) { world in
            guard world.era == era, world.network.mend(from.index, to.index, packets) else { return }
            world.releaseStalled(from: from.index, to: to.index)
        }
    }

    /// Long against every patience, so that somebody has to do something about it.
    private static func longTime(_ draw: inout Random) -> Nanoseconds { .seconds(1) + draw.below(.seconds(7)) }

    func injectStreamCut(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let length = Self.longTime(&draw)
        let ways = draw.below(3)
        for other in self.nodes where other !== node {
            if ways != 0 { self.cut(other, node, .streams, for: length) }
            if ways != 1 { self.cut(node, other, .streams, for: length) }
        }
    }

    func injectDatagramCut(_ draw: inout Random) {
        let length = Self.longTime(&draw)
        if draw.chance(1, in: 2) {
            for from in self.nodes {
                for to in self.nodes where from !== to { self.cut(from, to, .datagrams, for: length) }
            }
        } else if let (node, other) = self.anyPair(&draw) {
            self.cut(node, other, .datagrams, for: length)
        }
    }

    func injectDeadConnection(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let areAll = draw.chance(1, in: 2)
        for connection in self.network.connections where connection.nodes.contains(node.index) {
            if areAll || draw.chance(1, in: 2) { connection.isDead = true }
        }
    }

    func injectPartition(_ draw: inout Random) {
        let length = Self.length(&draw)
        var side: [Bool] = []
        for _ in self.nodes { side.append(draw.chance(1, in: 2)) }
        for from in self.nodes {
            for to in self.nodes where side[from.index] != side[to.index] { self.cut(from, to, for: length) }
        }
    }

    func injectPartialPartition(_ draw: inout Random) {
        let length = Self.length(&draw)
        for from in self.nodes {
            for to in self.nodes where to.index > from.index && draw.chance(1, in: 3) {
                self.cut(from, to, for: length)
                self.cut(to, from, for: length)
            }
        }
    }

    func injectFlappingLink(_ draw: inout Random) {
        guard let (node, other) = self.anyPair(&draw) else { return }
        let isOneWay = draw.chance(1, in: 2)
        var start: Nanoseconds = 0
        for _ in 0..<3 + draw.below(10) {
            let length = 1_000_000 + draw.below(120_000_000)
            self.after(start) { world in
                guard world.phase == .faults else { return }
                world.cut(node, other, for: length)
                if !isOneWay { world.cut(other, node, for: length) }
            }
            start += length + draw.below(150_000_000)
        }
    }

    func injectOneWayCut(_ draw: inout Random) {
        guard let (node, other) = self.anyPair(&draw) else { return }
        self.cut(node, other, for: Self.length(&draw))
    }

    func injectConnectionDrop(_ draw: inout Random) {
        guard let (node, other) = self.anyPair(&draw) else { return }
        guard let link = node.peers.isEmpty || !node.isRunning ? nil : node.peers[other.index].link else { return }
        self.note(.dropped, node, UInt64(other.number))
        for end in 0..<2 { self.after(draw.below(5_000_000), .reset(link, end: end)) }
    }

    func injectSlowLink(_ draw: inout Random) {
        guard let (node, other) = self.anyPair(&draw) else { return }
        let extra = 5_000_000 + draw.below(250_000_000)
        self.note(.slowLink, node, UInt64(other.number), extra)
        self.network.slow(node.index, other.index, by: extra)
        self.after(Self.length(&draw)) { $0.network.slow(node.index, other.index, by: 0) }
    }

    func healNetwork() {
        self.network.healAll()
        for from in self.nodes {
            for to in self.nodes where from !== to { self.releaseStalled(from: from.index, to: to.index) }
        }
    }

    // MARK: Disks

    func injectSlowDisk(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        node.diskExtra = 10_000_000 + draw.below(draw.chance(1, in: 4) ? 2_000_000_000 : 200_000_000)
        self.note(.slowDisk, node, node.diskExtra)
        self.after(Self.length(&draw)) { _ in node.diskExtra = 0 }
    }

    func injectFailedSync(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard node.isRunning else { return }
        node.disk.failingSyncs = draw.chance(1, in: 4) ? 2 : 1
    }

    func healDisks() {
        for node in self.nodes {
            node.diskExtra = 0
            node.slowSync = 0
            node.disk.failingSyncs = 0
        }
    }

    // MARK: Clocks

    func injectClockJump(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let distance = draw.below(draw.chance(1, in: 2) ? .seconds(1) : .seconds(3600))
        let isAhead = draw.chance(1, in: 2)
        // All follow one time server, which is wrong for a moment.
        let areAll = draw.chance(1, in: 4)
        let length = areAll || draw.chance(2, in: 3) ? Self.length(&draw) : nil
        let nodes = areAll ? self.present : [node]
        for node in nodes { self.moveClock(of: node, by: distance, isAhead: isAhead) }
        guard let length else { return }
        let era = self.era
        self.after(length) { world in
            guard world.era == era else { return }
            for node in nodes { world.moveClock(of: node, by: distance, isAhead: !isAhead) }
        }
    }

    private func moveClock(of node: SimulatedNode, by distance: Nanoseconds, isAhead: Bool) {
        self.note(.clockJump, node, distance, isAhead ? 1 : 0)
        self.archive?.hasClockJumped = true
        if isAhead { node.wallOffset += distance } else { node.wallOffset -= distance }
    }

    /// Of wall clocks.
    static let beginningOfTime: Nanoseconds = 1_700_000_000_000_000_000

    /// Somebody has looked at the incidents, and starts the time servers.
    func healClocks() {
        for node in self.nodes { node.wallOffset = Self.beginningOfTime + .milliseconds(100) * UInt64(node.index) }
    }

    /// Once for each machine, before anything happens: how far its clocks are off, in parts of a million.
    func drawClockDrifts() {
        for node in self.nodes where self.happens(.clockDrift) {
            node.drift = Int64(self.random.below(20_001)) - 10_000
        }
    }

    // MARK: Clients and operators

    func injectClientDisconnect(_ draw: inout Random) {
        self.disconnectClient(Int(draw.below(UInt64(self.clients.slots.count))))
    }

    func injectTransfer(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        guard node.isRunning, !node.isPaused else { return }
        let group = Self.groups[Int(draw.below(2))]
        self.note(.transfer, node, group.rawValue)
        self.begin(node)
        _ = node.core!.table.transfer(group, to: nil)
        self.scheduleTurn(node)
    }
}
