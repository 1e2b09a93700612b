package import Authentication
package import Cache
import Glibc
import Listening
package import Logging
package import NIOCore
import NIOPosix
import Node
package import Platform
import RedisProxy
package import Replication
package import TLS
import Telemetry

/// What a Redis listener was told.
package struct RedisServerOptions: Sendable {
    package var host: String
    package var port: Int
    /// Of the user `default`.
    package var password: String?
    package var authenticator = Authenticator()
    package var maxClients: Int
    var monitor: NodeMonitor?
    package var maxMemory: Int
    /// So many bytes of replies may wait for a client to read them, 256 MiB by default. Beyond that the connection is
    /// closed, unless one reply makes up half of those bytes. The node stops reading the client's requests only at half
    /// of the limit, because most clients send a whole pipeline before they read.
    ///
    /// The same limit applies separately to a client's replies that wait for the reply of a slower shard.
    package var outputLimit: Int
    /// Bytes of requests and replies of all clients together, beyond which the largest is cut off.
    package var clientsLimit: Int
    /// So long a request waits until the node takes it in.
    package var requestTimeout = TimeAmount.seconds(5)
    /// A client has 60 s to log in. After that its connection is closed.
    package var loginTimeout = TimeAmount.seconds(60)
    /// A client may send 64 KiB before it has logged in. If it sends more, its connection is closed.
    package var maxBytesBeforeLogin = 64 << 10
    /// No longer than this for a node that starts: its client may know another one.
    package var patienceAtStart = TimeAmount.milliseconds(750)
    /// What the node takes of requests at once, and their bytes.
    package var maxRequests = 131_072
    package var maxRequestBytes = 64 << 20
    /// Nil: clients speak plain text.
    package var tls: ServerTLS?
    package var local: LocalSockets?
    /// Where clients' proofs are computed: see `TLSHandler`.
    package var provingLoop: (any EventLoop)?

    package init(
        host: String, port: Int, password: String?, maxClients: Int, maxMemory: Int, outputLimit: Int = 256 << 20,
        clientsLimit: Int = 1 << 30
    ) {
        self.host = host
        self.port = port
        self.password = password
        self.maxClients = maxClients
        self.maxMemory = maxMemory
        self.outputLimit = outputLimit
        self.clientsLimit = clientsLimit
    }
}

/// Requests, and their bytes.
struct Asked {
    var count = 0
    var bytes = 0
}

/// The Redis protocol: a listener and its connections, all on the core loop.
package final class RedisServer {
    let loop: any EventLoop
    let options: RedisServerOptions
    let logger: Logger
    /// Until `stop`.
    var backend: (any RedisBackend)?
    private var listeners: [any Channel] = []
    let discovery = Discovery()
    private(set) lazy var trackers = Trackers(self)
    private(set) var connections: [ConnectionID: RedisConnection] = [:]
    /// A run of replies looks its connection up once.
    private var lastAnswered: RedisConnection?
    private var dirty: [RedisConnection] = []
    /// What the connections hold: see `RedisConnection.heldBytes`.
    private(set) var clientBytes = 0
    /// They hold more than they may.
    var isCongested: Bool { self.clientBytes > self.options.clientsLimit }
    /// Requests of all clients that the node has and has not answered.
    var asked = Asked()
    /// What is left for those that have requests under way. A quarter is for those that have none.
    var freeRequests: Asked {
        Asked(
            count: max(0, self.options.maxRequests * 3 / 4 - self.asked.count),
            bytes: max(0, self.options.maxRequestBytes * 3 / 4 - self.asked.bytes))
    }
    private var whenEmpty: EventLoopPromise<Void>?
    private var lastID: ConnectionID = 0
    private var refusals: [Refusal: NIODeadline] = [:]
    package private(set) var port: Int
    var traffic = Traffic()
    let startedAt: NIODeadline
    /// Those in which somebody has listened or waited.
    var spaces: [GroupID: SpaceClients] = [:]
    /// The same, by the name under which the node speaks for itself.
    var speakers: [ConnectionID: SpaceClients] = [:]
    /// For the subscribers of proxies.
    var messages = MessageHistory()
    /// Those whose request waits until the node serves, in the order in which they asked.
    var postponed: [RedisConnection] = []
    /// Of commands at this node, whatever their space.
    package let statistics = CommandStatistics()
    /// The same for this node's clients only, with the time that they waited.
    let waits = CommandStatistics()
    /// Requests that the node's monitor has yet to be told of.
    var answered = AnsweredRequests()
    /// Set while a turn's replies are delivered, so that they share one reading of the clock.
    var repliesAt: NIODeadline?
    var slowLog = SlowLog()
    var denials = DenialLog()
    var users: [UserKey: RedisUser] = [:]
    /// Clients of MONITOR.
    var monitors: Set<ConnectionID> = []
    /// What CONFIG SET has said and nothing here follows: see `RedisConnection.hints`.
    var hints: [String: String] = [:]
    /// `busy-reply-threshold`.
    var busyMilliseconds: Int64 = 5000
    /// See `turnClientsAway`.
    package var outage = Outage() {
        didSet { if self.outage.affects(.default) { self.discovery.dismissSubscribers() } }
    }

    package init(loop: any EventLoop, options: RedisServerOptions, logger: Logger) {
        self.loop = loop
        self.options = options
        self.logger = logger
        self.port = options.port
        self.startedAt = .now()
    }

    package func setBackend(_ backend: any RedisBackend) { self.backend = backend }

    /// Opens the listener. Fails with the socket's `IOError` where the port is taken.
    package func listen() -> EventLoopFuture<Int> {
        self.listen(as: .plain, host: self.options.host, port: self.options.port)
    }

    func listen(as kind: RedisPort, host: String, port: Int) -> EventLoopFuture<Int> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        return self.bootstrap(for: kind)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelOption(Self.keepAlive(TCP_KEEPIDLE), value: SocketOptionValue(Self.keepAliveSeconds))
            .childChannelOption(Self.keepAlive(TCP_KEEPINTVL), value: SocketOptionValue(Self.keepAliveSeconds / 3))
            .childChannelOption(Self.keepAlive(TCP_KEEPCNT), value: 3)
            .bind(address: host, port: port)
            .map { channel in
                bound.value.listeners.append(channel)
                let port = channel.localAddress?.port ?? port
                guard kind == .plain else { return port }
                bound.value.port = port
                if let socket = bound.value.options.local?.listen(host: host, port: port) {
                    bound.value.bootstrap(for: kind).withBoundSocket(socket).whenSuccess {
                        bound.value.listeners.append($0)
                    }
                }
                return port
            }
    }

    private func bootstrap(for kind: RedisPort) -> ServerBootstrap {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        return ServerBootstrap(group: self.loop)
            .serverChannelOption(.backlog, value: 4096)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelOption(.writeBufferWaterMark, value: .init(low: 16 << 10, high: Self.uncountedBytes))
            // One read takes at most 256 KiB. That also bounds a `SubscriptionBatch`: pipelined subscriptions share a
            // log entry as far as one read brings them, and the rest follow in further entries.
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelOption(
                .recvAllocator, value: AdaptiveRecvByteBufferAllocator(minimum: 1024, initial: 4096, maximum: 1 << 18)
            )
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel, on: kind) }
            }
    }

    /// A client that says nothing for so long is asked by the kernel whether it is there. `CONFIG GET tcp-keepalive`.
    static let keepAliveSeconds = 300

    private static func keepAlive(_ option: Int32) -> ChannelOptions.Types.SocketOption {
        ChannelOptions.Types.SocketOption(level: .tcp, name: NIOBSDSocket.Option(rawValue: option))
    }

    /// Takes no more clients and no more requests: what has come is answered, then each connection ends.
    package func endAfterReplies() {
        for listener in self.listeners { listener.close(promise: nil) }
        for connection in self.connections.values { connection.endAfterReplies() }
    }

    /// All connections have ended, or so much time has passed.
    package func ended(within limit: TimeAmount) -> EventLoopFuture<Void> {
        guard !self.connections.isEmpty else { return self.loop.makeSucceededVoidFuture() }
        let promise = self.loop.makePromise(of: Void.self)
        self.whenEmpty = promise
        self.loop.scheduleTask(in: limit) { promise.succeed() }
        return promise.futureResult
    }

    package func stop() {
        for listener in self.listeners { listener.close(promise: nil) }
        for connection in self.connections.values { connection.close() }
        self.backend = nil
        self.discovery.held = []
    }

    /// An operation's reply. Bytes are copied.
    package func deliver(_ reply: UnsafeRawBufferPointer, to id: ConnectionID) {
        if self.lastAnswered?.id != id { self.lastAnswered = self.connections[id] }
        if let connection = self.lastAnswered { return connection.deliver(reply) }
        if let clients = self.speakers[id] { self.listenersNoted(reply, clients) }
    }

    /// Writes what has gathered, once for each connection.
    package func flush() {
        guard !self.dirty.isEmpty else { return }
        for connection in self.dirty { connection.flush() }
        self.dirty.removeAll(keepingCapacity: true)
    }

    // MARK: After a pause

    /// When this node last ran, and until when it doubts what it finds in its sockets, which it may take a while to read.
    private var ranAt = NIODeadline.now()
    private var doubtsUntil = NIODeadline.uptimeNanoseconds(0)
    /// Time in which the end of a connection is seen behind the requests that came before it.
    static let doubt = TimeAmount.milliseconds(20)

    /// This node has just gone on after a second or more.
    ///
    /// 1. A client sends INCR to a node that hangs, gives up, and sends it to another, which carries it out.
    /// 2. The node goes on, and finds the first INCR in its socket. The end of the connection is behind it.
    /// 3. Were it carried out, the client would have counted twice.
    var hasStoodStill: Bool {
        let now = NIODeadline.now()
        if now - self.ranAt >= .seconds(1) { self.doubtsUntil = now + 10 * Self.doubt }
        self.ranAt = now
        return now < self.doubtsUntil
    }

    // MARK: Memory

    /// So much of a client's replies may wait for the kernel without being counted.
    private static let uncountedBytes = 32 << 10

    /// A connection holds more, or less, than it did.
    func heldBytesChanged(by change: Int) {
        self.clientBytes += change
    }

    /// Now and then, and never from within a connection: as Redis does beyond its `maxmemory-clients` the largest go, where
    /// all of them hold too much. Nobody else waits for them.
    package func supervise() {
        _ = self.hasStoodStill
        self.traffic.count(now: .now())
        self.askPostponed()
        self.discovery.tick()
        self.trackers.evict()
        if !self.outage.spaces.isEmpty { self.turnClientsAway() }
        for clients in self.spaces.values {
            self.noteListeners(clients)
            self.superviseWaiting(clients)
        }
        guard self.isCongested else { return }
        for connection in self.connections.values { connection.refreshHeldBytes() }
        while self.isCongested, self.cutOffLargest() {}
    }

    private func cutOffLargest() -> Bool {
        guard let largest = self.connections.values.max(by: { $0.heldBytes < $1.heldBytes }), largest.heldBytes > 0
        else { return false }
        self.logger.warning(
            "client buffers are full; closing the connection that uses the most",
            metadata: [
                "client": "\(largest.remoteAddress)", "bytes": "\(largest.heldBytes)", "all": "\(self.clientBytes)",
            ])
        largest.cutOff()
        return true
    }

    enum Refusal: Logger.Message {
        case webRequest =
            "a web browser or another HTTP client talks to the Redis port: its connection is closed, nothing is carried out"
        case encrypted = "a client speaks TLS to the Redis port, which has no certificate: its connection is closed"
        case login = "a login is refused: wrong user or password"
    }

    /// Said once a minute: a client may try it many times.
    func note(_ refusal: Refusal, of address: String) {
        let now = NIODeadline.now()
        if let last = self.refusals[refusal], now - last < .minutes(1) { return }
        self.refusals[refusal] = now
        self.logger.warning(refusal.rawValue, metadata: ["client": "\(address)"])
    }

    func markDirty(_ connection: RedisConnection) { self.dirty.append(connection) }

    private static let wantsTLS =
        "-ERR this node wants TLS: rediss:// instead of redis://, redis-cli --tls --cacert FILE, kintsugi --tls-ca FILE\r\n"

    private func accept(_ channel: any Channel, on port: RedisPort) throws {
        let connection = RedisConnection(id: self.nextID(), server: self, port: port)
        if try !channel.isLocalClient(), let tls = self.options.tls {
            try channel.pipeline.syncOperations.addHandler(
                TLSHandler(tls, refusal: Self.wantsTLS, provingOn: self.options.provingLoop))
        }
        try channel.pipeline.syncOperations.addHandler(connection)
    }

    func nextID() -> ConnectionID {
        self.lastID += 1
        return self.lastID
    }

    /// Beyond `max-clients`, so that an operator on the host can still ask a node whose clients have taken all places.
    private static let placesForOperators = 16

    /// Whether there is room for one more.
    /// - Parameter isLocal: it has come by one of the `LocalSockets`.
    func opened(_ connection: RedisConnection, isLocal: Bool) -> Bool {
        // Sentinel clients need no password, so they may take only half of the places.
        let isSentinel = connection.port == .sentinel
        guard self.connections.count < self.options.maxClients + (isLocal ? Self.placesForOperators : 0),
            !isSentinel || 2 * self.discovery.sentinelClients.count < self.options.maxClients
        else {
            self.traffic.refused += 1
            self.options.monitor?.noteCrowding(of: .redis)
            return false
        }
        self.traffic.connections += 1
        self.connections[connection.id] = connection
        if isSentinel { self.discovery.sentinelClients[connection.id] = connection }
        return true
    }

    func closed(_ connection: RedisConnection) {
        guard self.connections.removeValue(forKey: connection.id) != nil else { return }
        self.lastAnswered = nil
        self.discovery.sentinelClients[connection.id] = nil
        self.unsubscribe(connection)
        self.endWaiting(connection)
        connection.endTracking()
        self.monitors.remove(connection.id)
        self.backend?.closed(connection.id)
        if self.connections.isEmpty { self.whenEmpty?.succeed() }
    }
}

@available(*, unavailable)
extension RedisServer: Sendable {}
