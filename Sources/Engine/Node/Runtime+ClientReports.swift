import Formats
import NodeCore
import Replication
import Transport

/// Reports of the floating address's clients travel on the peer connections. The core has no part in them.
extension Runtime {
    func beginClientReports(to hello: Hello) {
        guard hello.highestVersion >= Feature.clientReports.version else { return }
        self.configuration.addressClients?.withLock { $0.connect(hello.member.node) }
    }

    func endClientReports(to node: NodeID) { self.configuration.addressClients?.withLock { $0.disconnect(node) } }

    func receive(_ report: ClientReport, from node: NodeID) {
        self.configuration.addressClients?.withLock { $0.receive(report, from: node) }
    }

    func sendClientReports() {
        guard let register = self.configuration.addressClients else { return }
        register.withLock { $0.sendOwedReports { self.transport.send(.clients($0), to: $1) } }
        self.transport.flush()
    }
}
