import Client
import NIOCore
import ProxyRouting
import RedisProxy
import RedisServer
import Replication

/// A local Redis client's connection. It feeds a `RedisSession`, and carries out its effects.
final class RedisClientConnection: ChannelInboundHandler, NodeLinkDelegate, ProxyClient {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// With so many bytes of replies unread, the proxy stops reading from the node. Clients may send a whole pipeline before
    /// they read.
    private static let maxUnreadBytes = 128 << 20

    private let proxy: ProxyServer
    private var session: RedisSession
    private var context: ChannelHandlerContext?
    private var parser = RESPParser()
    private var input = ByteBuffer()
    private var output = ByteBuffer()
    private var link: NodeLink?
    private var lastNode: HostPort?
    private var trail = RequestTrail<HostPort>()
    /// No more is read, but `input` may still have requests.
    private var isInputEnded = false
    private var isReading = true
    private var isClosing = false
    /// The reply to a request that could not be parsed. It follows those to all earlier ones.
    private var protocolError: [UInt8] = []

    private init(of proxy: ProxyServer) {
        self.proxy = proxy
        self.session = RedisSession(login: proxy.login, lane: proxy.lanes.take())
    }

    static func serve(_ channel: any Channel, for proxy: ProxyServer) throws -> RedisClientConnection {
        let marks = ChannelOptions.Types.WriteBufferWaterMark(low: Self.maxUnreadBytes / 2, high: Self.maxUnreadBytes)
        try channel.syncOptions?.setOption(.writeBufferWaterMark, value: marks)
        let client = RedisClientConnection(of: proxy)
        try channel.pipeline.syncOperations.addHandler(client)
        return client
    }

    // MARK: From the proxy

    func tick(now: Instant) {
        if let link, self.proxy.nodes.choice.shouldLeave(link.node) {
            link.close()
            self.linkEnded(wasConnected: true)
        }
        if let link { self.session.noteBetterNode(exists: self.hasBetterNode(than: link.node), now: now) }
        self.judgeResending()
        self.session.tick(now: now)
        self.carryOut()
    }

    private func hasBetterNode(than node: HostPort) -> Bool {
        let nodes = self.proxy.nodes
        let leader = self.session.cacheName.flatMap(nodes.leader(of:))
        return nodes.choice.isStopping(node) || leader != nil && leader != node
    }

    private func judgeResending() {
        let verdict = self.trail.verdict(firstAwaited: self.session.firstAwaited, by: self.proxy.nodes.choice)
        self.session.mayResend = verdict == .allowed
        if verdict == .forbidden { self.session.giveUpHarmfulRequests() }
    }

    func replaceLogin(by login: ProxyLogin) {
        self.session.replaceLogin(by: login)
        self.carryOut()
    }

    func drain() {
        self.session.endWaiting(now: .current)
        self.endInput()
    }

    /// What has arrived is answered, and then the connection ends.
    private func endInput() {
        self.isInputEnded = true
        self.proceed()
    }

    // MARK: From the client

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !self.isInputEnded, !self.isClosing else { return }
        var bytes = self.unwrapInboundIn(data)
        self.input.writeBuffer(&bytes)
        self.proceed()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent { self.endInput() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        self.link?.setReading(context.channel.isWritable)
        if context.channel.isWritable { self.proceed() }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.isClosing = true
        self.context = nil
        self.link.take()?.close()
        self.proxy.lanes.giveBack(self.session.lane)
        self.proxy.closed(self)
    }

    // MARK: From the node

    func received(_ bytes: ByteBuffer) {
        bytes.withUnsafeReadableBytes { self.session.receive($0, now: .current) }
        self.proceed()
    }

    func linkEnded(wasConnected: Bool) {
        self.link = nil
        let suspect = self.session.lastSuspectRequest(now: .current)
        self.trail.noteEnd(carrying: suspect, by: self.proxy.nodes.choice)
        self.judgeResending()
        self.session.linkEnded(now: .current)
        self.proceed()
    }

    func linkHasRoom() { self.proceed() }

    // MARK: Work

    /// Not while the node or the client is behind with reading.
    private var takesRequests: Bool {
        self.session.wantsRequests && self.link?.hasRoom != false && self.context?.channel.isWritable == true
    }

    private func proceed() {
        let now = Instant.current
        while self.takesRequests, let words = self.nextRequest() { self.session.take(words, now: now) }
        if self.isInputEnded, self.takesRequests { self.session.endInput(now: now) }
        self.carryOut()
        let wantsInput = self.takesRequests || self.isClosing
        guard wantsInput != self.isReading else { return }
        self.isReading = wantsInput
        try? self.context?.channel.syncOptions?.setOption(.autoRead, value: wantsInput)
    }

    private func nextRequest() -> RequestWords? {
        while self.input.readableBytes > 0 {
            let isTrusted = self.session.hasLoggedIn
            switch self.input.withUnsafeReadableBytes({ self.parser.parse($0, from: 0, isTrusted: isTrusted) }) {
            case .command(let end):
                let words = self.parsedWords
                self.consume(end)
                return words
            case .nothing(let end): self.consume(end)
            case .incomplete:
                self.input.discardReadBytes()
                return nil
            case .failed(let text):
                self.protocolError = Array("-ERR ".utf8) + text.map { $0 < 0x20 ? 0x20 : $0 } + Array("\r\n".utf8)
                self.input = ByteBuffer()
                self.isInputEnded = true
            }
        }
        return nil
    }

    private var parsedWords: RequestWords {
        let ranges = self.parser.arguments
        if self.parser.isUnquoted { return ranges.map { Array(self.parser.unquoted[$0]) } }
        return self.input.withUnsafeReadableBytes { bytes in ranges.map { Array(bytes[$0]) } }
    }

    private func consume(_ count: Int) {
        self.input.moveReaderIndex(forwardBy: count)
        if self.input.readableBytes == 0 { self.input = ByteBuffer() }
    }

    private func carryOut() {
        guard !self.isClosing else { return }
        for effect in self.session.takeEffects() {
            switch effect {
            case .connect: self.openLink()
            case .send(let words): self.link?.send(request: words)
            case .endSending: self.link?.endSending()
            case .disconnect:
                self.link.take()?.close()
                self.lastNode = nil
            case .reply(let bytes): self.output.writeBytes(bytes)
            case .close: self.isClosing = true
            }
        }
        self.link?.flush()
        self.flush()
    }

    private func openLink() {
        let nodes = self.proxy.nodes
        let leader = self.session.cacheName.flatMap(nodes.leader(of:))
        let node = nodes.choice.node(after: self.lastNode, preferring: self.session.prefersLeader ? leader : nil)
        self.trail.noteLink(to: node, by: nodes.choice)
        if self.lastNode != nil { self.proxy.noteMove() }
        self.lastNode = node
        self.link = NodeLink(to: Destination(node: node, address: node), of: nodes, delegate: self)
    }

    private func flush() {
        guard let context, self.isClosing || self.output.readableBytes > 0 else { return }
        if self.isClosing { self.output.writeBytes(self.protocolError) }
        let bytes = self.wrapOutboundOut(exchange(&self.output, with: ByteBuffer()))
        guard self.isClosing else { return context.writeAndFlush(bytes, promise: nil) }
        let channel = context.channel
        context.writeAndFlush(bytes).whenComplete { _ in channel.close(promise: nil) }
    }
}

@available(*, unavailable)
extension RedisClientConnection: Sendable {}
