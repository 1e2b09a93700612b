import Cache
import NodeCore
import Replication

/// A space as Cluster clients see it, in the formats of `CLUSTER`'s replies. They expect a node to have one role, so a node that
/// leads any shard is a master, and each other one is a replica of one master.
struct SlotMap {
    struct Shard {
        let slots: Range<Int>
        let master: Endpoint
        let topology: Topology
    }

    private let shards: [Shard]
    /// Each is a master, followed by its replicas.
    private var teams: [[Endpoint]] = []

    /// This node is listed even without a copy, because clients look for `myself`.
    init(_ shards: [Shard], endpoint: (NodeID) -> Endpoint?) {
        self.shards = shards
        for shard in shards where self.team(of: shard) == nil { self.teams.append([shard.master]) }
        for node in self.topology.nodes.map(\.id) where !shards.contains(where: { $0.master.node == node }) {
            let held = shards.first { $0.topology[node]?.hasCopy == true }
            guard let team = held.flatMap(self.team) ?? (node == self.topology.me ? 0 : nil),
                let replica = endpoint(node)
            else { continue }
            self.teams[team].append(replica)
        }
    }

    /// For what all shards' have in common.
    private var topology: Topology { self.shards[0].topology }
    private var epoch: Term { self.shards.reduce(0) { $0 &+ $1.topology.term } }

    private func team(of shard: Shard) -> Int? { self.teams.firstIndex { $0[0] == shard.master } }
    private func slots(of node: Endpoint) -> [Range<Int>] { self.shards.filter { $0.master == node }.map(\.slots) }

    private func isOnline(_ node: Endpoint) -> Bool {
        self.topology[node.node]?.isAvailable == true || !self.slots(of: node).isEmpty
    }

    func writeSlots(to reply: inout ReplyBuffer) {
        reply.array(self.shards.count)
        for shard in self.shards {
            let online = self.teams[self.team(of: shard)!].filter(self.isOnline)
            reply.array(2 + online.count)
            Self.write(shard.slots, to: &reply)
            for node in online {
                // Without Redis 7's fourth element, which would be empty, and which older clients refuse.
                reply.array(3)
                reply.bulk(text: node.host)
                reply.integer(Int64(node.port))
                reply.bulk(text: node.id)
            }
        }
    }

    private static func write(_ slots: Range<Int>, to reply: inout ReplyBuffer) {
        reply.integer(Int64(slots.lowerBound))
        reply.integer(Int64(slots.upperBound - 1))
    }

    func writeShards(to reply: inout ReplyBuffer, hasTLS: Bool) {
        reply.array(self.teams.count)
        for team in self.teams {
            let ranges = self.slots(of: team[0])
            reply.map(2)
            reply.bulk("slots")
            reply.array(2 * ranges.count)
            for slots in ranges { Self.write(slots, to: &reply) }
            reply.bulk("nodes")
            reply.array(team.count)
            for node in team {
                reply.map(hasTLS ? 8 : 7)
                reply.field("id", node.id)
                reply.field("port", node.port)
                if hasTLS { reply.field("tls-port", node.port) }
                reply.field("ip", node.host)
                reply.field("endpoint", node.host)
                reply.field("role", node == team[0] ? "master" : "replica")
                reply.field("replication-offset", 0)
                reply.field("health", self.isOnline(node) ? "online" : "fail")
            }
        }
    }

    /// Of `CLUSTER NODES`.
    var nodeLines: [String] { self.teams.flatMap(self.lines) }

    func replicaLines(ofMaster id: String) -> [String]? {
        self.teams.first { $0[0].id == id }.map { Array(self.lines(of: $0).dropFirst()) }
    }

    /// There is no cluster bus, so its port is 0.
    private func lines(of team: [Endpoint]) -> [String] {
        team.map { node in
            let isOnline = self.isOnline(node)
            let myself = node.node == self.topology.me ? "myself," : ""
            let role = node == team[0] ? "master -" : "slave\(isOnline ? "" : ",fail") \(team[0].id)"
            let link = isOnline ? "connected" : "disconnected"
            let slots = self.slots(of: node).map { " \($0.lowerBound)-\($0.upperBound - 1)" }.joined()
            return "\(node.id) \(node.host):\(node.port)@0 \(myself)\(role) 0 0 \(self.epoch) \(link)\(slots)"
        }
    }

    /// Of `CLUSTER INFO`. A node that cannot serve has no map. As in Redis without `cluster-require-full-coverage`, slots
    /// without a leader count as failed, and the state stays `ok`: clients would give up the healthy shards too.
    static func infoLines(_ map: SlotMap?) -> [String] {
        let led = map?.shards.filter { $0.topology.availableLeader != nil } ?? []
        let (served, epoch) = (led.reduce(0) { $0 + $1.slots.count }, map?.epoch ?? 0)
        return [
            "cluster_state:\(map == nil ? "fail" : "ok")", "cluster_slots_assigned:\(HashSlot.count)",
            "cluster_slots_ok:\(served)", "cluster_slots_pfail:0", "cluster_slots_fail:\(HashSlot.count - served)",
            "cluster_known_nodes:\(map?.teams.joined().count ?? 1)", "cluster_size:\(map?.teams.count ?? 1)",
            "cluster_current_epoch:\(epoch)", "cluster_my_epoch:\(epoch)",
        ]
    }
}
