import Cache
import NodeCore
import Replication

/// A space as Cluster clients see it: one shard with all slots, in the formats of `CLUSTER`'s replies.
struct SlotMap {
    private let topology: Topology
    /// The master comes first.
    private let nodes: [Endpoint]
    var master: Endpoint { self.nodes[0] }

    /// This node is listed even without a copy, because clients look for `myself`.
    init(_ topology: Topology, master: Endpoint, endpoint: (NodeID) -> Endpoint?) {
        let replicas = topology.nodes.filter { $0.id != master.node && ($0.hasCopy || $0.id == topology.me) }
        self.topology = topology
        self.nodes = [master] + replicas.compactMap { endpoint($0.id) }
    }

    private func isOnline(_ node: Endpoint) -> Bool {
        node == self.master || self.topology[node.node]?.isAvailable == true
    }

    func writeSlots(to reply: inout ReplyBuffer) {
        let online = self.nodes.filter(self.isOnline)
        reply.array(1)
        reply.array(2 + online.count)
        reply.integer(0)
        reply.integer(Int64(HashSlot.count - 1))
        for node in online {
            // Without Redis 7's fourth element, which would be empty, and which older clients refuse.
            reply.array(3)
            reply.bulk(text: node.host)
            reply.integer(Int64(node.port))
            reply.bulk(text: node.id)
        }
    }

    func writeShards(to reply: inout ReplyBuffer, hasTLS: Bool) {
        reply.array(1)
        reply.map(2)
        reply.bulk("slots")
        reply.array(2)
        reply.integer(0)
        reply.integer(Int64(HashSlot.count - 1))
        reply.bulk("nodes")
        reply.array(self.nodes.count)
        for node in self.nodes {
            reply.map(hasTLS ? 8 : 7)
            reply.field("id", node.id)
            reply.field("port", node.port)
            if hasTLS { reply.field("tls-port", node.port) }
            reply.field("ip", node.host)
            reply.field("endpoint", node.host)
            reply.field("role", node == self.master ? "master" : "replica")
            reply.field("replication-offset", 0)
            reply.field("health", self.isOnline(node) ? "online" : "fail")
        }
    }

    /// Of `CLUSTER NODES`. There is no cluster bus, so its port is 0.
    var nodeLines: [String] {
        self.nodes.map { node in
            let (isMaster, isOnline) = (node == self.master, self.isOnline(node))
            let myself = node.node == self.topology.me ? "myself," : ""
            let role = isMaster ? "master -" : "slave\(isOnline ? "" : ",fail") \(self.master.id)"
            let link = isOnline ? "connected" : "disconnected"
            let slots = isMaster ? " 0-\(HashSlot.count - 1)" : ""
            return "\(node.id) \(node.host):\(node.port)@0 \(myself)\(role) 0 0 \(self.topology.term) \(link)\(slots)"
        }
    }

    /// Of `CLUSTER INFO`. A node that cannot serve has no map.
    static func infoLines(_ map: SlotMap?) -> [String] {
        let (served, epoch) = (map == nil ? 0 : HashSlot.count, map?.topology.term ?? 0)
        return [
            "cluster_state:\(map == nil ? "fail" : "ok")", "cluster_slots_assigned:\(HashSlot.count)",
            "cluster_slots_ok:\(served)", "cluster_slots_pfail:0", "cluster_slots_fail:\(HashSlot.count - served)",
            "cluster_known_nodes:\(map?.nodes.count ?? 1)", "cluster_size:1", "cluster_current_epoch:\(epoch)",
            "cluster_my_epoch:\(epoch)",
        ]
    }
}
