import AdminAPI
import Formats
import Journal
import NIOCore
import Node
import NodeCore
import RedisProxy
import Replication
import Sharding

extension RedisFrontEnd {
    func mark(of space: GroupID) -> SpaceMark? {
        guard self.node.strategy(of: space) != nil else { return nil }
        let shards = self.groups(of: space).map { (group: $0, recoveries: self.node.recoveries(of: $0)) }
        let founders = self.context.directory.seed.peers.map(\.member)
        return SpaceMark(name: self.node.name(of: space), founders: founders, shards: shards)
    }

    func breaks(of space: GroupID) -> Int {
        self.groups(of: space).reduce(0) { $0 + self.node.rollbacks(of: $1) + Int(self.node.recoveries(of: $1)) }
    }

    func losablePositions(in space: GroupID) -> [ShardPosition] {
        self.groups(of: space).compactMap { shard in
            self.node.losablePosition(in: shard).map { ShardPosition(shard: shard, entry: $0) }
        }
    }

    func fate(of position: ShardPosition) -> EntryFate { self.node.fate(of: position.entry, in: position.shard) }

    /// Describing all spaces takes time, so many proxies share one survey for this long.
    private static let surveyLifetime = TimeAmount.milliseconds(200)

    func survey() -> NodeSurvey? {
        if let lastSurvey, .now() < lastSurvey.until { return lastSurvey.survey }
        var listeners: [String: String] = [:]
        for port in self.context.configuration.ports where port.audience == .clients && port.port > 0 {
            listeners[port.name] = Self.text(host: port.host, port: port.port)
        }
        let peers = self.node.peers.map { peer in
            let address = self.node.redisAddress(of: peer.node).flatMap { $0.port > 0 ? $0 : nil }
            return NodeSurvey.Peer(id: Int(peer.node.rawValue), address: address.map(Self.text))
        }
        let me = Int(self.context.configuration.node)
        let spaces = self.node.admin.knownSpaces.filter { $0.replaces == nil && $0.retired != true }.map {
            NodeSurvey.Space(name: $0.name, kind: $0.kind.text, number: $0.number, isLedHere: $0.leader == me)
        }
        let survey = NodeSurvey(id: me, listeners: listeners, peers: peers, spaces: spaces)
        self.lastSurvey = (survey, .now() + Self.surveyLifetime)
        return survey
    }

    private static func text(host: String, port: Int) -> String {
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// Whether a reply ends a proxy's connection. It is asked before the replies of shards are joined, which turns their
    /// outcomes into words.
    func leavesToProxy(after reply: Reply, _ bytes: UnsafeRawBufferPointer) -> Bool {
        guard ProxiedConnection.mayLeave(after: reply.outcome, bytes),
            let connection = self.server.connections[ShardRouter.client(behind: reply.client) ?? reply.client],
            connection.proxy?.leaves(after: reply.outcome, bytes) == true
        else { return false }
        return connection.leaveToProxy()
    }
}
