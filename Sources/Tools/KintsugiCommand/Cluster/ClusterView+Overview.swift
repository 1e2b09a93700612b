import AdminAPI
import Client
import Console
import Glibc

extension ClusterView {
    /// What the console of a serving node would show, or else that of any node. Nil if none has answered.
    ///
    /// - Parameter statuses: from this view's last call of `statuses`.
    func overview(of statuses: [NodeStatus], ledger: [LedgerEntry]?) -> Overview? {
        let fetched = self.reports()
        let reports = statuses.filter { !$0.groups.isEmpty || $0.peers != nil }.map { status in
            guard var report = fetched.first(where: { $0.status.id == status.id }) else {
                return NodeReport(inferredFrom: status, among: statuses)
            }
            // So that the verdict agrees with the table beside it.
            report.status = status
            return report
        }
        let byDetail = reports.filter { !$0.isInferred } + reports.filter(\.isInferred)
        guard let own = byDetail.first(where: { $0.not_ready == nil }) ?? byDetail.first else { return nil }
        return Overview(own, peers: reports, incidents: ledger, time: time(nil))
    }

    /// The latest incidents, from a node that is up if one answers. Nil for releases before 41717ba.
    func ledger(by statuses: [NodeStatus]) -> [LedgerEntry]? {
        let up = statuses.filter { $0.state == .up }.map(\.id)
        guard let node = self.answering.first(where: { up.contains($0.id) }) ?? self.answering.first else { return nil }
        return Self.ask(node.address, .latestIncidents, as: self.access)?.text.flatMap { LedgerEntry.list($0.utf8) }
    }
}

extension NodeReport {
    /// For a node that has sent only its status, as releases before 41717ba do.
    fileprivate init(inferredFrom status: NodeStatus, among all: [NodeStatus]) {
        var status = status
        status.unserved = status.unserved ?? all.withoutLeader
        let nodes = all.map {
            NodeInfo(id: $0.id, state: $0.state, peer: "its peer port", redis: "", spaces: 1, leads: 0)
        }
        let names = status.spaces ?? status.groups.map(\.group).filter { $0 != "system" }
        let spaces = names.map {
            SpaceInfo(
                name: $0, kind: KindName(""), strategy: StrategyName(""), copies: 0, min_copies: 0, nodes: [], bytes: 0,
                survives: -1)
        }
        self.init(
            cluster: "", status: status, nodes: nodes, spaces: spaces,
            scrub: ScrubStatus(id: status.id, state: .unknown))
        self.has_majority = !all.withoutLeader.contains("system") && status.state != .cutOff
        self.not_ready = self.has_majority ? nil : "the node cannot reach a majority"
    }
}
