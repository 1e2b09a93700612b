import Authentication
import Formats
import Journal
import NIOCore
package import Node
import Platform
import PostgresFailover
package import PostgresRelay
package import Replication
import Synchronization

/// Spaces of kind `postgres`. Their clients come through the port of `PostgresService`, which is given `router`.
package struct StockPostgresService: Service {
    private static let portOffset = 700

    package let kind = SpaceKind.postgres
    /// Its port for peers opens with its first space.
    package let ports: [ServicePort] = []
    package var router: any SessionRouter { self.sessions }
    private let sessions = Router()
    private let programs: String?
    private let runsJobs: Bool
    private let archive: (any ArchivedCopies)?
    private let address: (host: String, port: Int)?

    /// - Parameters:
    ///   - programs: PostgreSQL's directory, or nil to look in the usual places.
    ///   - address: for peers, or nil for one beside the node's own.
    ///   - runsJobs: false for a node that serves the past.
    package init(
        programs: String?, address: (host: String, port: Int)?, runsJobs: Bool, archive: (any ArchivedCopies)? = nil
    ) {
        self.archive = archive
        self.programs = programs
        self.address = address
        self.runsJobs = runsJobs
    }

    package func open(_ context: ServiceContext) -> OpenService {
        let configuration = context.configuration
        let usual =
            (1...65535 - Self.portOffset).contains(configuration.peerPort)
            ? [configuration.peerPort + Self.portOffset] : []
        let port = TunnelPort(
            host: self.address?.host ?? configuration.peerHost, ports: self.address.map { [$0.port] } ?? usual + [0],
            keys: context.peerKeys, encryption: configuration.peerEncryption, logger: context.logger
        ) { request in
            if let login = request.login {
                return self.sessions.databases.withLock { $0 }?.admit(login, from: request.node)
            }
            return self.sessions.admit(request)
        }
        let ownHost = self.address.flatMap { ["0.0.0.0", "::"].contains($0.host) ? nil : $0.host }
        let node = NodeLink(
            context, port, advertisedHost: ownHost ?? context.advertisedHost, programs: self.programs,
            runsJobs: self.runsJobs, archive: self.archive)
        self.sessions.databases.withLock {
            $0 = DatabaseTunnel(port, node: node.me, advertisedHost: node.advertisedHost)
        }
        let stored = Files.list(node.directory).compactMap { UInt32($0) }.map { GroupID(space: $0, shard: 0) }
        return OpenService(
            makeMachine: { group in FailoverMachine { node.onCoreLoop { $0.spaces[group].map($0.refresh) } } },
            attach: { RunningPostgres($0, node, self.sessions, stored: stored) })
    }
}

/// One start of the node, as the threads beside the core loop use it.
final class NodeLink: Sendable {
    let context: ServiceContext
    let port: TunnelPort
    let advertisedHost: String
    let programs: String?
    let runsJobs: Bool
    let archive: (any ArchivedCopies)?
    /// Nil once the node has stopped.
    let service = Mutex<NIOLoopBound<RunningPostgres>?>(nil)

    init(
        _ context: ServiceContext, _ port: TunnelPort, advertisedHost: String, programs: String?, runsJobs: Bool,
        archive: (any ArchivedCopies)?
    ) {
        self.archive = archive
        self.context = context
        self.port = port
        self.advertisedHost = advertisedHost
        self.programs = programs
        self.runsJobs = runsJobs
    }

    var me: Int { Int(self.context.configuration.node) }
    var authenticator: Authenticator { self.context.configuration.authenticator }
    var directory: String { self.context.directory.path + "/postgres" }

    /// Does nothing once the node has stopped.
    func onCoreLoop(_ body: @escaping @Sendable (RunningPostgres) -> Void) {
        self.service.withLock { service in
            guard let service else { return }
            self.context.loop.execute { if !service.value.isStopped { body(service.value) } }
        }
    }

    /// A thread that the core loop started would share its descriptors.
    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) {
        self.context.serverLoop.execute {
            let thread = JoinableThread()
            thread.start(name: name, body)
            thread.detach()
        }
    }
}
