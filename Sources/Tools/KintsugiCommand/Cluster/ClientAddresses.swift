import AdminAPI
import Client

/// Where clients on other machines reach the nodes.
struct ClientAddresses {
    var nodes: [NodeInfo]
    var statuses: [NodeStatus]

    /// The Redis address that a node gives for itself, or else the one at which it was asked.
    static func advertised(by asked: HostPort, as access: Access) -> HostPort {
        let report = ClusterView.ask(asked, .report, as: access)?.decoded(NodeReport.self)
        let own = report?.nodes.first { $0.id == report?.status.id }
        return own.flatMap { HostPort($0.redis) }.flatMap { $0.isWildcard ? nil : $0 } ?? asked
    }

    var staying: [NodeInfo] { self.nodes.filter { $0.state != .draining } }

    /// Of the nodes that stay, those that are up first.
    ///
    /// - Parameter service: redis, or the name of another listener.
    func all(for service: String) -> [HostPort] {
        (self.staying.filter { $0.state == .up } + self.staying.filter { $0.state != .up }).compactMap {
            self.address(of: $0, for: service)
        }
    }

    /// A node that is down is taken to have its ports like one that is up.
    func address(of node: NodeInfo, for service: String) -> HostPort? {
        let model = self.nodes.first { self.listeners(of: $0) != nil }
        guard var address = HostPort(node.redis) ?? Self.guessedRedis(of: node, like: model) else { return nil }
        if address.isWildcard, let peer = HostPort(node.peer) { address.host = peer.host }
        guard service != "redis" else { return address }
        if let listeners = self.listeners(of: node) {
            guard var listener = listeners[service].flatMap({ HostPort($0) }) else { return nil }
            if listener.isWildcard { listener.host = address.host }
            return listener
        }
        guard let model, let listener = self.listeners(of: model)?[service].flatMap({ HostPort($0) }),
            let redis = HostPort(model.redis)
        else { return nil }
        address.port += listener.port - redis.port
        return address
    }

    private func listeners(of node: NodeInfo) -> [String: String]? {
        self.statuses.first { $0.id == node.id }?.listeners
    }

    private static func guessedRedis(of node: NodeInfo, like model: NodeInfo?) -> HostPort? {
        guard var address = HostPort(node.peer), let model, let redis = HostPort(model.redis),
            let peer = HostPort(model.peer)
        else { return nil }
        address.port += redis.port - peer.port
        return address
    }
}
