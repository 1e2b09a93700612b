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
        guard let strategy = self.node.strategy(of: space) else { return nil }
        let shards = self.groups(of: space).map { (group: $0, era: self.node.era(of: $0)) }
        return SpaceMark(cluster: self.context.directory.identity.cluster, shards: shards, strategy: strategy)
    }

    /// Describing all spaces takes time, so many proxies share one survey for this long.
    private static let surveyLifetime = TimeAmount.milliseconds(200)

    func survey() -> NodeSurvey? {
        if let lastSurvey, .now() < lastSurvey.until { return lastSurvey.survey }
        var listeners: [String: String] = [:]
        for port in self.context.configuration.ports where port.audience == .clients && port.port > 0 {
            listeners[port.name] = Self.text(host: port.host, port: port.port)
        }
        let peers = self.node.peers.compactMap { self.node.redisAddress(of: $0.node) }.filter { $0.port > 0 }
        let me = Int(self.context.configuration.node)
        let spaces = self.node.admin.knownSpaces.filter { $0.replaces == nil && $0.retired != true }.map {
            NodeSurvey.Space(name: $0.name, kind: $0.kind.text, number: $0.number, isLedHere: $0.leader == me)
        }
        let survey = NodeSurvey(listeners: listeners, peers: peers.map(Self.text), spaces: spaces)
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
