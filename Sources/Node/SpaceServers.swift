import Chunks
import Formats
import NIOCore
import PostgresServer
import Replication
import S3Server

/// Servers of other protocols than Redis's. A new one is named in these two places, and its kind of space in
/// `StateMachines.swift`; nothing else of the node knows it.
extension Server {
    /// Their names: each has a setting `NAME.listen`, and a place in the block of ports of a local cluster.
    package static let protocols = ["postgres", "s3"]
}

extension Runtime {
    /// Those that others stand on come first.
    static func makeServers(_ parts: StartParts, loop: any EventLoop) -> [any SpaceServer] {
        var s3 = S3ServerOptions(
            node: parts.identity.node.rawValue, run: parts.identity.run, clusterSecret: parts.nodes.key)
        s3.tls = parts.configuration.tls
        s3.domain = parts.configuration.s3Domain
        return [
            PostgresSpaces(
                loop: loop, serverLoop: parts.serverLoop, views: self.databaseViews, node: parts.identity.node,
                instance: parts.identity.run, password: parts.configuration.password,
                tls: parts.configuration.tls, maxMemory: parts.configuration.maxMemory, logger: parts.logger),
            parts.chunks,
            S3Server(
                loop: loop, serverLoop: parts.serverLoop, chunks: parts.chunks, options: s3, logger: parts.logger),
        ]
    }

    var chunks: ChunkStore { self.servers.lazy.compactMap { $0 as? ChunkStore }.first! }

    /// Opens their ports. A program that embeds a node has no clients but itself.
    func listenForSpaces() -> EventLoopFuture<Void> {
        guard self.configuration.makeMachine == nil else { return self.loop.makeSucceededVoidFuture() }
        let opened = self.servers.map { server -> EventLoopFuture<Void> in
            let promise = self.loop.makePromise(of: Void.self)
            let (host, port) = self.configuration.listeners[server.name] ?? ("127.0.0.1", 0)
            server.start(self, self, host: host, port: port) { outcome in
                switch outcome {
                case .success(let port):
                    self.serverPorts.append((server.name, host, port))
                    promise.succeed(())
                case .failure(let error):
                    promise.fail(
                        ListenFailed(what: server.name, host: host, port: port, reason: "\(error)"))
                }
            }
            return promise.futureResult
        }
        return EventLoopFuture.andAllSucceed(opened, on: self.loop)
    }
}
