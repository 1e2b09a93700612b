package import Authentication
import Database
package import Logging
package import NIOCore
package import Node
package import Pages
import Platform
import PostgresRelay
package import Replication
package import TLS
package import Telemetry

/// PostgreSQL's port of a node: a client names a space of kind `database`, and is served from it. Called on the core loop.
package final class PostgresSpaces: SpaceServer {
    package let name = "postgres"
    private let node: ServiceHost
    private let loop: any EventLoop
    private let serverLoop: any EventLoop
    private let views: DatabaseViews
    private let me: Lane.Writer
    private let password: String?
    private let authenticator: Authenticator
    private let tls: ServerTLS?
    private let monitor: NodeMonitor?
    private let logger: Logger
    var router: (any SessionRouter)?
    var local: LocalSockets?
    var cluster = ""
    private var relayPort = RelayPort.closed
    private var running: (server: PostgresServer, databases: SpaceDatabases)?

    private enum RelayPort { case closed, open, refused }

    /// - Parameters:
    ///   - serverLoop: has the sockets.
    ///   - views: what the node's machines of databases were given.
    ///   - instance: tells this process from the node's earlier ones.
    ///   - maxMemory: the node's, in bytes.
    package init(
        _ host: ServiceHost, loop: any EventLoop, serverLoop: any EventLoop, views: DatabaseViews, node: NodeID,
        instance: UInt64,
        password: String?, authenticator: Authenticator, tls: ServerTLS?, maxMemory: Int, monitor: NodeMonitor? = nil,
        logger: Logger
    ) {
        SQLiteConnection.limitMemory(to: max(maxMemory / 2, 256 << 20))
        self.node = host
        self.loop = loop
        self.serverLoop = serverLoop
        self.views = views
        self.me = Lane.Writer(node: node, instance: instance)
        self.password = password
        self.authenticator = authenticator
        self.tls = tls
        self.monitor = monitor
        self.logger = logger
    }

    package func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void
    ) {
        let databases = SpaceDatabases(gateway, spaces, self.node, loop: self.loop, views: self.views, me: self.me)
        var options = PostgresServer.Options(host: host, port: port, password: self.password)
        options.authenticator = self.authenticator
        options.router = self.router
        options.tls = self.tls
        options.local = self.local
        options.cluster = self.cluster
        options.monitor = self.monitor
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
    func handle(_ event: ServiceEvent) {
        guard let running else { return }
        switch event {
        case .accountsChanged: running.server.followAccounts()
        case .tick, .stateReplaced: running.databases.followCopies(leaving: running.server.endSessions)
        case .second:
            running.databases.countSilence()
            running.databases.followVersion()
            self.takeRelayedSessions()
        default: break
        }
    }

    /// The port opens with the first database that is not on all nodes.
    private func takeRelayedSessions() {
        guard self.relayPort != .open, self.node.hasPlacedDatabases, let (server, databases) = self.running,
            let tunnel = self.router?.tunnel
        else { return }
        let host = SessionHost(
            accept: { server.adopt($0, $1) }, reaches: { databases.reaches(NodeID(UInt32(clamping: $0))) })
        self.serverLoop.submit { try tunnel.listen(for: host) }.hop(to: self.loop).assumeIsolated()
            .whenComplete { outcome in
                switch outcome {
                case .success(let address):
                    self.node.announceRelay(host: address.host, port: address.port)
                    self.relayPort = .open
                case .failure(let error):
                    if self.relayPort == .closed {
                        self.logger.error(
                            "other nodes cannot relay SQL sessions to this one", metadata: ["reason": "\(error)"])
                    }
                    self.relayPort = .refused
                }
            }
    }
    package func spacesChanged() {
        self.running?.databases.followCatalog()
        if let (server, databases) = self.running {
            databases.followConversions { server.endSessions(in: $0, isGone: true) }
        }
        self.takeRelayedSessions()
    }

    package func outageChanged(_ outage: Outage) {
        guard let running = self.running else { return }
        running.server.follow(running.databases.names(in: outage))
    }

    // MARK: Quarantine

    /// The transactions of a command of a database's log, each as statements.
    package static func transactions(in command: [UInt8]) -> [[String]] {
        KeptTransaction.all(in: command).map(\.statements)
    }

    /// Does what commands did that a crash cut off: see `DatabaseSession.replay`.
    /// - Parameter answer: in transactions; on the core loop.
    package func replay(
        _ commands: [[UInt8]], as batch: String, in database: String, isDry: Bool,
        _ answer: @escaping (Result<(done: Int, left: Int), SpaceRefusal>) -> Void
    ) {
        guard let server = self.running?.server else {
            return answer(.failure(SpaceRefusal(.notInTime, "the node ends")))
        }
        let transactions = commands.flatMap(KeptTransaction.all)
        let (loop, answer) = (self.loop, NIOLoopBound(answer, eventLoop: self.loop))
        // A thread that the core loop begins would share its descriptors.
        self.serverLoop.execute {
            server.replay(transactions, as: batch, in: database, isDry: isDry) { result in
                loop.execute { answer.value(result.map { ($0, transactions.count - $0) }) }
            }
        }
    }
}

@available(*, unavailable)
extension PostgresSpaces: Sendable {}

extension PostgresSpaces: CountingServer {
    package var clientProtocol: ClientProtocol { .postgres }
    package var clientsByUser: [String: Int] { self.running?.server.clientsByUser ?? [:] }
}
