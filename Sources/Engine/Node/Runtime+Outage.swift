import Catalog
import Logging
import NodeCore
import Replication

/// What a node tells clients and operators when it cannot serve: it is cut off, or its disk went back.
extension Runtime {
    func followOutage() {
        // A node that is starting answers `LOADING`, and its like.
        let outage = self.hasServed ? self.core.outages.outage : Outage()
        guard outage != self.outage else { return }
        if outage == Outage() {
            self.logger.notice("this node serves its clients again")
        } else if outage.isFenced {
            self.logger.error("another site has recovered from this cluster's archive: refusing all clients")
        } else {
            self.logger.warning(
                outage.isCutOff
                    ? "this node has lost its majority: refusing clients"
                    : "this node cannot reach a leader that other nodes reach: refusing that space's clients",
                metadata: ["spaces": "\(outage.spaces.count { $0 != .system })"])
        }
        self.outage = outage
        for server in self.servers { server.outageChanged(outage) }
    }

    /// What the operator can do for a node that waits because its disk went back; nil if it does not.
    var rollbackAdvice: String? {
        guard let status = self.core.proof.rollbackStatus else { return nil }
        guard !status.absent.isEmpty else {
            return status.mayContinue
                ? "it is comparing its logs with the other nodes'"
                : "too few nodes have their disks: `kintsugi recover` makes a new cluster from what is left"
        }
        let start = "start node \(status.absent.map { "\($0)" }.joined(separator: ", "))"
        return status.mayContinue
            ? "\(start), or continue without what only it has: `kintsugi resume --accept-loss`"
            : "\(start); if too many are permanently lost, `kintsugi recover` makes a new cluster from what is left"
    }
}
