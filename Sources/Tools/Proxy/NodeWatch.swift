import Client
import NIOCore
import Platform
import ProxyRouting
import RedisProxy
import Replication

extension Instant {
    static var current: Instant { Instant(nanoseconds: monotonicNow()) }
}

/// Watches all nodes, with one connection to each, and learns of further nodes from them. `NodeChoice` decides.
final class NodeWatch {
    /// More than any cluster has.
    private static let maxNodes = 256

    let loop: any EventLoop
    private let log: (String) -> Void
    private(set) var access: ClusterAccess
    private(set) var choice: NodeChoice<HostPort>
    private(set) var changeCount = 0
    private var probes: [NodeProbe] = []
    /// The node that the log has named last.
    private var announced: HostPort?

    init(_ access: ClusterAccess, on loop: any EventLoop, log: @escaping (String) -> Void) {
        self.loop = loop
        self.log = log
        self.access = access
        self.choice = NodeChoice(access.nodes)
        self.followNodes()
    }

    func replaceAccess(by access: ClusterAccess) {
        self.access = access
        self.followNodes()
    }

    func tick(now: Instant) {
        self.choice.tick(now: now)
        for probe in self.probes { probe.tick(now: now) }
        self.announceChange()
    }

    // MARK: For clients

    /// Where a client's next link goes. Nil while no node is known to have a listener for the service.
    ///
    /// - Parameter space: the name of the client's space, if it is known. Its leader's node is preferred.
    /// - Parameter last: the node of the client's last link, which has ended.
    func destination(for service: ProxyService, space: String?, after last: HostPort?) -> Destination? {
        let leader = space.flatMap(self.leader(of:))
        let node = self.choice.node(after: last, preferring: leader) { self.address(of: $0, for: service) != nil }
        guard let node, let address = self.address(of: node, for: service) else { return nil }
        return Destination(node: node, address: address)
    }

    /// Nil if the node has no listener for the service, or has not answered yet.
    func address(of node: HostPort, for service: ProxyService) -> HostPort? {
        self.probes.first { $0.node == node }?.address(for: service)
    }

    /// The node that is well, and has said within the last second that it leads the space.
    func leader(of space: String) -> HostPort? {
        self.probes.first { $0.ledSpaces.contains(space) && self.choice.isWell($0.node) }?.node
    }

    // MARK: From the probes

    func noteStopping(_ node: HostPort) {
        self.choice.noteStopping(node)
        self.announceChange()
    }

    func noteServing(_ node: HostPort) {
        self.choice.noteServing(node)
        self.announceChange()
    }

    func noteFailure(of node: HostPort, isAlive: Bool) {
        self.choice.noteFailure(of: node, isAlive: isAlive)
        self.announceChange()
    }

    func noteRefusal(by node: HostPort, _ reason: String) { self.log("\(node.text) refuses the proxy: \(reason)") }

    /// The nodes of the file always stay. Another one stays while any node that answers lists it.
    func followNodes() {
        var nodes: [HostPort] = []
        for node in self.access.nodes + self.probes.flatMap(\.peers) where !nodes.contains(node) {
            if nodes.count < Self.maxNodes { nodes.append(node) }
        }
        for probe in self.probes where !nodes.contains(probe.node) { probe.stop() }
        self.probes = nodes.map { node in self.probes.first { $0.node == node } ?? NodeProbe(of: node, for: self) }
        self.choice.replaceNodes(by: nodes)
    }

    private func announceChange() {
        let current = self.choice.current
        guard current != self.announced, self.choice.isWell(current) else { return }
        if let former = exchange(&self.announced, with: current) {
            self.changeCount += 1
            self.log("using node \(current.text) instead of \(former.text)")
        } else {
            self.log("using node \(current.text)")
        }
    }
}
