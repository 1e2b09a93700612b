import NodeCore
import Replication

/// Links that are cut, slow or narrow, and connections that break.
final class NetworkFaults: WorldPart {
    /// One pair cannot talk, one way or both. Each of the two still reaches all others.
    func injectBrokenLink(_ draw: inout Random) {
        guard let (node, other) = self.world.anyPair(&draw) else { return }
        let length = Nanoseconds.seconds(4) + draw.below(.seconds(6))
        self.world.cut(node, other, for: length)
        if draw.chance(2, in: 3) { self.world.cut(other, node, for: length) }
    }

    /// All links take up to 150 ms each way, as between regions.
    func injectDistantNodes(_ draw: inout Random) {
        let latency = Nanoseconds.milliseconds(20) + draw.below(.milliseconds(130))
        let era = self.world.era
        self.note(.slowLink, nil, 0, latency)
        self.world.network.latency = latency
        self.after(.seconds(6) + draw.below(.seconds(6))) {
            if self.world.era == era, self.world.network.latency == latency { self.world.network.latency = 0 }
        }
    }

    func injectNarrowLink(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        self.note(.slowLink, node)
        let rates = self.options.workload.drawsSizes ? 250_000...125_000_000 : 32_000...1_024_000
        self.world.network.narrow(to: node.index, bytesPerSecond: draw.magnitude(in: rates))
        self.after(.seconds(1) + draw.below(.seconds(8))) {
            self.world.network.narrow(to: node.index, bytesPerSecond: nil)
        }
    }

    /// Long against every patience, so that somebody has to do something about it.
    private static func longTime(_ draw: inout Random) -> Nanoseconds { .seconds(1) + draw.below(.seconds(7)) }

    func injectStreamCut(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let length = Self.longTime(&draw)
        let ways = draw.below(3)
        for other in self.nodes where other !== node {
            if ways != 0 { self.world.cut(other, node, .streams, for: length) }
            if ways != 1 { self.world.cut(node, other, .streams, for: length) }
        }
    }

    func injectDatagramCut(_ draw: inout Random) {
        let length = Self.longTime(&draw)
        if draw.chance(1, in: 2) {
            for from in self.nodes {
                for to in self.nodes where from !== to { self.world.cut(from, to, .datagrams, for: length) }
            }
        } else if let (node, other) = self.world.anyPair(&draw) {
            self.world.cut(node, other, .datagrams, for: length)
        }
    }

    func injectDeadConnection(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        let areAll = draw.chance(1, in: 2)
        for connection in self.world.network.connections where connection.nodes.contains(node.index) {
            if areAll || draw.chance(1, in: 2) { connection.isDead = true }
        }
    }

    func injectPartition(_ draw: inout Random) {
        let length = Self.length(&draw)
        var side: [Bool] = []
        for _ in self.nodes { side.append(draw.chance(1, in: 2)) }
        for from in self.nodes {
            for to in self.nodes where side[from.index] != side[to.index] { self.world.cut(from, to, for: length) }
        }
    }

    func injectPartialPartition(_ draw: inout Random) {
        let length = Self.length(&draw)
        for from in self.nodes {
            for to in self.nodes where to.index > from.index && draw.chance(1, in: 3) {
                self.world.cut(from, to, for: length)
                self.world.cut(to, from, for: length)
            }
        }
    }

    func injectFlappingLink(_ draw: inout Random) {
        guard let (node, other) = self.world.anyPair(&draw) else { return }
        let isOneWay = draw.chance(1, in: 2)
        var start: Nanoseconds = 0
        for _ in 0..<3 + draw.below(10) {
            let length = 1_000_000 + draw.below(120_000_000)
            self.after(start) {
                guard self.phase == .faults else { return }
                self.world.cut(node, other, for: length)
                if !isOneWay { self.world.cut(other, node, for: length) }
            }
            start += length + draw.below(150_000_000)
        }
    }

    func injectOneWayCut(_ draw: inout Random) {
        guard let (node, other) = self.world.anyPair(&draw) else { return }
        self.world.cut(node, other, for: Self.length(&draw))
    }

    func injectConnectionDrop(_ draw: inout Random) {
        guard let (node, other) = self.world.anyPair(&draw) else { return }
        guard let link = node.peers.isEmpty || !node.isRunning ? nil : node.peers[other.index].link else { return }
        self.note(.dropped, node, UInt64(other.number))
        for end in 0..<2 { self.after(draw.below(5_000_000), .reset(link, end: end)) }
    }

    func injectSlowLink(_ draw: inout Random) {
        guard let (node, other) = self.world.anyPair(&draw) else { return }
        let extra = 5_000_000 + draw.below(250_000_000)
        self.note(.slowLink, node, UInt64(other.number), extra)
        self.world.network.slow(node.index, other.index, by: extra)
        self.after(Self.length(&draw)) { self.world.network.slow(node.index, other.index, by: 0) }
    }

    func heal() {
        self.world.network.healAll()
        for from in self.nodes {
            for to in self.nodes where from !== to { self.world.releaseStalled(from: from.index, to: to.index) }
        }
    }
}
