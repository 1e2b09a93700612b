import Formats
import Logging
import NodeCore
import Replication
import Transport

extension Runtime {
    /// A recovery has replaced this node's cluster. The node tells its peers, which may not reach the recovered node.
    func wasFenced(by recovery: Incarnation, saidBy node: NodeID) {
        guard !self.liftedFences.contains("\(recovery)") else { return }
        self.logger.error(
            "`kintsugi recover` has replaced this cluster: this node stops",
            metadata: ["peer": "\(node)", "recovery": "\(recovery)"])
        let notice = PeerMessage.history(HistoryMessage(.fenced(by: recovery)))
        for peer in self.core.peerWatch.histories.listeners { _ = self.transport.send(notice, to: peer) }
        self.transport.flush()
        self.end(.fenced(by: recovery))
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
