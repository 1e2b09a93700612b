import Client
import NIOCore
import PostgresProxy
import ProxyRouting
import RedisProxy
import Replication

/// A local SQL client's connection. It feeds a `ClientLogin` and then an `SQLSession`, and carries out their effects.
final class SQLClientConnection: ChannelInboundHandler, NodeLinkDelegate, ProxyClient {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// A connection that has no session after so long is closed. That also ends a cancel request whose node is silent.
    private static let loginTime = Nanoseconds.seconds(10)
    /// With so many bytes of replies unread, the proxy stops reading from the node.
    private static let maxUnreadBytes = 256 << 10
    /// For so long after a session has left a node, that node's claim to lead may be out of date.
    private static let leaderLag = Nanoseconds.milliseconds(1500)

    private let proxy: ProxyServer
    private let acceptedAt = Instant.current
    private var context: ChannelHandlerContext?
    private var login: ClientLogin?
    private var givenPassword: String?
    private var session: SQLSession?
    private var cancelRelay: CancelRelay?
    /// The key of a cancel request that is tried again at the next tick.
    private var postponedCancel: [UInt8]?
    private var link: SQLLink?
    private var linkedDatabase: String?
    private var last: (node: HostPort, leftAt: Instant)?
    /// Since when the probes have suspected the link's node, while the link has been silent too.
    private var suspectedSince: Instant?
    /// Under which `SQLClients` has it.
    private var key: [UInt8]?
    private var output = ByteBuffer()
    private var isReading = true
    private var isClosing = false

    private init(of proxy: ProxyServer) {
        self.proxy = proxy
        self.login = ClientLogin(passwords: proxy.login.passwords)
    }

    static func serve(_ channel: any Channel, for proxy: ProxyServer) throws -> SQLClientConnection {
        let waterMarks = ChannelOptions.Types.WriteBufferWaterMark(
            low: Self.maxUnreadBytes / 2, high: Self.maxUnreadBytes)
        try channel.syncOptions?.setOption(.writeBufferWaterMark, value: waterMarks)
        let client = SQLClientConnection(of: proxy)
        try channel.pipeline.syncOperations.addHandler(client)
        return client
    }

    private var access: SQLAccess {
        let access = self.proxy.nodes.access
        return SQLAccess(
            user: access.login.user, password: self.givenPassword, database: access.file.spaces[.postgres])
    }

    // MARK: From the proxy

    var hasCheckpoint: Bool { self.session?.hasCheckpoint ?? false }

    func tick(now: Instant) {
        if self.session == nil, now - self.acceptedAt >= Self.loginTime { return self.close() }
        if let key = self.postponedCancel.take(), !self.isClosing { self.relayCancel(of: key) }
        let outlook = self.outlook(now: now)
        self.session?.tick(outlook, now: now)
        self.carryOut()
    }

    private func outlook(now: Instant) -> NodeOutlook {
        guard let node = self.link?.destination.node, let database = self.session?.database else {
            return NodeOutlook()
        }
        let nodes = self.proxy.nodes
        self.suspectedSince = nodes.choice.shouldLeave(node) ? self.suspectedSince ?? now : nil
        let leader = nodes.leader(of: database)
        let wasJustLeft = self.last.map { $0.node == leader && now - $0.leftAt < Self.leaderLag } ?? false
        return NodeOutlook(
            silence: self.suspectedSince.map { max(1, now - $0) } ?? 0,
            hasOtherLeader: leader != nil && leader != node && !wasJustLeft)
    }

    func awaitsQuestion(now: Instant) -> Instant? { self.session?.awaitsQuestion(now: now) }

    func ask(now: Instant) {
        self.session?.ask(now: now)
        self.carryOut()
    }

    func replaceLogin(by login: ProxyLogin) {
        let access = self.access
        self.session?.access = access
    }

    func drain() {
        guard self.login == nil else { return self.close() }
        self.session?.drain(now: .current)
        self.carryOut()
    }

    // MARK: From the client

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isClosing else { return }
        let bytes = Array(buffer: self.unwrapInboundIn(data))
        self.session?.clientSent(bytes, now: .current)
        self.login?.append(bytes)
        while let step = self.login?.nextStep() { self.take(step) }
        self.carryOut()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case ChannelEvent.inputClosed? = event as? ChannelEvent else { return }
        guard self.login == nil else { return self.close() }
        self.session?.endInput(now: .current)
        self.carryOut()
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { self.link?.setReading(context.channel.isWritable) }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.close()
        self.proxy.closed(self)
    }

    private func take(_ step: ClientLogin.Step) {
        switch step {
        case .reply(let bytes): return _ = self.output.writeBytes(bytes)
        case .refuse(let bytes):
            self.output.writeBytes(bytes)
            self.close()
        case .cancel(let key): self.relayCancel(of: key)
        case .begin(let parameters, let rest):
            self.givenPassword = self.login?.givenPassword
            let secret = (0..<SQLSession.secretBytes).map { _ in UInt8.random(in: .min ... .max) }
            self.session = SQLSession(
                parameters: parameters, access: self.access, saltedPasswords: self.proxy.sql.saltedPasswords,
                secret: secret, now: .current)
            self.session?.clientSent(rest, now: .current)
        }
        self.login = nil
    }

    // MARK: Cancel requests

    private func relayCancel(of key: [UInt8]) {
        guard let target = self.proxy.sql.byKey[key], let cancellation = target.session?.cancel() else {
            return self.close()
        }
        target.carryOut()
        switch cancellation {
        case .forward(let serversKey):
            guard let destination = target.link?.destination else { return self.close() }
            self.cancelRelay = CancelRelay(key: serversKey, to: destination, of: self.proxy.nodes) { [weak self] in
                self?.close()
            }
        case .askAgain: self.postponedCancel = key
        case .done: self.close()
        }
    }

    // MARK: From the node

    func received(_ bytes: ByteBuffer) {
        self.suspectedSince = nil
        self.session?.received(Array(buffer: bytes)[...], now: .current)
        self.carryOut()
        // The client may have been behind since before this link.
        if self.context?.channel.isWritable == false { self.link?.setReading(false) }
    }

    func linkEnded(wasConnected: Bool) {
        self.dropLink()
        self.session?.linkEnded(now: .current)
        self.carryOut()
    }

    func linkHasRoom() { self.adjustReading() }

    // MARK: Effects

    private func carryOut() {
        guard !self.isClosing else { return }
        if self.key == nil, let key = self.session?.key {
            self.key = key
            self.proxy.sql.byKey[key] = self
        }
        for effect in self.session?.takeEffects() ?? [] {
            switch effect {
            case .connect: self.openLink()
            case .send(let bytes): self.link?.send(bytes)
            case .endSending: self.link?.endSending()
            case .disconnect: self.dropLink()
            case .reply(let bytes): self.output.writeBytes(bytes)
            case .settle(let bytes): self.proxy.sql.budget.settle(answerBytes: bytes)
            case .close: return self.close()
            }
        }
        self.link?.flush()
        if self.output.readableBytes > 0 { self.context?.writeAndFlush(self.takeOutput(), promise: nil) }
        self.adjustReading()
    }

    private func openLink() {
        let nodes = self.proxy.nodes
        let database = self.session?.database
        // A node that has lacked one database may lead another.
        if exchange(&self.linkedDatabase, with: database) != database { self.last = nil }
        guard let destination = nodes.destination(for: .postgres, space: database, after: self.last?.node) else {
            return self.session?.linkEnded(now: .current) ?? ()
        }
        if self.key != nil { self.proxy.noteMove() }
        self.link = SQLLink(to: destination, of: nodes, delegate: self)
    }

    private func dropLink() {
        guard let link = self.link.take() else { return }
        link.close()
        self.last = (link.destination.node, .current)
        self.suspectedSince = nil
    }

    /// The client is not read while the session holds much, or the node is behind with reading.
    private func adjustReading() {
        let wantsInput = self.isClosing || self.session?.wantsRequests != false && self.link?.hasRoom != false
        guard wantsInput != self.isReading else { return }
        self.isReading = wantsInput
        try? self.context?.channel.syncOptions?.setOption(.autoRead, value: wantsInput)
    }

    private func takeOutput() -> NIOAny { self.wrapOutboundOut(exchange(&self.output, with: ByteBuffer())) }

    /// After all replies.
    private func close() {
        guard !self.isClosing else { return }
        self.isClosing = true
        self.dropLink()
        self.cancelRelay.take()?.close()
        if let key { self.proxy.sql.byKey[key] = nil }
        // Unread bytes would reset the connection, and the client could lose what it was told last.
        self.adjustReading()
        guard let context else { return }
        let channel = context.channel
        context.writeAndFlush(self.takeOutput()).whenComplete { _ in channel.close(promise: nil) }
    }
}

@available(*, unavailable)
extension SQLClientConnection: Sendable {}
