package import AdminAPI
package import Archiving
package import Formats
package import Journal
package import Listening
package import Logging
package import NIOCore
package import NodeCore
package import Replication

/// Serves one kind of space: it supplies the state machine, and the servers that speak to its clients. A node knows its
/// services through this protocol alone.
///
/// A node may start several times in one process, for example after its disk was lost. Each start opens every service, attaches
/// it on the core loop, starts its servers, and in the end stops them.
package protocol Service: Sendable {
    var kind: SpaceKind { get }
    /// One for each of its servers, under the server's name.
    var ports: [ServicePort] { get }
    /// Called off the core loop, so it may open files and start threads.
    func open(_ context: ServiceContext) throws -> OpenService
    /// What its clients make of a password before they prove it. Nil if they leave it as it is.
    func prepared(password: String) -> [UInt8]?
}

extension Service {
    package func prepared(password: String) -> [UInt8]? { nil }
}

package struct ServicePort: Sendable {
    package enum Audience: Sendable {
        /// Clients, and the command line. The node tells its peers this address.
        case clientsAndOperators
        case clients
        /// Other nodes, which authenticate with the cluster's key and need no password.
        case peers
    }

    /// As in `--NAME-listen` and in the `ready` line.
    package var name: String
    package var host: String
    /// 0 asks for any free port.
    package var port: Int
    package var audience: Audience
    /// If set, the node tells its peers that clients reach this port under that host.
    package var announcedHost: String?

    package init(_ name: String, _ address: (host: String, port: Int), for audience: Audience) {
        self.name = name
        self.host = address.host
        self.port = address.port
        self.audience = audience
    }
}

/// What a service is given at each start of the node.
package struct ServiceContext: Sendable {
    package var configuration: ServerConfiguration
    package var directory: DataDirectory
    package var gauge: DiskGauge
    /// The host at which the other nodes reach this one.
    package var advertisedHost: String
    /// The core loop.
    package var loop: any EventLoop
    /// For sockets, threads and tasks beside the core loop. The core loop's thread has a table of descriptors of its own, which
    /// any thread or task that it starts might share.
    package var serverLoop: any EventLoop
    package var logger: Logger
    package var peerKeys: PeerKeys
    /// When the journal's oldest unfinished sync began, or 0.
    package var oldestSync: @Sendable () -> UInt64
    /// May be called on any thread.
    package var report: @Sendable (ContentDamage) -> Void
}

/// A service that is ready for one start of the node.
package struct OpenService: Sendable {
    var makeMachine: @Sendable (GroupID) -> any StateMachine
    /// Of the service for caches: a shard with these slots.
    package var makeShard: (@Sendable (Range<Int>) -> any StateMachine)?
    var contents: (any ContentStore)?
    var attach: @Sendable (ServiceHost) -> (any RunningService)?

    /// - Parameters:
    ///   - contents: at most one service of a node has a content store.
    ///   - attach: called on the core loop. Returns nil if the service has no servers.
    package init(
        makeMachine: @escaping @Sendable (GroupID) -> any StateMachine, contents: (any ContentStore)? = nil,
        attach: @escaping @Sendable (ServiceHost) -> (any RunningService)? = { _ in nil }
    ) {
        self.makeMachine = makeMachine
        self.contents = contents
        self.attach = attach
    }
}

/// A service on the core loop, where all calls and completions happen.
package protocol RunningService: AnyObject {
    /// In the order in which they start.
    var servers: [any SpaceServer] { get }
    /// At most one service of a node has clients on the core loop.
    var clients: (any CoreLoopClients)? { get }
    func handle(_ event: ServiceEvent)
    /// For people: the writes in one command of the log, each as its words or statements.
    func describe(_ command: [UInt8]) -> [[String]]
    /// Applies quarantined writes again. Repeating the call applies nothing twice.
    func replay(_ writes: QuarantinedWrites, completion: @escaping (Result<ReplayOutcome, SpaceRefusal>) -> Void)
    /// Asked only of the service for files.
    func administer(_ request: FilesRequest, completion: @escaping (Result<AdminResponse, SpaceRefusal>) -> Void)

    /// For the archive. Asked only of the service for files.
    func contents(_ id: ContentsID, of group: GroupID, completion: @escaping ArchiveReply)
}

package typealias ArchiveReply = (Result<[UInt8], SpaceRefusal>) -> Void

extension RunningService {
    package func contents(_ id: ContentsID, of group: GroupID, completion: @escaping ArchiveReply) {
        completion(.failure(SpaceRefusal(.refused, "this kind of space keeps nothing beside its log")))
    }

    package var clients: (any CoreLoopClients)? { nil }
    package func handle(_ event: ServiceEvent) {}
    package func describe(_ command: [UInt8]) -> [[String]] { [] }

    package func replay(
        _ writes: QuarantinedWrites, completion: @escaping (Result<ReplayOutcome, SpaceRefusal>) -> Void
    ) {
        completion(.failure(SpaceRefusal(.refused, "writes to this kind of space cannot be replayed")))
    }

    package func administer(
        _ request: FilesRequest, completion: @escaping (Result<AdminResponse, SpaceRefusal>) -> Void
    ) {
        completion(.failure(SpaceRefusal(.refused, "this kind of space has no such command")))
    }
}

package enum ServiceEvent: Sendable {
    /// The node has state to serve from, for the first time since its start.
    case beganServing
    /// Every 20 to 40 ms.
    case tick
    /// Once a second.
    case second
    /// Logins may have to end: see `Authenticator.renewed`.
    case accountsChanged
    /// `SpaceDirectory` may answer otherwise from now on. A space can get a name without being opened here.
    case spacesChanged
    case spaceOpened(GroupID)
    case spaceDropped(GroupID)
    /// The space has another state machine now. `hasSkipped`: it never applied some of the commands.
    case stateReplaced(GroupID, hasSkipped: Bool)
}

/// Clients whose connections are on the core loop. They submit borrowed bytes through `ServiceHost.submit`, and their replies
/// come in batches, so a request costs no allocation and no closure.
package protocol CoreLoopClients: AnyObject {
    /// - Parameter bytes: what the replies' offsets refer to; valid during the call.
    func deliver(_ replies: ArraySlice<Reply>, in bytes: UnsafeRawBufferPointer)
    /// The turn has no more replies.
    func flush()
    /// Accepts no more requests, and closes each connection after its last reply.
    func drain()
    /// Completes when all connections have closed, or after `limit`.
    func drained(within limit: TimeAmount) -> EventLoopFuture<Void>
}

/// Acknowledged commands that a change of primary truncated.
package struct QuarantinedWrites: Sendable {
    package var commands: [[UInt8]]
    package var group: GroupID
    package var space: String
    /// The last index that the log kept.
    package var after: LogIndex
    /// Identifies these writes, also in another cluster that imports the space.
    package var batch: String
    package var isDryRun: Bool
}

/// Keeps the contents of spaces beside the log.
package protocol ContentStore: ScrubbedFiles {
    /// How many of its files were deleted while the node was stopped.
    var filesMissingAtStart: Int { get }
    /// Why its writes keep failing, unless for lack of room.
    var writeFault: JournalFault? { get }
    /// The core wants the store to compare what it holds with what the spaces name.
    func spacesChanged()
    /// One of its spaces has applied entries, or has a state again.
    func entriesApplied()
    /// Counts the pieces that no reachable node has, or answers nil if that is unknown. Answers on any thread.
    func countLost(_ answer: @escaping @Sendable (Int?) -> Void)
    func close()
}

package enum ContentDamage: Sendable {
    case found
    /// `what` names the affected objects.
    case repaired(copies: Int, bytes: Int, what: String)
}
