import AdminAPI

/// The questions of an ordinary day, answered from the nodes' reports. `openapi.yaml` describes the fields.
struct Daily: Encodable {
    struct NodeCertificate: Encodable {
        var node: Int
        /// Absent if clients speak plain text, or the node has none that it can use.
        var certificate: NodeStatus.Certificate?
        var is_lacking: Bool
    }

    /// One user's connections to all nodes.
    struct User: Encodable, Equatable {
        var user: String
        /// By protocol.
        var connections: [String: Int]
        var nodes: [Int]
    }

    struct SlowRequest: Encodable {
        var node: Int
        var request: NodeReport.SlowRequest
    }

    private static let maxSlowRequests = 10

    var time: Int
    var backups: NodeReport.Backups?
    var certificates: [NodeCertificate]
    var clients: [User]
    /// Set if the viewer is no administrator, and so sees only its own connections.
    var only_user: String?
    var slowest: [SlowRequest]
    /// The nodes whose clients, certificates and requests are not known.
    var unreported: [Int]

    /// - Parameters:
    ///   - user: the viewer; nil for an administrator.
    ///   - time: in seconds since 1970.
    init(_ own: NodeReport, peers: [NodeReport], for user: String?, time: Int) {
        let reports = ([own] + peers).map { $0.visible(to: user) }.sorted { $0.status.id < $1.status.id }
        self.time = time
        self.backups = own.backups
        self.certificates = reports.map(\.status).map {
            NodeCertificate(node: $0.id, certificate: $0.certificate, is_lacking: $0.lacks_certificate == true)
        }
        self.clients = Self.users(in: reports)
        self.only_user = user
        let slow = reports.flatMap { report in
            (report.slowest ?? []).map { SlowRequest(node: report.status.id, request: $0) }
        }
        self.slowest = Array(slow.sorted { $0.request.ms > $1.request.ms }.prefix(Self.maxSlowRequests))
        self.unreported = own.nodes.map(\.id).filter { id in
            !reports.contains { $0.status.id == id && $0.clients != nil }
        }
    }

    private static func users(in reports: [NodeReport]) -> [User] {
        var users: [String: User] = [:]
        for report in reports {
            for row in report.clients ?? [] {
                var user = users[row.user] ?? User(user: row.user, connections: [:], nodes: [])
                user.connections[row.protocol, default: 0] += row.connections
                if user.nodes.last != report.status.id { user.nodes.append(report.status.id) }
                users[row.user] = user
            }
        }
        return users.values.sorted { $0.user < $1.user }
    }
}
