import NIOCore
import NodeCore
import Replication

/// The listener through which a connection came.
package enum RedisPort: Sendable {
    case plain, sentinel, cluster

    /// As in `--NAME-listen`.
    var name: String {
        switch self {
        case .plain: "redis"
        case .sentinel: "sentinel"
        case .cluster: "cluster"
        }
    }

    /// As `HELLO` and `INFO` call it.
    var mode: String { self == .plain ? "standalone" : self.name }
}

/// What the Sentinel and Cluster ports need to know about the cluster.
protocol TopologySource: AnyObject {
    /// 32 hexadecimal digits.
    var clusterID: String { get }
    func topology(of space: GroupID) -> Topology
    func address(of node: NodeID, _ port: RedisPort) -> (host: String, port: Int)?
    func number(ofCache name: [UInt8]) -> UInt32?
}

/// A node, as clients are told about it.
struct Endpoint: Equatable {
    var node: NodeID
    /// 40 hexadecimal digits, which stay the same across restarts.
    var id: String
    var host: String
    var port: Int
}

package struct SentinelOptions: Sendable {
    /// The service that stands for the cluster.
    var name: String
    var master: SentinelMaster

    package init(name: String, master: SentinelMaster) {
        self.name = name
        self.master = master
    }
}

/// The state behind the Sentinel and Cluster ports. It feeds the pure choices with the topology and the time.
final class Discovery {
    /// A space whose Cluster clients have been silent for so long is no longer observed.
    private static let idleShard = TimeAmount.seconds(10)

    weak var source: (any TopologySource)?
    /// Nil without a Sentinel port.
    var sentinel: SentinelOptions?
    var role = RedisRole.auto
    var sentinelClients: [ConnectionID: RedisConnection] = [:]
    var held: [HeldRequest] = []
    var coverage = ScanCoverage()
    private var sentinelChoice = SentinelChoice()
    private var published: Endpoint?
    private var shards: [GroupID: (choice: ShardChoice, usedAt: NIODeadline)] = [:]

    private static var now: Instant { Instant(nanoseconds: NIODeadline.now().uptimeNanoseconds) }

    func endpoint(of node: NodeID?, _ port: RedisPort) -> Endpoint? {
        guard let node, let source = self.source, let address = source.address(of: node, port) else { return nil }
        let number = String(1 << 32 | UInt64(node.rawValue), radix: 16).dropFirst()
        return Endpoint(node: node, id: source.clusterID + number, host: address.host, port: address.port)
    }

    func ownEndpoint(_ port: RedisPort) -> Endpoint? { self.endpoint(of: self.source?.topology(of: .default).me, port) }

    func tick() {
        if self.sentinel != nil { self.publishMaster() }
        for (space, shard) in self.shards {
            if .now() - shard.usedAt > Self.idleShard { self.shards[space] = nil } else { self.observe(space) }
        }
        let held = self.held
        self.held = []
        for request in held { request.retry() }
    }

    // MARK: Sentinel

    /// Looks again each time, because a client may notice a failure before the next tick.
    func sentinelMaster() -> Endpoint? {
        guard let source = self.source else { return nil }
        self.sentinelChoice.observe(source.topology(of: .default), orElse: source.topology(of: .system), now: Self.now)
        {
            self.sentinel?.master == .sticky && source.address(of: $0, .sentinel) != nil
        }
        return self.endpoint(of: self.sentinelChoice.master, .plain)
    }

    private func publishMaster() {
        guard let name = self.sentinel?.name, let new = self.sentinelMaster(), new != self.published else { return }
        defer { self.published = new }
        guard let old = self.published else { return }
        let message = "\(name) \(old.host) \(old.port) \(new.host) \(new.port)"
        for client in self.sentinelClients.values { client.publishSwitch(message) }
    }

    /// This sentinel is cut off. Its subscribers would wait for a switch that only the others can see.
    func dismissSubscribers() {
        for client in self.sentinelClients.values where !client.sentinelChannels.isEmpty { client.endAfterReplies() }
    }

    /// Whether a blocking command that fails ends its connection without a reply. A Celery worker exits at an error, but
    /// asks the sentinels again when its connection closes.
    func hangsUpOnWorkers(of space: GroupID) -> Bool {
        self.sentinel != nil && self.source?.topology(of: space).isCutOff == true
    }

    // MARK: Cluster

    private func observe(_ space: GroupID) {
        guard let source = self.source else { return }
        self.shards[space]?.choice.observe(source.topology(of: space), now: Self.now) {
            source.address(of: $0, .cluster) != nil
        }
    }

    /// At each tick, also while no client asks: the other nodes name this one all the same.
    func observeLeaders(of shards: some Sequence<GroupID>) {
        guard let source = self.source else { return }
        for shard in shards where self.coverage.isOpen(shard) {
            self.coverage.observe(shard, source.topology(of: shard), now: Self.now)
        }
    }

    /// A client's map may name this node for the shard, whoever leads it.
    func cover(_ shard: GroupID) { self.coverage.cover(shard, now: Self.now) }

    /// By the leader, on which the nodes agree sooner than on the master. In doubt, an event is told twice.
    func announcesEvents(of shard: GroupID) -> Bool {
        guard let source = self.source, case let topology = source.topology(of: shard), let leader = topology.leader
        else { return true }
        return leader == topology.me || source.address(of: leader, .cluster) == nil
    }

    /// As of now.
    func choice(for space: GroupID) -> ShardChoice {
        self.shards[space, default: (ShardChoice(), .distantPast)].usedAt = .now()
        self.observe(space)
        return self.shards[space]!.choice
    }

    /// Serving is always correct, so the last tick's view is enough for it. A redirect needs the current one.
    func redirect(for space: GroupID, now: NIODeadline) -> Endpoint? {
        if let at = self.shards.index(forKey: space), self.shards.values[at].choice.redirect == nil {
            self.shards.values[at].usedAt = now
            return nil
        }
        return self.endpoint(of: self.choice(for: space).redirect, .cluster)
    }
}

@available(*, unavailable)
extension Discovery: Sendable {}
