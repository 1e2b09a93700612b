import AdminAPI
import Catalog
import Formats
import NodeCore
import Replication
import Telemetry

/// The one judgement of whether clients should come to this node (docs/decisions/0084-one-judge-of-health.md).
extension Runtime {
    /// A space that is unavailable is no reason: it is so on every node, and the others still serve.
    func whyNotReady(hasMajority: Bool) -> String? {
        if self.monitoring.isStopping { return "the node is stopping" }
        if self.core.proof.refusesToFound { return "the node has served before, and its data directory is empty" }
        if let advice = self.rollbackAdvice { return "the node's disk is an older copy: \(advice)" }
        guard hasMajority else { return "the node cannot reach a majority" }
        return self.hasServed ? nil : "the node is loading its data"
    }

    /// - Parameter report: this node's, complete but for the result.
    func clientService(by report: NodeReport) -> ClientService {
        let judge = self.core.health.clients
        func name(_ group: GroupID) -> [String] { self.core.spaces.filter { $0.group.id == group }.map(\.name) }
        var service = ClientService()
        for hardship in judge.hardships {
            switch hardship {
            case .noService(let group): service.refused += name(group)
            case .limit(let group): service.limited += name(group)
            case .connections(let name): service.crowded.append(name)
            }
        }
        service.diversion = Self.whyUnfit(report)
        if service.diversion == nil, judge.yields {
            service.diversion = "the node refuses requests that another node would serve"
        }
        return service
    }

    /// Tells the core what only the shell knows of the clients' prospects.
    func reviewClients(by report: NodeReport, _ monitor: NodeMonitor) {
        for port in monitor.takeCrowdedPorts() { self.core.desk.service.refusedConnection(over: port.rawValue) }
        let unserved = Set(report.status.unserved ?? [])
        var offer = ServiceOffer()
        offer.takesClients = report.not_ready == nil && Self.whyUnfit(report) == nil
        offer.mayHoldAddress = report.host?.awaits_address == true
        offer.hasBadDisk =
            report.status.state == .sick || report.status.is_disk_slow == true || report.fails_snapshots == true
        offer.unserved = Set(self.core.spaces.filter { unserved.contains($0.name) }.map(\.group.id))
        self.core.health.clients.review(offer)
    }

    func followFloatingAddress() {
        guard self.configuration.floatingAddress != nil else { return }
        self.core.health.address.isHeld = self.configuration.monitor?.host.holds_address == true
    }

    /// With these faults a node would refuse its clients or keep them waiting, so it does not wait for proof.
    private static func whyUnfit(_ report: NodeReport) -> String? {
        if report.backups?.is_fenced == true { return "another site has taken over" }
        if report.status.lacks_certificate == true { return "the node has no usable certificate" }
        if report.new_disks.contains(report.status.id) { return "the node's new disk is being filled" }
        return report.status.disk == .stuck ? "the node's disk is stuck" : nil
    }
}
