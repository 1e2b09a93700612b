import AdminAPI
package import Telemetry

/// A server that can count its clients, for the console. Asked on the core loop, once a second.
package protocol CountingServer {
    var clientProtocol: ClientProtocol { get }
    /// The open connections that have logged in, by the name of their user.
    var clientsByUser: [String: Int] { get }
}

enum ClientCensus {
    /// A report, which is sent every second, has this many pairs of user and protocol. The smallest are left out.
    private static let maxRows = 100

    /// The largest counts first.
    static func take(of servers: [any CountingServer]) -> [NodeReport.Clients] {
        let rows = servers.flatMap { server in
            server.clientsByUser.map {
                NodeReport.Clients(user: $0.key, over: server.clientProtocol.rawValue, connections: $0.value)
            }
        }
        return Array(rows.sorted { ($1.connections, $0.user) < ($0.connections, $1.user) }.prefix(Self.maxRows))
    }
}
