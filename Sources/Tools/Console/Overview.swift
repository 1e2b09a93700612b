package import AdminAPI
import Client

/// The cluster as one node sees it, with details from the peers that answered. `openapi.yaml` describes the fields.
package struct Overview: Encodable, Sendable {
    struct Node: Encodable, Sendable {
        var id: Int
        var state: NodeState
        var address: String
        var console: String?
        var leads: [String]
        var silence_ms: Int?
        var behind_entries: UInt64?
        var resources: NodeReport.Resources?
        var progress: NodeReport.Progress?
        var certificate_expires: String?
        var zone: String?
        /// Missing without a floating address, or without a report.
        var holds_address: Bool?
    }

    struct Space: Encodable, Equatable, Sendable {
        var name: String
        var kind: KindName
        var strategy: StrategyName
        var nodes: [Int]
        var leader: Int?
        var keys: Int?
        var bytes: Int
        var disk_bytes: Int?
        var max_disk: Int?
        var failures_tolerated: Int
        var critical_zones: [String]?
        /// Of a space of kind `postgres`.
        var standbys: [Standby]?
    }

    struct Standby: Encodable, Equatable, Sendable {
        var node: Int
        var flush_lag_bytes: UInt64
        var replay_lag_bytes: UInt64

        /// Nil unless the copy streams.
        init?(_ copy: PostgresInfo.Copy) {
            guard let flush = copy.flush_lag_bytes, let replay = copy.replay_lag_bytes else { return nil }
            self.node = copy.node
            self.flush_lag_bytes = flush
            self.replay_lag_bytes = replay
        }
    }

    var cluster: String
    var node: Int
    var time: Int
    var summary: Summary
    var nodes: [Node]
    var spaces: [Space]
    var data: [ScrubStatus]
    var load: NodeReport.Load
    var last_hour: [NodeReport.Load]
    /// Absent without a continuous schedule.
    var archive: NodeReport.Archive?
    /// Nil in an event, if they are the same as in the one before.
    var incidents: [LedgerEntry]?
    package let verdict: Verdict
    let zoneTolerance: String?

    private enum CodingKeys: CodingKey {
        case cluster, node, time, summary, nodes, spaces, data, load, last_hour, archive, incidents
    }

    /// - Parameters:
    ///   - peers: current reports of other nodes.
    ///   - outdated: the last reports of nodes that no longer answer.
    ///   - time: in seconds since 1970.
    package init(
        _ own: NodeReport, peers: [NodeReport], outdated: [NodeReport] = [], incidents: [LedgerEntry]?, time: Int
    ) {
        let peers = peers.filter { $0.status.id != own.status.id }
        let up = (own.status.peers ?? []).filter(\.up).map(\.id)
        // A peer that answers although this node cannot reach it is partitioned, has a stuck disk, or has only just failed.
        let current = [own] + peers.filter { up.contains($0.status.id) || !$0.has_majority || $0.status.disk == .stuck }
        let all = [own] + peers + outdated
        self.cluster = own.cluster
        self.node = own.status.id
        self.time = time
        self.nodes = own.nodes.map { info in
            var node = Node(info, seenBy: own, report: current.first { $0.status.id == info.id })
            node.console =
                all.first { $0.status.id == info.id }.map(\.console) ?? Self.defaultConsole(of: info, like: own)
            return node
        }
        self.spaces = Self.spaces(of: own)
        self.archive = own.backups?.archive
        self.data = own.nodes.map { info in
            current.first { $0.status.id == info.id }?.scrub ?? ScrubStatus(id: info.id, state: .unknown)
        }
        self.load = Self.sum(current.map(\.load), time: time)
        let minutes = Dictionary(grouping: all.flatMap(\.last_hour).filter { $0.time > time - 3600 }, by: \.time)
        self.last_hour = minutes.map { Self.sum($0.value, time: $0.key) }.sorted { $0.time < $1.time }
        self.incidents = incidents
        self.zoneTolerance = own.spaces.zoneTolerance
        let situation = Situation(
            own: own, reports: current, witnesses: [own] + peers, nodes: self.nodes, spaces: self.spaces,
            incidents: incidents?.withDistinctFailovers ?? [], knowsLedger: incidents != nil)
        self.verdict = situation.verdict
        self.summary = situation.summary(with: self.verdict)
    }

    static func spaces(of report: NodeReport) -> [Space] {
        let unserved = Set(report.unservedSpaces)
        return report.spaces.map { space in
            Space(
                name: space.name, kind: space.kind, strategy: space.strategy, nodes: space.nodes, leader: space.leader,
                keys: space.keys, bytes: space.bytes, disk_bytes: space.disk_bytes, max_disk: space.max_disk,
                failures_tolerated: unserved.contains(space.name) ? -1 : space.survives,
                critical_zones: space.critical_zones, standbys: space.postgres?.copies.compactMap(Standby.init))
        }
    }

    private static func defaultConsole(of node: NodeInfo, like own: NodeReport) -> String? {
        HostPort(node.redis).map {
            ConsoleOptions.url(
                host: $0.host, port: $0.port + ConsoleOptions.portOffset, isEncrypted: own.status.certificate != nil)
        }
    }

    /// Percentiles do not add up, so the slowest node's stands for all.
    private static func sum(_ loads: [NodeReport.Load], time: Int) -> NodeReport.Load {
        loads.reduce(into: NodeReport.Load(time: time)) { sum, load in
            sum.requests_per_second += load.requests_per_second
            sum.errors_per_second += load.errors_per_second
            sum.p99_ms = max(sum.p99_ms, load.p99_ms)
        }
    }
}

extension Overview.Node {
    fileprivate init(_ info: NodeInfo, seenBy own: NodeReport, report: NodeReport?) {
        let isUp = own.status.peers?.first { $0.id == info.id }?.up ?? true
        let leads = own.spaces.flatMap(\.parts).filter { $0.leader == info.id }.map(\.name)
        self.init(
            id: info.id, state: isUp || info.state == .joining ? info.state : .down, address: info.peer, leads: leads)
        self.zone = info.zone
        if !isUp { self.silence_ms = own.silence_ms[info.id] }
        guard let report else { return }
        if report.status.state != .up { self.state = report.status.state }
        self.behind_entries = report.status.groups.map { $0.commit - min($0.commit, $0.applied) }.max()
        if !report.isInferred { self.resources = report.resources }
        self.progress = report.progress
        self.holds_address = report.host?.holds_address
        self.certificate_expires = report.status.certificate?.expires
    }
}

extension NodeReport {
    /// A command made it from the node's status, so it knows nothing of disk, memory or backups.
    package var isInferred: Bool { self.cluster.isEmpty }
}
