import AdminAPI
import Formats
import Journal
package import Node
import Pages
import Platform
package import PostgresRelay
package import Replication

/// Databases, served over the PostgreSQL protocol.
package struct PostgresService: Service {
    package let kind = SpaceKind.database
    package let ports: [ServicePort]
    private let router: (any SessionRouter)?
    private let pageCacheBytes: Int?

    /// It never gives out a number twice, so all nodes of a process may share it.
    private static let views = DatabaseViews()

    /// - Parameter pageCacheBytes: by default a quarter of the node's memory.
    package init(address: (host: String, port: Int), router: (any SessionRouter)? = nil, pageCacheBytes: Int? = nil) {
        self.ports = [ServicePort("postgres", address, for: .clients)]
        self.router = router
        self.pageCacheBytes = pageCacheBytes
    }

    package func prepared(password: String) -> [UInt8]? { SASLprep.forms(of: password).dropFirst().first }

    package func open(_ context: ServiceContext) -> OpenService {
        let (configuration, identity) = (context.configuration, context.directory.identity)
        let pages = PageCache(bytes: self.pageCacheBytes ?? configuration.maxMemory / 4)
        let local = LocalSockets(ofNodeIn: context.directory.path)
        return OpenService(
            makeMachine: { _ in DatabaseMachine(Self.views, cache: pages) },
            attach: { host in
                let spaces = PostgresSpaces(
                    host,
                    loop: context.loop, serverLoop: context.serverLoop, views: Self.views, node: identity.node,
                    instance: identity.run, password: configuration.password,
                    authenticator: configuration.authenticator, tls: configuration.tls,
                    maxMemory: configuration.maxMemory, monitor: configuration.monitor, logger: context.logger)
                spaces.router = self.router
                spaces.local = local
                spaces.cluster = context.founding
                return RunningDatabases(spaces)
            })
    }
}

private final class RunningDatabases: RunningService {
    private let spaces: PostgresSpaces

    init(_ spaces: PostgresSpaces) { self.spaces = spaces }

    var servers: [any SpaceServer] { [self.spaces] }

    func handle(_ event: ServiceEvent) { self.spaces.handle(event) }

    func describe(_ command: [UInt8]) -> [[String]] { PostgresSpaces.transactions(in: command) }

    func replay(_ writes: QuarantinedWrites, completion: @escaping (Result<ReplayOutcome, SpaceRefusal>) -> Void) {
        self.spaces.replay(writes.commands, as: writes.batch, in: writes.space, isDry: writes.isDryRun) { outcome in
            completion(outcome.map { ReplayOutcome(replayed: $0.done, left_alone: $0.left) })
        }
    }
}
