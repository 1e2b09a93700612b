import AdminAPI
import Client
import Glibc
import LocalCluster
import Platform

extension LocalCluster {
    /// Who leads the default space, as soon as somebody does and all nodes are up; nil where that takes longer.
    func awaitLeader(seconds: Double) -> Int? {
        let deadline = monotonicNow() + UInt64(seconds * 1e9)
        while monotonicNow() < deadline {
            var view = ClusterView(self)
            let statuses = view.statuses()
            if statuses.allSatisfy({ $0.state == "up" }), let leader = ClusterView.leader(of: "default", in: statuses) {
                return leader
            }
            usleep(20_000)
        }
        return nil
    }

    func incidents() -> [IncidentInfo] {
        var view = ClusterView(self)
        guard let text = view.incidentsJSON() else { return [] }
        return AdminJSON.decode(IncidentList.self, from: text)?.incidents ?? []
    }

    /// The node's incident since `instant` that the body wants, once it is closed; nil where that takes longer.
    func awaitClosed(
        _ node: Int, since instant: String, seconds: Double,
        where isWanted: (IncidentInfo) -> Bool = { _ in true }
    ) -> IncidentInfo? {
        let deadline = monotonicNow() + UInt64(seconds * 1e9)
        while monotonicNow() < deadline {
            let found = self.incidents().last { $0.node == node && $0.detected >= instant && isWanted($0) }
            if let found, found.state == "closed" { return found }
            usleep(50_000)
        }
        return nil
    }
}
