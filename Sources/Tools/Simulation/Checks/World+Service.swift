import NodeCore
import Replication

/// For how long a majority that could serve has not.
struct ServiceWatch {
    /// Since when each node runs, and each pair can talk, both ways.
    var runsSince: [Nanoseconds?]
    var talksSince: [Nanoseconds?]
    var cutSince: [Nanoseconds?]
    /// The last life of each node in which it was ready.
    var servedIn: [Int]
    /// The highest commit index of the default group that was seen, and when it last grew.
    var commit: LogIndex = 0
    var grewAt: Nanoseconds = 0

    init(nodes: Int) {
        self.runsSince = Array(repeating: nil, count: nodes)
        self.talksSince = Array(repeating: nil, count: nodes * nodes)
        self.cutSince = self.talksSince
        self.servedIn = Array(repeating: 0, count: nodes)
    }
}

/// Where the network alone goes wrong, or processes, writes go on within a bound wherever a majority of the nodes runs and its members can
/// talk to each other: whatever the leader's own network does, and whatever the others' heartbeats say.
extension World {
    /// A second and a half of waiting on a link that loses packets, then elections, one of them split or two.
    private static let maxStandstill = Nanoseconds.seconds(5)

    /// Disks that are slow or sick, and states that are made anew, have their own patience.
    var watchesService: Bool {
        guard self.options.archive != .promoted else { return false }
        let kinds: [FaultKind] = [
            .streamCut, .datagramCut, .deadConnection, .oneWayCut, .partition, .partialPartition, .flappingLink,
            .connectionDrop, .processCrash, .pause, .heartbeatLoss, .packetLoss, .clientDisconnect, .outage,
            .brokenLink, .distantNodes,
        ]
        return [.streamCut, .deadConnection, .outage, .brokenLink, .distantNodes].contains {
            self.schedule.model[$0] > 0
        }
            && FaultKind.allCases.allSatisfy { kinds.contains($0) || self.schedule.model[$0] == 0 }
    }

    /// After any other fault a node is back within two seconds, and mends what the others should have mended without it.
    func injectOutage(_ draw: inout Random) {
        guard self.present.allSatisfy({ $0.isRunning && $0.core!.reporter.isReady }) else { return }
        let absent = self.anyNode(&draw)
        for node in self.present where node === absent || draw.chance(1, in: 2) {
            var own = Random(seed: draw.next())
            self.after(draw.chance(1, in: 2) ? 0 : draw.below(.milliseconds(30))) { world in
                guard world.phase == .faults, node.isRunning else { return }
                world.kill(node, &own)
                guard node === absent else { return world.restart(node, &own) }
                world.after(Self.maxStandstill + .seconds(3), .start(node.index, life: node.life))
            }
        }
    }

    func watchService() throws {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(50)) { try $0.watchService() }
        let count = self.nodes.count
        func note(_ isSo: Bool, _ since: inout Nanoseconds?) { since = isSo ? since ?? self.now : nil }
        for node in self.nodes {
            note(node.isRunning && !node.isPaused, &self.service.runsSince[node.index])
            for other in self.nodes {
                let talks =
                    !self.network.isCut(node.index, other.index) && !self.network.isCut(other.index, node.index)
                note(talks, &self.service.talksSince[node.index * count + other.index])
                note(!talks, &self.service.cutSince[node.index * count + other.index])
            }
            if node.core?.reporter.isReady ?? false, node.core!.outages.outage == Outage(), node.core!.reachesMajority,
                self.nodes.allSatisfy({ self.service.talksSince[node.index * count + $0.index] != nil })
            {
                self.service.servedIn[node.index] = node.life
            }
            guard let commit = node.core?.inspect(.default)?.commit, commit > self.service.commit else { continue }
            self.service.commit = commit
            self.service.grewAt = self.now
        }
        try self.checkOutages()
        // An exchange takes several round trips, and a fail-over several exchanges.
        let maxStandstill = Self.maxStandstill + (self.schedule.model[.distantNodes] > 0 ? .seconds(3) : 0)
        guard self.now - self.service.grewAt > maxStandstill else { return }
        for members in 1..<(1 << count) where members.nonzeroBitCount * 2 > count {
            let nodes = self.nodes.indices.filter { members >> $0 & 1 == 1 }
            let since = nodes.flatMap { node in
                nodes.map { self.service.talksSince[node * count + $0] } + [self.service.runsSince[node]]
            }
            guard since.allSatisfy({ $0.map { self.now - $0 > maxStandstill } ?? false }) else { continue }
            throw Violation(
                .majorityServes,
                "nodes \(nodes.map { $0 + 1 }) could serve, and nothing was committed for "
                    + "\((self.now - self.service.grewAt) / 1_000_000) ms")
        }
    }
}
