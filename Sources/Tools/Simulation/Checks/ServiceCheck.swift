import NodeCore
import Replication

/// Where the network alone goes wrong, or processes, writes go on within a bound wherever a majority of the nodes runs and its members can
/// talk to each other: whatever the leader's own network does, and whatever the others' heartbeats say.
final class ServiceCheck: WorldPart {
    /// Since when each node runs, and each pair can talk, both ways.
    private var runsSince: [Nanoseconds?]
    private var talksSince: [Nanoseconds?]
    private var cutSince: [Nanoseconds?]
    /// The last life of each node in which it was ready.
    private var servedIn: [Int]
    /// The highest commit index of the default group that was seen, and when it last grew.
    private var commit: LogIndex = 0
    private var grewAt: Nanoseconds = 0

    override init(_ world: World) {
        let nodes = world.options.nodes
        self.runsSince = Array(repeating: nil, count: nodes)
        self.talksSince = Array(repeating: nil, count: nodes * nodes)
        self.cutSince = Array(repeating: nil, count: nodes * nodes)
        self.servedIn = Array(repeating: 0, count: nodes)
        super.init(world)
    }

    /// A second and a half of waiting on a link that loses packets, then elections, one of them split or two.
    static let maxStandstill = Nanoseconds.seconds(5)

    /// Disks that are slow or sick, and states that are made anew, have their own patience.
    var isOn: Bool {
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

    func watch() throws {
        guard self.phase == .faults else { return }
        self.after(.milliseconds(50)) { try self.watch() }
        let count = self.nodes.count
        func note(_ isSo: Bool, _ since: inout Nanoseconds?) { since = isSo ? since ?? self.now : nil }
        for node in self.nodes {
            note(node.isAwake, &self.runsSince[node.index])
            for other in self.nodes {
                let talks =
                    !self.world.network.isCut(node.index, other.index)
                    && !self.world.network.isCut(other.index, node.index)
                note(talks, &self.talksSince[node.index * count + other.index])
                note(!talks, &self.cutSince[node.index * count + other.index])
            }
            if node.core?.health.isReady ?? false, node.core!.outages.outage == Outage(), node.core!.reachesMajority,
                self.nodes.allSatisfy({ self.talksSince[node.index * count + $0.index] != nil })
            {
                self.servedIn[node.index] = node.life
            }
            guard let commit = node.core?.inspect(.default)?.commit, commit > self.commit else { continue }
            self.commit = commit
            self.grewAt = self.now
        }
        try self.checkOutages()
        // An exchange takes several round trips, and a fail-over several exchanges.
        let maxStandstill = Self.maxStandstill + (self.schedule.model[.distantNodes] > 0 ? .seconds(3) : 0)
        guard self.now - self.grewAt > maxStandstill else { return }
        for members in 1..<(1 << count) where members.nonzeroBitCount * 2 > count {
            let nodes = self.nodes.indices.filter { members >> $0 & 1 == 1 }
            let since = nodes.flatMap { node in
                nodes.map { self.talksSince[node * count + $0] } + [self.runsSince[node]]
            }
            guard since.allSatisfy({ $0.map { self.now - $0 > maxStandstill } ?? false }) else { continue }
            throw Violation(
                .majorityServes,
                "nodes \(nodes.map { $0 + 1 }) could serve, and nothing was committed for "
                    + "\((self.now - self.grewAt) / 1_000_000) ms")
        }
    }

    /// Where only links go wrong: no node that reaches all others turns its clients away, and a node that has reached nobody for
    /// five seconds does.
    private func checkOutages() throws {
        let count = self.nodes.count
        func hasLasted(_ since: Nanoseconds?) -> Bool { since.map { self.now - $0 > .seconds(5) } ?? false }
        for node in self.nodes where hasLasted(self.runsSince[node.index]) && count > 1 {
            let others = self.nodes.filter { $0 !== node }
            let isAlone = others.allSatisfy { hasLasted(self.cutSince[node.index * count + $0.index]) }
            let reachesAll = others.allSatisfy {
                hasLasted(self.talksSince[node.index * count + $0.index])
                    && hasLasted(self.runsSince[$0.index])
            }
            let isTurningAway = node.core!.outages.outage.affects(.default) && self.options.bug != .keepsClients
            if isAlone, !isTurningAway, self.servedIn[node.index] == node.life {
                throw Violation(.cutOffNodesRefuse, "node \(node.number) reaches nobody, and keeps its clients")
            }
            if reachesAll, isTurningAway {
                throw Violation(.majorityServes, "node \(node.number) reaches all others, and turns its clients away")
            }
        }
    }
}
