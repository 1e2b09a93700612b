package import Catalog
package import Replication

/// Each node keeps its own `Layout.Site` in the catalog up to date.
extension NodeCore {
    package var layout: Layout { self.catalog.layout }

    /// Whether all nodes know zones and balancing.
    package var mayBalance: Bool { self.hasAgreed(on: .balancing) }

    /// This node has a zone, and some node that is up has not reported yet.
    package var awaitsZones: Bool {
        self.configuration.zone != .unnamed && self.mayBalance
            && self.nodes.contains { self.isUp($0.node) && self.layout.sites[$0.node] == nil }
    }

    /// The voters by zone. Empty if none has a zone.
    package var zones: [(name: String, nodes: [NodeID])] {
        Zone.domains(of: self.nodes.map(\.node), by: self.layout.zone)
    }

    /// A new zone or relay address is reported at once, and all else at the end of a window.
    func considerSite(by rules: BalanceRules) {
        let me = self.configuration.me.node
        let reported = self.layout.sites[me]
        let isWindowOver = self.now - self.balancer.reportedAt >= rules.window
        let hasNewAddress = (reported?.relayHost ?? "", reported?.relayPort ?? 0) != self.relayAddress
        guard isWindowOver || hasNewAddress || self.layout.zone(of: me) != self.configuration.zone,
            self.system.origin.isEmpty,
            self.system.servedBy != nil, self.catalog.register[me] != nil
        else { return }
        var site = Layout.Site(zone: self.configuration.zone, maxMemory: self.memoryLimit)
        site.isImpeded = !self.takesWrites(me) || self.clockAhead != nil || self.slowDisk.isSlow
        (site.relayHost, site.relayPort) = self.relayAddress
        // Three significant bits, so that it seldom changes.
        let free = self.room.available(for: .contents)
        let noise = max(0, Int.bitWidth - free.leadingZeroBitCount - 3)
        site.freeDisk = (free >> noise) << noise
        for node in self.peerNodes {
            site.distances[node] = self.balancer.survey.distance(to: node, reported: reported?.distances[node])
        }
        self.balancer.reportedAt = self.now
        guard site != reported else { return }
        let system = self.wake(.system)!
        CatalogCommand.layout(.report(me, site)).encoded().withUnsafeBytes {
            system.origin.append($0, for: 0, now: self.now)
        }
        self.effects.wantsTurn = true
    }
}
