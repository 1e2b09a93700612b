import Database
package import Logging
package import NIOCore
package import Pages
package import Replication
package import TLS

/// PostgreSQL's port of a node: a client names a space of kind `database`, and is served from it. Called on the core loop.
package final class PostgresSpaces: SpaceServer {
    package let name = "postgres"
    private let loop: any EventLoop
    private let serverLoop: any EventLoop
    private let views: DatabaseViews
    private let me: Lane.Writer
    private let password: String?
    private let tls: ServerTLS?
    private let logger: Logger
    private var running: (server: PostgresServer, databases: SpaceDatabases)?

    /// - Parameters:
    ///   - serverLoop: has the sockets.
    ///   - views: what the node's machines of databases were given.
    ///   - instance: tells this process from the node's earlier ones.
    ///   - maxMemory: the node's, in bytes.
    package init(
        loop: any EventLoop, serverLoop: any EventLoop, views: DatabaseViews, node: NodeID, instance: UInt64,
        password: String?, tls: ServerTLS?, maxMemory: Int, logger: Logger
    ) {
        SQLiteConnection.limitMemory(to: max(maxMemory / 2, 256 << 20))
        self.loop = loop
        self.serverLoop = serverLoop
        self.views = views
        self.me = Lane.Writer(node: node, instance: instance)
        self.password = password
        self.tls = tls
        self.logger = logger
    }

    package func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void
    ) {
        let databases = SpaceDatabases(gateway, spaces, loop: self.loop, views: self.views, me: self.me)
        var options = PostgresServer.Options(host: host, port: port, password: self.password)
        options.tls = self.tls
        let server = PostgresServer(databases, on: self.serverLoop, options: options, logger: self.logger)
        self.running = (server, databases)
        server.listen().hop(to: self.loop).assumeIsolated().whenComplete(done)
    }

    package func stop() {
        guard let running = self.running else { return }
        self.running = nil
        running.server.stop()
        running.databases.stop()
    }

    package func misses(_ node: NodeID) { self.running?.databases.misses(node) }
}

@available(*, unavailable)
extension PostgresSpaces: Sendable {}
