import ByteText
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
    let loop: any EventLoop
    private let log: (String) -> Void
    private(set) var access: ClusterAccess
    private(set) var choice: NodeChoice<HostPort>
    private(set) var changeCount = 0
    private var probes: [NodeProbe] = []
    private var memory: ProxyMemory
    /// What the state file has, or would have if it could be written.
    private var saved: ProxyMemory
    /// The node that the log has named last.
    private var announced: HostPort?

    init(_ access: ClusterAccess, on loop: any EventLoop, log: @escaping (String) -> Void) {
        self.loop = loop
        self.log = log
        self.access = access
        self.memory = ProxyMemory(of: access.file, at: access.statePath) ?? ProxyMemory(of: access.file)
        self.saved = self.memory
        self.choice = NodeChoice(self.memory.nodes.map(\.address))
        self.followAuthority()
        self.followNodes()
    }

    /// The file's nodes are tried again, even those that the cluster has removed.
    func replaceAccess(by access: ClusterAccess) {
        self.access = access
        let fresh = ProxyMemory(of: access.file)
        if fresh.source != self.memory.source { self.memory = fresh }
        var roll = NodeRoll(self.memory.nodes)
        roll.include(access.nodes)
        self.memory.nodes = roll.entries
        self.followAuthority()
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

    func noteEnd(of node: HostPort) {
        self.choice.noteEnd(of: node)
        self.announceChange()
    }

    func noteRefusal(by node: HostPort, _ reason: String) { self.log("\(node.text) refuses the proxy: \(reason)") }

    /// Only nodes that serve are believed, because one that is cut off may know an old cluster.
    func followSurveys() {
        let serving = self.probes.filter { self.choice.isWell($0.node) }
        var roll = NodeRoll(self.memory.nodes)
        roll.follow(serving.compactMap(\.listing), keeping: self.access.nodes)
        self.memory.nodes = roll.entries
        self.followNodes()

        // During a rotation, some nodes name the old authority and some the new.
        let named = Set(serving.compactMap(\.authority)).sorted().flatMap(\.lines).joined(separator: "\n")
        if !named.isEmpty, named != self.memory.authority {
            self.memory.authority = named
            self.followAuthority()
        }

        let mainSpace = ProxyService.allCases.compactMap { self.access.file.spaces[$0] }.first
        if let leader = mainSpace.flatMap(self.leader(of:)) { self.choice.prefer(leader) }
        self.announceChange()
        self.save()
    }

    // MARK: What the proxy has learned

    private func followAuthority() {
        guard let authority = self.memory.authority else { return }
        do { try self.access.trust(learned: authority) } catch {
            self.log("cannot use the cluster's certificate authority: \(error)")
        }
    }

    private func save() {
        guard exchange(&self.saved, with: self.memory) != self.memory else { return }
        do { try self.memory.write(to: self.access.statePath) } catch {
            self.log("cannot write \(self.access.statePath), so a restart forgets what was learned: \(error.reason)")
        }
    }

    private func followNodes() {
        let nodes = self.memory.nodes.map(\.address)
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
