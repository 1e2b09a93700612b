import NIOCore
import Node
import NodeCore
import Replication

extension RedisFrontEnd: TopologySource {
    func topology(of space: GroupID) -> Topology { self.node.topology(of: space) }

    func address(of node: NodeID, _ port: RedisPort) -> (host: String, port: Int)? {
        port == .plain ? self.node.redisAddress(of: node) : self.node.announcedAddress(of: node, port: port.name)
    }

    func number(ofCache name: [UInt8]) -> UInt32? { self.node.number(ofCache: name) }
}

/// The Sentinel or Cluster listener of a `RedisServer`.
final class DiscoveryListener: SpaceServer {
    private let port: RedisPort
    private let server: RedisServer
    var name: String { self.port.name }

    init(_ port: RedisPort, of server: RedisServer) {
        self.port = port
        self.server = server
    }

    func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void
    ) {
        self.server.listen(as: self.port, host: host, port: port).assumeIsolated().whenComplete(done)
    }

    /// The server closes all its listeners together.
    func stop() {}
}
