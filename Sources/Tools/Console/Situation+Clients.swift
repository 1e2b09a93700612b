import AdminAPI

/// What the clients meet with, whatever the state of the replicas.
extension Situation {
    var findingsOnClients: [Verdict.Finding] { self.reports.flatMap(self.findingsOnClients(of:)) }

    /// The spaces whose requests keep failing at a node that still takes clients.
    var refusedSpaces: [String] {
        let services = self.reports.filter { $0.not_ready == nil }.compactMap(\.service)
        return Set(services.filter { $0.diversion == nil }.flatMap(\.refused)).sorted()
    }

    private func findingsOnClients(of report: NodeReport) -> [Verdict.Finding] {
        guard let service = report.service, report.not_ready == nil else { return [] }
        let node = "node \(report.status.id)"
        var findings: [Verdict.Finding] = []
        // Other findings name the spaces that it knows it cannot serve.
        let refused = service.refused.filter { report.status.unserved?.contains($0) != true }
        if !refused.isEmpty {
            findings.append(.init("requests for \(listed(refused)) keep failing or waiting at \(node)", of: .clients))
        }
        if let reason = service.diversion {
            findings.append(.init("\(node) sends its clients elsewhere", of: .clients, evidence: reason))
        }
        if !service.limited.isEmpty {
            findings.append(
                .init("\(node) keeps refusing writes to \(listed(service.limited)) at a size limit", of: .clients))
        }
        if !service.crowded.isEmpty {
            let remedy = Answer(
                title: "Close connections to \(node)",
                detail: "The console's page Daily counts them by user. For Redis, you can also raise max-clients.")
            let problem = "\(node) has too many \(listed(service.crowded)) connections, and refuses new ones"
            findings.append(.init(problem, of: .clients, remedy: remedy))
        }
        return findings
    }

    var findingsOnAddress: [Verdict.Finding] {
        guard let address = self.reports.lazy.compactMap(\.status.floating_address).first else { return [] }
        let holders = self.nodes.filter { $0.holds_address == true }.map(\.id)
        if holders.count > 1 {
            let remedy = Answer(
                title: "Let VRRP pass between the hosts", detail: "It is IP protocol 112, sent by multicast.",
                runbook: .floatingAddress)
            let names = holders.map { "\($0)" }.joined(separator: ", ")
            return [.init("nodes \(names): each holds \(address)", of: .address, remedy: remedy)]
        }
        // A node that has sent no report may hold it.
        let areAllKnown = self.nodes.allSatisfy { $0.resources != nil || [.down, .joining].contains($0.state) }
        guard holders.isEmpty, areAllKnown, !self.servingPeers.isEmpty || self.own.not_ready == nil else { return [] }
        let remedy = Answer(
            title: "Check the service kintsugi-address on each host",
            detail: "Until a host takes the address, only the nodes' own addresses work.",
            command: "journalctl --unit kintsugi-address", runbook: .floatingAddress)
        return [.init("no node holds the floating address \(address)", of: .address, remedy: remedy)]
    }
}
