import NodeCore
import Replication

/// Which node a sentinel names, and which nodes call themselves master.
package enum SentinelMaster: String, CaseIterable, Sendable {
    /// The name outlasts a change of leader, so every serving node says that it is a master.
    case sticky
    /// The name follows the leader, and only the node that is named says that it is a master.
    case leader
}

/// Which nodes call themselves master on the Redis port. Every node takes writes, whatever it calls itself.
package enum RedisRole: String, CaseIterable, Sendable {
    /// The leader of `default`, and those that `SentinelMaster` adds.
    case auto
    /// Every node at all times: clients remember the role, and would not write to a node that has only been starting.
    case master
}

extension Topology {
    var availableLeader: NodeID? { self[self.leader]?.isAvailable == true ? self.leader : nil }

    /// The available copies but one, which stands for the master: this node's, or else the leader's.
    var replicas: [NodeID] {
        let copies = self.nodes.filter { $0.hasCopy && $0.isAvailable && $0.takesWrites }.map(\.id)
        let master = copies.first { $0 == self.me } ?? copies.first { $0 == self.leader } ?? copies.first
        return copies.filter { $0 != master }
    }

    /// Whether clients that are on the node may stay there, although it does not lead.
    fileprivate func mayKeep(_ node: NodeID) -> Bool { self[node].map { $0.isAvailable && !$0.isDrained } ?? false }
}

/// The node that this sentinel names. Pure. Sentinels need not agree, because every node serves every request.
struct SentinelChoice {
    static let patienceForLeader = Nanoseconds.seconds(3)

    /// Longer than an election, so that an ordinary failover moves the clients once.
    private static let patienceForDefault = Nanoseconds.seconds(1)

    private(set) var master: NodeID?
    private var leaderlessSince: Instant?
    private var defaultDownSince: Instant?

    /// - Parameters:
    ///   - topology: of `default`.
    ///   - cluster: of the system group. Its leader is named while `default` has none, since the other caches may serve.
    ///   - staysMaster: whether a node calls itself master when it does not lead. Clients check that.
    mutating func observe(
        _ topology: Topology, orElse cluster: Topology? = nil, now: Instant, staysMaster: (NodeID) -> Bool
    ) {
        self.defaultDownSince = topology.availableLeader == nil ? self.defaultDownSince ?? now : nil
        let isDefaultDown = now - (self.defaultDownSince ?? now) >= Self.patienceForDefault
        let leader = isDefaultDown ? cluster?.availableLeader : topology.availableLeader
        self.leaderlessSince = leader == nil ? self.leaderlessSince ?? now : nil
        if topology.isCutOff || now - (self.leaderlessSince ?? now) >= Self.patienceForLeader {
            self.master = nil
        } else if let master = self.master, topology.mayKeep(master), staysMaster(master) {
            // A new name would make clients close connections with commands in flight.
        } else {
            self.master = leader
        }
    }
}

/// The node that the Cluster port names as the master of a space's slots. Pure.
struct ShardChoice {
    /// A leader that is only passing through should not make all clients move twice.
    static let settling = Nanoseconds.seconds(1)

    /// Nil only while this node is cut off: clients refuse a map with unassigned slots.
    private(set) var master: NodeID?
    /// Where `MOVED` may point. It is the leader in this node's latest term, so redirects cannot go in a circle.
    private(set) var redirect: NodeID?
    private var settled: NodeID?
    private var leader: (node: NodeID, since: Instant)?

    /// - Parameter hasPort: whether a node has a Cluster port.
    mutating func observe(_ topology: Topology, now: Instant, hasPort: (NodeID) -> Bool) {
        guard !topology.isCutOff else { return self = ShardChoice() }
        let leader = topology.availableLeader.flatMap { hasPort($0) ? $0 : nil }
        if leader != self.leader?.node { self.leader = leader.map { ($0, now) } }
        let hasSettled = now - (self.leader?.since ?? now) >= Self.settling
        if hasSettled || !(self.settled.map(topology.mayKeep) ?? false) { self.settled = leader }
        // Without a leader to name, this node takes the requests and forwards them.
        self.master = self.settled ?? topology.me
        self.redirect = self.settled == leader && leader != topology.me ? leader : nil
    }
}
