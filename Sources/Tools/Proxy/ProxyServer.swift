package import Client
import Listening
import NIOCore
import NIOHTTP1
import NIOPosix
import ProxyRouting
import RedisProxy
import Replication

/// A running `kintsugi proxy`, as other threads see it. All its work is done on one event loop.
package struct RunningProxy: Sendable {
    private let loop: any EventLoop
    private let server: NIOLoopBound<ProxyServer>

    /// - Parameter log: takes a line for the operator, on the loop.
    package init(_ access: ClusterAccess, log: @escaping @Sendable (String) -> Void) throws {
        let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1).next()
        self.loop = loop
        self.server = try loop.submit { NIOLoopBound(ProxyServer(access, on: loop, log: log), eventLoop: loop) }.wait()
    }

    /// - Returns: the port, which the system chooses if the address has 0.
    package func listen(for service: ProxyService, at address: HostPort) throws -> Int {
        try self.loop.flatSubmit { self.server.value.listen(for: service, at: address) }.wait()
    }

    /// For `/readyz` and `/metrics`.
    package func listenForHTTP(at address: HostPort) throws -> Int {
        try self.loop.flatSubmit { self.server.value.listenForHTTP(at: address) }.wait()
    }

    package func reload(_ access: ClusterAccess) { self.loop.execute { self.server.value.reload(access) } }

    /// Takes no more clients or requests, and returns when those that have arrived are answered.
    package func drain() { try? self.loop.flatSubmit { self.server.value.drain() }.wait() }
}

/// The proxy's listeners and clients.
final class ProxyServer {
    /// Each takes two descriptors, and a lane in each cache that it writes to.
    private static let maxClients = 4000
    private static let tickInterval = TimeAmount.milliseconds(20)
    private static let longestDrain = TimeAmount.seconds(10)

    let nodes: NodeWatch
    let sql = SQLClients()
    let s3 = S3Commons()
    /// What local clients are checked against.
    private(set) var login: ProxyLogin
    private let loop: any EventLoop
    var lanes = LanePool(firstID: .random(in: 0...UInt64.max))
    private var listeners: [any Channel] = []
    private var clients: [ObjectIdentifier: any ProxyClient] = [:]
    private var moveCount = 0
    private var whenDrained: EventLoopPromise<Void>?

    init(_ access: ClusterAccess, on loop: any EventLoop, log: @escaping (String) -> Void) {
        self.loop = loop
        self.login = access.login
        self.nodes = NodeWatch(access, on: loop, log: log)
        self.tick()
    }

    private func tick() {
        self.loop.assumeIsolated().scheduleTask(in: Self.tickInterval) { self.tick() }
        let now = Instant.current
        self.nodes.tick(now: now)
        self.s3.links.tick(now: now, isWell: self.nodes.choice.isWell)
        for client in self.clients.values { client.tick(now: now) }
        self.sql.tick(now: now)
    }

    func reload(_ access: ClusterAccess) {
        self.nodes.replaceAccess(by: access)
        self.login = self.login.replaced(by: access.login)
        for client in self.clients.values { client.replaceLogin(by: self.login) }
    }

    func drain() -> EventLoopFuture<Void> {
        let promise = self.whenDrained ?? self.loop.makePromise(of: Void.self)
        self.whenDrained = promise
        self.loop.scheduleTask(in: Self.longestDrain) { promise.succeed() }
        for listener in self.listeners { listener.close(promise: nil) }
        for client in self.clients.values { client.drain() }
        if self.clients.isEmpty { promise.succeed() }
        return promise.futureResult
    }

    // MARK: Listeners

    func listen(for service: ProxyService, at address: HostPort) -> EventLoopFuture<Int> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let bootstrap = ServerBootstrap(group: self.loop)
            .serverChannelOption(.backlog, value: 4096)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try bound.value.accept(channel, for: service) }
            }
        return self.bind(bootstrap, to: address)
    }

    func listenForHTTP(at address: HostPort) -> EventLoopFuture<Int> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let bootstrap = ServerBootstrap(group: self.loop).childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                try channel.pipeline.syncOperations.addHandler(StatusConnection { bound.value.status })
            }
        }
        return self.bind(bootstrap, to: address)
    }

    private func bind(_ bootstrap: ServerBootstrap, to address: HostPort) -> EventLoopFuture<Int> {
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        return bootstrap.serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .bind(address: address.host, port: address.port)
            .map { channel in
                bound.value.listeners.append(channel)
                return channel.localAddress?.port ?? address.port
            }
    }

    // MARK: Clients

    private func accept(_ channel: any Channel, for service: ProxyService) throws {
        guard self.clients.count < Self.maxClients, self.whenDrained == nil else {
            let refusal = ByteBuffer(string: service == .redis ? "-ERR max number of clients reached\r\n" : "")
            return channel.writeAndFlush(refusal).whenComplete { _ in channel.close(promise: nil) }
        }
        guard let client = try self.addHandlers(to: channel, for: service) else { return channel.close(promise: nil) }
        self.clients[ObjectIdentifier(client)] = client
    }

    /// Each service sets up its accepted channels here.
    private func addHandlers(to channel: any Channel, for service: ProxyService) throws -> (any ProxyClient)? {
        switch service {
        case .redis:
            return try RedisClientConnection.serve(channel, for: self)

        case .postgres:
            return try SQLClientConnection.serve(channel, for: self)

        case .s3:
            return try S3ClientConnection.serve(channel, for: self)
        }
    }

    /// Counts an attempt to move a client to another node.
    func noteMove() { self.moveCount += 1 }

    func closed(_ client: any ProxyClient) {
        self.clients[ObjectIdentifier(client)] = nil
        if self.clients.isEmpty { self.whenDrained?.succeed() }
    }

    private var status: ProxyStatus {
        ProxyStatus(
            clients: self.clients.count, servingNodes: self.nodes.choice.wellCount, nodeChanges: self.nodes.changeCount,
            reconnections: self.moveCount, resumableSessions: self.sql.resumableCount)
    }
}

@available(*, unavailable)
extension ProxyServer: Sendable {}
