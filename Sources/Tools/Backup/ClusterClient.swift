package import AdminAPI
package import BackupFormat
package import Client

/// The cluster that is backed up or restored, through its clients' ports.
///
/// A `ClientError` means that another try may succeed. Any other error is final.
package final class ClusterClient {
    struct Node {
        var id: Int
        var redis: HostPort
        var listeners: [String: String]

        func address(of service: String) -> HostPort? {
            guard var address = self.listeners[service].flatMap({ HostPort($0) }) else { return nil }
            if ["0.0.0.0", "::"].contains(address.host) { address.host = self.redis.host }
            return address
        }
    }

    /// For how long `retrying` repeats work whose node has failed, as in a restore. This outlasts a failover. Once the
    /// time is over and three attempts have been made, the command fails.
    private static let patience: UInt64 = 20_000_000_000
    let host: any JobHost
    private var view: ClusterView
    /// Those that answered last, the preferred one first.
    private(set) var nodes: [Node] = []

    var access: Access { self.view.access }

    package convenience init(_ view: ClusterView) throws { try self.init(view, on: SystemHost()) }

    init(_ view: ClusterView, on host: any JobHost) throws {
        self.host = host
        self.view = view
        self.refresh()
        try self.retrying { _ = try self.preferred() }
    }

    func refresh() {
        // Learns the addresses. Beside a quick node, a busy one needs more time than that call gives it.
        self.host.discover(&self.view)
        let statuses = self.view.addresses.compactMap { known -> (status: NodeStatus, address: HostPort)? in
            let reply = self.host.ask(known.address, .status, as: self.access, patience: 2000)
            return reply?.decoded(NodeStatus.self).map { ($0, known.address) }
        }
        // Shuffled, so that a second try may avoid the node that failed the first.
        self.nodes = statuses.shuffled().sorted { $0.status.state == .up && $1.status.state != .up }.map {
            Node(id: $0.status.id, redis: $0.address, listeners: $0.status.listeners ?? [:])
        }
    }

    func preferred() throws -> Node {
        guard let node = self.nodes.first else {
            throw ClientError(description: self.view.distrust?.message ?? "no node answers")
        }
        return node
    }

    /// Tries three times, and for as long as a failover may take.
    func retrying<Value>(_ body: () throws -> Value) throws -> Value {
        let deadline = self.host.now + Self.patience
        var attempts = 0
        while true {
            do { return try body() } catch let error as ClientError {
                attempts += 1
                guard Impatience.objection == nil else { throw error }
                guard attempts < 3 || self.host.now < deadline else { throw BackupError(error.description) }
                self.host.sleep(300_000_000)
                self.refresh()
            }
        }
    }

    /// For requests that may be repeated.
    package func ask<Response: Decodable>(_ request: AdminRequest, for type: Response.Type) throws -> Response {
        try self.retrying { try self.askOnce(request, for: type) }
    }

    func askOnce<Response: Decodable>(_ request: AdminRequest, at node: Node? = nil, for type: Response.Type) throws
        -> Response
    {
        let node = try node ?? self.preferred()
        let reply = self.host.ask(node.redis, request, as: self.access, patience: request.timeoutMilliseconds)
        if let response = reply?.decoded(type) { return response }
        guard let error = reply?.adminError else { throw ClientError(description: "node \(node.id) does not answer") }
        if error.code == .unknownRequest { throw BackupError("node \(node.id) is too old for backups: upgrade it") }
        if [.refused, .denied, .noLogin].contains(error.kind) { throw BackupError(error.message) }
        throw ClientError(description: error.message, cause: error)
    }

    /// A node brings its catalog up to date before it lists the spaces.
    func awaitCatalogs() {
        for node in self.nodes { _ = try? self.askOnce(.space(.list), at: node, for: SpaceList.self) }
    }

    /// Nil until the cluster's first backup or schedule.
    package func history() throws -> HistoryName? {
        let status = try self.ask(.backup(.status), for: BackupStatus.self)
        guard status.version > 0 else { return nil }
        return HistoryName(ofCluster: try self.ask(.report, for: NodeReport.self).cluster, status)
    }

    /// With the memory that a cache takes, which its stream does not tell.
    func sized(_ definition: SpaceDefinition) -> SpaceDefinition {
        var sized = definition
        if definition.kind == .cache { sized.bytes = try? self.space(named: definition.name)?.bytes }
        return sized
    }

    func space(named name: String, at node: Node? = nil) throws -> SpaceInfo? {
        func ask(_ request: SpaceRequest) throws -> SpaceInfo? {
            try self.askOnce(.space(request), at: node, for: SpaceList.self).spaces.first { $0.name == name }
        }
        // A node of an earlier release only lists all.
        do { return try ask(.find(name: name)) } catch is BackupError { return try ask(.list) }
    }

    /// Sends the request that `change` makes of the current status, again if another change came first.
    ///
    /// - Returns: nil if `change` does.
    @discardableResult
    package func changeStatus(_ change: (BackupStatus) -> BackupRequest?) throws -> BackupStatus? {
        try self.retrying {
            let request = change(try self.askOnce(.backup(.status), for: BackupStatus.self))
            return try request.map { try self.askOnce(.backup($0), for: BackupStatus.self) }
        }
    }
}
