import Accounts
import Node
import Telemetry

extension RedisFrontEnd: CountingServer {
    var clientProtocol: ClientProtocol { .redis }

    var clientsByUser: [String: Int] {
        var counts: [String: Int] = [:]
        for connection in self.server.connections.values where connection.isAuthenticated {
            counts[connection.state.user?.name ?? Account.defaultName, default: 0] += 1
        }
        return counts
    }
}
