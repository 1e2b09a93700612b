import Catalog
import Formats
import Journal
import Logging
import NIOCore
import NodeCore
import Replication
import Transport

extension Runtime {
    /// A recovery has replaced this node's cluster. The node tells its peers, which may not reach the recovered node.
    func wasFenced(by recovery: Incarnation, at host: NodeID) {
        guard !self.liftedFences.contains("\(recovery)") else { return }
        self.logger.error(
            "`kintsugi recover` has replaced this cluster: this node stops",
            metadata: ["peer": "\(host)", "recovery": "\(recovery)"])
        let notice = PeerMessage.history(HistoryMessage(.fenced(by: recovery, at: host)))
        for peer in self.core.peerWatch.histories.listeners { _ = self.transport.send(notice, to: peer) }
        self.transport.flush()
        self.end(.fenced(by: recovery, at: host))
    }

    /// The old hosts may have served before this node could be reached, which only their disks can tell.
    func hasFenced(_ node: NodeID) {
        self.begin()
        let action =
            "node \(node) of the cluster from before the recovery has returned, and was fenced: writes that it has acknowledged since are only on its disk"
        self.core.book.damaged(.rolledBack)
        self.core.book.repaired(.rolledBack, bytes: 0, action: action)
        self.core.book.repairedAll(.rolledBack)
        self.scheduleTurn()
    }

    /// A host that is linked to this node is of this cluster again, and so may be started like any other.
    func noteRejoined(_ node: NodeID) {
        guard self.recoveredHosts.remove(node) != nil else { return }
        self.serverLoop.execute { [path = self.directory.path] in DataDirectory.forgetRecoveredHost(node, at: path) }
    }
}

extension ServerError {
    static func fenced(_ directory: String) -> ServerError {
        ServerError(
            code: 73,
            message: """
                This node is fenced: `kintsugi recover` has replaced its cluster. The data in \(directory) is kept. To join \
                the recovered cluster, run `kintsugi node add HOST --out node.join` there, and `kintsugi setup --seed \
                node.join` here. If that recovery was a mistake, stop its nodes, and run `kintsugi unfence --dir \(directory)`.
                """)
    }
}
