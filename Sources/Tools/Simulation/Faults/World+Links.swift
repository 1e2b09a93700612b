import NodeCore
import Replication

/// Links that stay broken or slow for long, so that the cluster has to serve in spite of them.
extension World {
    /// One pair cannot talk, one way or both. Each of the two still reaches all others.
    func injectBrokenLink(_ draw: inout Random) {
        guard let (node, other) = self.anyPair(&draw) else { return }
        let length = Nanoseconds.seconds(4) + draw.below(.seconds(6))
        self.cut(node, other, for: length)
        if draw.chance(2, in: 3) { self.cut(other, node, for: length) }
    }

    /// All links take up to 150 ms each way, as between regions.
    func injectDistantNodes(_ draw: inout Random) {
        let latency = Nanoseconds.milliseconds(20) + draw.below(.milliseconds(130))
        let era = self.era
        self.note(.slowLink, nil, 0, latency)
        self.network.latency = latency
        self.after(.seconds(6) + draw.below(.seconds(6))) { world in
            if world.era == era, world.network.latency == latency { world.network.latency = 0 }
        }
    }

    func injectNarrowLink(_ draw: inout Random) {
        let node = self.anyNode(&draw)
        self.note(.slowLink, node)
        self.network.narrow(to: node.index, bytesPerSecond: 32_000 << Int(draw.below(6)))
        self.after(.seconds(1) + draw.below(.seconds(8))) { $0.network.narrow(to: node.index, bytesPerSecond: nil) }
    }

    /// Where only links go wrong: no node that reaches all others turns its clients away, and a node that has reached nobody for
    /// five seconds does.
    func checkOutages() throws {
        let count = self.nodes.count
        func hasLasted(_ since: Nanoseconds?) -> Bool { since.map { self.now - $0 > .seconds(5) } ?? false }
        for node in self.nodes where hasLasted(self.service.runsSince[node.index]) && count > 1 {
            let others = self.nodes.filter { $0 !== node }
            let isAlone = others.allSatisfy { hasLasted(self.service.cutSince[node.index * count + $0.index]) }
            let reachesAll = others.allSatisfy {
                hasLasted(self.service.talksSince[node.index * count + $0.index])
                    && hasLasted(self.service.runsSince[$0.index])
            }
            let isTurningAway = node.core!.outages.outage.affects(.default) && self.options.bug != .keepsClients
            if isAlone, !isTurningAway, self.service.servedIn[node.index] == node.life {
                throw Violation(.cutOffNodesRefuse, "node \(node.number) reaches nobody, and keeps its clients")
            }
            if reachesAll, isTurningAway {
                throw Violation(.majorityServes, "node \(node.number) reaches all others, and turns its clients away")
            }
        }
    }
}
