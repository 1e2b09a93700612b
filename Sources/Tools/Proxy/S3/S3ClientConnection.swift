import Client
import NIOCore
import NIOHTTP1
import RedisProxy
import Replication
import S3Proxy

/// A local S3 client's connection. It has one `S3Transfer` at a time.
final class S3ClientConnection: ChannelInboundHandler, ProxyClient {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    /// With so many bytes of an answer unread, the proxy stops reading from the node.
    private static let maxUnreadBytes = 1 << 20
    /// Many clients read an early answer only when they have sent their whole body. That is read and forgotten for so long.
    private static let longestLinger = Nanoseconds.seconds(5)

    private let proxy: ProxyServer
    private var context: ChannelHandlerContext?
    private var transfer: S3Transfer?
    private var isReading = true
    /// The current request is the last one.
    private var isEnding = false
    private var isRequestComplete = true
    /// The client sends its body only once it is told to.
    private var awaitsPermission = false
    private var version = HTTPVersion.http1_1
    private var isHead = false
    /// Of the last answer's end.
    private var lastWrite: EventLoopFuture<Void>?
    /// Set when the last answer has left.
    private var closesAt: Instant?

    private init(of proxy: ProxyServer) { self.proxy = proxy }

    static func serve(_ channel: any Channel, for proxy: ProxyServer) throws -> S3ClientConnection {
        let marks = ChannelOptions.Types.WriteBufferWaterMark(low: Self.maxUnreadBytes / 2, high: Self.maxUnreadBytes)
        try channel.syncOptions?.setOption(.writeBufferWaterMark, value: marks)
        try channel.pipeline.syncOperations.configureHTTPServerPipeline(withErrorHandling: true)
        let client = S3ClientConnection(of: proxy)
        try channel.pipeline.syncOperations.addHandler(client)
        return client
    }

    // MARK: From the proxy

    func tick(now: Instant) {
        self.transfer?.tick(now: now)
        if let closesAt, now >= closesAt { self.context?.close(promise: nil) }
    }

    /// Each attempt is signed with the key that the file has then.
    func replaceLogin(by login: ProxyLogin) {}

    /// A request that has begun is answered, and then the connection ends.
    func drain() {
        guard !exchange(&self.isEnding, with: true), self.transfer == nil, let channel = self.context?.channel else {
            return
        }
        guard let lastWrite else { return channel.close(promise: nil) }
        lastWrite.whenComplete { _ in channel.close(promise: nil) }
    }

    // MARK: From the client

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let request): if !self.isEnding { self.begin(request) }
        case .body(let piece): self.transfer?.take(piece)
        case .end:
            self.isRequestComplete = true
            self.transfer?.body.end()
            if self.closesAt != nil { context.close(promise: nil) }
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        self.transfer?.proceed()
        self.reviewReading()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent { self.drain() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.transfer?.clientHasRoom() }
        self.reviewReading()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        self.transfer.take()?.abandon()
        self.proxy.closed(self)
    }

    private func begin(_ request: HTTPRequestHead) {
        self.isRequestComplete = false
        self.awaitsPermission = request.awaitsPermission
        self.version = request.version
        self.isHead = request.method == .HEAD
        guard !request.headers.contains(name: ProxyNote.header) else {
            return self.refuse(.badRequest, "InvalidRequest", "A proxy does not serve another proxy.")
        }
        self.transfer = S3Transfer(request, from: self, of: self.proxy)
    }

    // MARK: From the transfer

    var hasRoom: Bool { self.context?.channel.isWritable ?? false }

    /// No further request is read while the client is behind with its answers.
    func reviewReading() {
        let wantsInput = self.isRequestComplete ? self.hasRoom : self.transfer?.body.wantsMore ?? true
        guard exchange(&self.isReading, with: wantsInput) != wantsInput else { return }
        try? self.context?.channel.syncOptions?.setOption(.autoRead, value: wantsInput)
    }

    func permitBody() {
        guard exchange(&self.awaitsPermission, with: false) else { return }
        self.write(.head(HTTPResponseHead(version: self.version, status: .continue)))
    }

    func beginAnswer(_ head: AnswerHead) {
        let status = HTTPResponseStatus(statusCode: head.status, reasonPhrase: head.reason)
        self.isEnding = self.isEnding || head.closesConnection
        self.beginAnswer(status, HTTPHeaders(head.headers))
    }

    func write(_ piece: ByteBuffer) { self.write(.body(.byteBuffer(piece))) }

    func flush() { self.context?.flush() }

    /// The next request may arrive before this returns.
    func endAnswer() {
        self.transfer = nil
        guard let context else { return }
        let isLast = self.isEnding
        let written = context.eventLoop.makePromise(of: Void.self)
        self.lastWrite = written.futureResult
        if isLast { written.futureResult.assumeIsolated().whenComplete { _ in self.closeAfterRequest() } }
        context.writeAndFlush(self.wrapOutboundOut(.end(nil)), promise: written)
        self.reviewReading()
    }

    func giveUp(_ ending: S3Delivery<HostPort>.Ending) {
        switch ending {
        case .notDone:
            self.refuse(
                .serviceUnavailable, "ServiceUnavailable", "No node has served the request, so it has no effect.")
        case .unknown:
            self.refuse(
                .internalServerError, "InternalError",
                "The request may or may not take effect: its node has failed, and the proxy cannot send it again.")
        case .cutOff:
            self.transfer = nil
            self.flush()
            self.context?.close(promise: nil)
        }
    }

    // MARK: Answers

    private func beginAnswer(_ status: HTTPResponseStatus, _ headers: HTTPHeaders) {
        var headers = headers
        self.isEnding = self.isEnding || !self.isRequestComplete
        if self.isEnding { headers.replaceOrAdd(name: "connection", value: "close") }
        self.write(.head(HTTPResponseHead(version: self.version, status: status, headers: headers)))
    }

    private func refuse(_ status: HTTPResponseStatus, _ code: String, _ message: String) {
        let declaration = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"
        let body = ByteBuffer(string: "\(declaration)<Error><Code>\(code)</Code><Message>\(message)</Message></Error>")
        self.isEnding = true
        self.beginAnswer(status, ["content-type": "application/xml", "content-length": "\(body.readableBytes)"])
        if !self.isHead { self.write(body) }
        self.endAnswer()
    }

    private func write(_ part: HTTPServerResponsePart) { self.context?.write(self.wrapOutboundOut(part), promise: nil) }

    private func closeAfterRequest() {
        guard !self.isRequestComplete, !self.awaitsPermission else {
            self.context?.close(promise: nil)
            return
        }
        self.closesAt = .current + Self.longestLinger
    }
}

@available(*, unavailable)
extension S3ClientConnection: Sendable {}
