import AdminAPI
import Telemetry

/// `/syncedz`: the node is ready, and its replicas have come to count since its start, so another node may be stopped.
///
/// Kubernetes also routes clients by it. So one space's trouble, which all nodes may share, must not fail it for good.
struct SyncProbe {
    /// In nanoseconds. A space that has no leader for so long is not just electing one.
    private static let patience: UInt64 = 10_000_000_000

    private var hasCounted = false
    private var leaderlessSince: UInt64?

    mutating func answer(_ readiness: Probe, _ report: NodeReport?, now: UInt64) -> Probe {
        guard readiness.ok, let report, !self.hasCounted else { return readiness }
        let state = report.nodes.first { $0.id == report.status.id }?.state ?? .joining
        let isMember = state != .joining && !report.new_disks.contains(report.status.id)
        self.hasCounted = isMember && ![.starting, .recovering].contains(state)
        // Nobody can catch up with a space that is down.
        let leaderless = report.spaces.flatMap { $0.shards ?? [$0] }.filter { $0.leader == nil }.map(\.name)
        let isCopying = report.status.groups.contains { $0.role == .learner && !leaderless.contains($0.group) }
        self.leaderlessSince = isMember && !isCopying && !leaderless.isEmpty ? self.leaderlessSince ?? now : nil
        if self.hasCounted || now - (self.leaderlessSince ?? now) >= Self.patience { return readiness }
        var probe = readiness
        (probe.ok, probe.reason, probe.progress) = (false, "the node's replicas do not count yet", report.progress)
        return probe
    }
}
