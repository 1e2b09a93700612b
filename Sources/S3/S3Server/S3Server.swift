import Accounts
package import Authentication
package import Chunks
import Listening
package import Logging
package import NIOCore
import NIOHTTP1
import NIOPosix
import Node
package import Platform
package import Replication
import Synchronization
package import TLS
package import Telemetry

/// What an S3 server was told.
package struct S3ServerOptions: Sendable {
    /// Of the node, and of its process: what an earlier run had begun to receive is given up.
    package var node: UInt32
    package var run: UInt64
    /// The master key, which opens all buckets, until the catalog has another.
    package var accessKey: String
    package var secretKey: String
    package var authenticator = Authenticator()
    /// Nil: clients speak plain text.
    package var tls: ServerTLS?
    package var local: LocalSockets?
    /// In lower case. Hosts under it name a bucket.
    package var domain: String?
    package var monitor: NodeMonitor?
    package var maxConnections = 2000
    /// A client that neither sends nor reads for so long is let go.
    package var idleTimeout = TimeAmount.seconds(60)

    package init(node: UInt32, run: UInt64, accessKey: String, secretKey: String) {
        self.node = node
        self.run = run
        self.accessKey = accessKey
        self.secretKey = secretKey
    }

    /// All nodes of a cluster come to the same key by the secret that they share.
    package init(node: UInt32, run: UInt64, clusterSecret: [UInt8]) {
        let key = S3Key(clusterKey: clusterSecret)
        self.init(node: node, run: run, accessKey: key.id, secretKey: key.secret)
    }
}

/// S3 over HTTP: a `files` space is a bucket. Called on the core loop; connections have a thread of their own and tasks, and
/// the core loop sees commands only.
package final class S3Server: SpaceServer {
    package let name = "s3"
    private let loop: any EventLoop
    private let serverLoop: any EventLoop
    let chunks: ChunkStore
    private let options: S3ServerOptions
    private let logger: Logger
    /// Set before the start.
    var host: ServiceHost?
    private(set) var node: FilesClient?
    private var listener: S3Listener?
    private(set) var address = (host: "", port: 0)
    /// As clients name it.
    var endpoint: String {
        let host = self.address.host.contains(":") ? "[\(self.address.host)]" : self.address.host
        return "\(self.options.tls == nil ? "http" : "https")://\(host):\(self.address.port)"
    }
    var rootKey: (id: String, secret: String) { (self.options.accessKey, self.options.secretKey) }

    /// - Parameters:
    ///   - loop: the core loop.
    ///   - serverLoop: has the sockets.
    ///   - chunks: keeps large contents; started before this server.
    package init(
        loop: any EventLoop, serverLoop: any EventLoop, chunks: ChunkStore, options: S3ServerOptions, logger: Logger
    ) {
        self.chunks = chunks
        self.loop = loop
        self.serverLoop = serverLoop
        self.options = options
        self.logger = logger
    }

    package func start(
        _ gateway: any SpaceGateway, _ spaces: any SpaceDirectory, host: String, port: Int,
        _ done: @escaping (Result<Int, any Error>) -> Void
    ) {
        let node = FilesClient(gateway, spaces, loop: self.loop, serverLoop: self.serverLoop)
        let catalog = self.host.map { BucketCatalog(NIOLoopBound($0, eventLoop: self.loop), node) }
        let listener = S3Listener(
            S3Service(self.options, node: node, chunks: self.chunks, catalog: catalog, logger: self.logger),
            self.options)
        self.node = node
        self.listener = listener
        let bound = NIOLoopBound((server: self, done: done), eventLoop: self.loop)
        self.serverLoop.flatSubmit { listener.listen(host: host, port: port) }
            .hop(to: self.loop)
            .whenComplete { outcome in
                if case .success(let port) = outcome { bound.value.server.address = (host, port) }
                bound.value.done(outcome)
            }
    }

    package func stop() {
        guard let listener = self.listener else { return }
        self.listener = nil
        self.node = nil
        self.serverLoop.execute { listener.close() }
    }

    package func spacesChanged() { self.listener?.service.buckets.forget() }

    package func outageChanged(_ outage: Outage) {
        self.listener?.isFenced.store(outage.isFenced, ordering: .relaxed)
        self.listener?.isCutOff.store(outage.isCutOff, ordering: .relaxed)
    }

    func followAccounts() { self.listener?.followAccounts() }

    /// Runs `body` as a task, and answers on the core loop.
    func run<Value: Sendable>(
        _ body: @escaping @Sendable () async throws -> Value, _ done: @escaping (Result<Value, any Error>) -> Void
    ) {
        let promise = self.serverLoop.makePromise(of: Value.self)
        self.serverLoop.execute { promise.completeWithTask(body) }
        let bound = NIOLoopBound(done, eventLoop: self.loop)
        promise.futureResult.hop(to: self.loop).whenComplete { bound.value($0) }
    }
}

extension S3Server: CountingServer {
    package var clientProtocol: ClientProtocol { .s3 }
    package var clientsByUser: [String: Int] { self.listener?.clientsByUser ?? [:] }
}

/// The port and its connections, each with a task. Called on the servers' loop.
final class S3Listener: Sendable {
    private typealias Connection = NIOAsyncChannel<HTTPServerRequestPart, HTTPServerResponsePart>

    let service: S3Service
    private let options: S3ServerOptions
    /// The port's, and those of the connections.
    private let channels = Mutex<[ObjectIdentifier: any Channel]>([:])

    /// The users whose requests are under way, by connection.
    private let logins = Mutex<[ObjectIdentifier: Login]>([:])
    /// Who has last signed a request on each connection. The master key and the keys of buckets count as `default`.
    private let signers = Mutex<[ObjectIdentifier: String]>([:])

    /// The node has lost its majority: each request is answered with 503, and ends its connection.
    let isCutOff = Atomic(false)
    let isFenced = Atomic(false)

    init(_ service: S3Service, _ options: S3ServerOptions) {
        self.service = service
        self.options = options
    }

    private struct TooMany: Error {}

    /// - Returns: the port.
    func listen(host: String, port: Int) -> EventLoopFuture<Int> {
        self.bootstrap().bind(address: host, port: port).flatMapThrowing { channel in
            try self.keep(channel)
            let port = channel.localAddress?.port ?? port
            if let socket = self.options.local?.listen(host: host, port: port) {
                self.bootstrap().withBoundSocket(socket).whenSuccess { local in
                    channel.closeFuture.whenComplete { _ in local.close(promise: nil) }
                }
            }
            return port
        }
    }

    private func bootstrap() -> ServerBootstrap {
        let (idleTimeout, tls) = (self.options.idleTimeout, self.options.tls)
        return ServerBootstrap(group: self.service.node.serverLoop)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try self.keep(channel)
                    if try !channel.isLocalClient(), let tls {
                        try channel.pipeline.syncOperations.addHandler(TLSHandler(tls, refusal: Self.wantsTLS))
                    }
                    try channel.pipeline.syncOperations.configureHTTPServerPipeline(
                        withErrorHandling: true, withEncoderConfiguration: .init(),
                        withDecoderLimitConfiguration: ClientWatch.headLimits)
                    let watch = ClientWatch(timeout: idleTimeout)
                    try channel.pipeline.syncOperations.addHandler(watch)
                    let connection = try Connection(wrappingChannelSynchronously: channel)
                    Task { await self.serve(connection, watch) }
                }
            }
    }

    private static let wantsTLS: String = {
        let body =
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>InvalidRequest</Code><Message>This node wants TLS: use https:// in the place of http:// in the endpoint's address.</Message></Error>"
        return
            "HTTP/1.1 400 Bad Request\r\ncontent-type: application/xml\r\ncontent-length: \(body.utf8.count)\r\nconnection: close\r\n\r\n\(body)"
    }()

    private func keep(_ channel: any Channel) throws {
        let id = ObjectIdentifier(channel)
        try self.channels.withLock { channels in
            guard channels.count <= self.options.maxConnections else {
                self.options.monitor?.noteCrowding(of: .s3)
                throw TooMany()
            }
            channels[id] = channel
        }
        channel.closeFuture.whenComplete { _ in self.channels.withLock { $0[id] = nil } }
    }

    /// All of it: the same process may open the port again.
    func close() {
        for channel in self.channels.withLock({ Array($0.values) }) { channel.close(promise: nil) }
    }

    /// Ends the transfers of users who lost a right or their key. On any thread.
    func followAccounts() {
        for (id, login) in self.logins.withLock({ $0 }) where self.options.authenticator.renewed(login) == nil {
            self.channels.withLock { $0[id] }?.close(promise: nil)
        }
    }

    /// On any thread.
    var clientsByUser: [String: Int] {
        self.signers.withLock { $0 }.values.reduce(into: [:]) { $0[$1, default: 0] += 1 }
    }

    /// Whatever ends a connection ends it alone.
    private func serve(_ connection: Connection, _ watch: ClientWatch) async {
        let id = ObjectIdentifier(connection.channel)
        defer { self.signers.withLock { $0[id] = nil } }
        do {
            try await connection.executeThenClose { inbound, outbound in
                let parts = RequestParts(inbound, watch)
                while let head = try await parts.head() {
                    let answer = AnswerParts(outbound, connection.channel, watch)
                    let exchange = Exchange(self.service, head, parts, answer)
                    exchange.client = connection.channel.remoteAddress
                    exchange.onLogin = { login in
                        self.logins.withLock { $0[id] = login }
                        self.signers.withLock { $0[id] = login?.account.name ?? Account.defaultName }
                    }
                    defer { self.logins.withLock { $0[id] = nil } }
                    if let monitor = self.options.monitor, try await exchange.answerProbe(monitor) { break }
                    let arrival = monotonicNow()
                    defer {
                        if exchange.lackedService { self.options.monitor?.turnedAway(from: exchange.bucketAsked) }
                        self.options.monitor?.record(
                            RequestSource(.s3, space: exchange.space), since: arrival,
                            hasFailed: !exchange.hasSucceeded,
                            operation: head.method.rawValue)
                    }
                    if self.isCutOff.load(ordering: .relaxed) {
                        self.options.monitor?.turnedAway(from: exchange.bucketAsked)
                        return try await exchange.turnAway(isFenced: self.isFenced.load(ordering: .relaxed))
                    }
                    guard try await exchange.run() else { break }
                }
            }
        } catch {
            self.service.logger.debug("s3 connection ended", metadata: ["reason": "\(error)"])
        }
    }
}
