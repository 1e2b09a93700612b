import Formats
import Journal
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
