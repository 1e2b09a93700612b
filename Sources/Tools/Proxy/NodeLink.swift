import Client
import Glibc
import Listening
import NIOCore
import NIOPosix
import TLS

/// Whoever has opened a `NodeLink`. None of these is called after `close`.
protocol NodeLinkDelegate: AnyObject {
    func received(_ bytes: ByteBuffer)
    /// - Parameter wasConnected: false if the node could not be reached.
    func linkEnded(wasConnected: Bool)
    func linkHasRoom()
}

/// One of a node's ports.
struct Destination: Equatable {
    /// The node's Redis address, by which `NodeChoice` knows it.
    let node: HostPort
    let address: HostPort
}

/// One connection to a node. It carries plain bytes, and encrypts them if the cluster has TLS.
final class NodeLink: ChannelInboundHandler {
    /// When TLS begins, if the cluster has it.
    enum Encryption {
        case atOnce
        /// With `beginTLS`, as PostgreSQL wants it.
        case onRequest
    }

    typealias InboundIn = ByteBuffer

    private static let connectTimeout = TimeAmount.seconds(3)
    /// The kernel asks so often whether a silent connection is still there. Its node may be well, and the path broken.
    private static let keepAliveSeconds: SocketOptionValue = 3

    let destination: Destination
    private let tls: ClientTLS?
    private weak var delegate: (any NodeLinkDelegate)?
    private var channel: (any Channel)?
    private var output = ByteBuffer()
    private var whenFlushed: (() -> Void)?

    init(
        to destination: Destination, of nodes: NodeWatch, encrypting encryption: Encryption = .atOnce,
        delegate: any NodeLinkDelegate
    ) {
        self.destination = destination
        self.tls = nodes.access.tls
        self.delegate = delegate
        let loop = nodes.loop
        // In a later pass of the loop, so that the delegate has the link before it hears of a failure.
        loop.assumeIsolated().execute { self.connect(encrypting: encryption, on: loop) }
    }

    var node: HostPort { self.destination.node }
    var hasRoom: Bool { self.channel?.isWritable ?? true }
    var isConnected: Bool { self.channel != nil }
    /// Whether the node wants TLS.
    var needsTLS: Bool { self.tls != nil }

    /// The bytes leave at the next `flush`, or when the link is connected.
    func send(_ bytes: ByteBuffer) { self.output.writeImmutableBuffer(bytes) }

    /// Sends what `write` appends to the buffer.
    func send(writing write: (inout ByteBuffer) -> Void) { write(&self.output) }

    /// Encrypts all that is flushed from now on. It does nothing for a cluster without TLS.
    ///
    /// - Precondition: the link is connected.
    func beginTLS() {
        guard let tls, let channel else { return }
        let host = self.destination.address.host
        let handler = TLSHandler(TLSConnection(tls.context, host: tls.checks(host) ? host : nil))
        do { try channel.pipeline.syncOperations.addHandler(handler, position: .first) } catch {
            self.end(wasConnected: true)
        }
    }

    func flush() {
        guard let channel, self.output.readableBytes > 0 else { return }
        let bytes = exchange(&self.output, with: ByteBuffer())
        guard let done = self.whenFlushed.take() else { return channel.writeAndFlush(bytes, promise: nil) }
        let loop = channel.eventLoop
        channel.writeAndFlush(bytes).assumeIsolated().whenSuccess { loop.assumeIsolated().execute(done) }
    }

    /// Calls `done` in a later pass of the loop, once the socket has taken the bytes. `hasRoom` does not count those that wait for
    /// the connection or for TLS.
    func flush(then done: @escaping () -> Void) {
        self.whenFlushed = done
        self.flush()
    }

    /// Behind all that was sent.
    func endSending() {
        self.flush()
        guard let channel else { return }
        channel.writeAndFlush(ByteBuffer()).whenComplete { _ in channel.close(mode: .output, promise: nil) }
    }

    func setReading(_ isReading: Bool) { try? self.channel?.syncOptions?.setOption(.autoRead, value: isReading) }

    func close() {
        self.delegate = nil
        self.channel.take()?.close(promise: nil)
    }

    // MARK: Connecting

    private func connect(encrypting encryption: Encryption, on loop: any EventLoop) {
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(Self.connectTimeout)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(Self.tcpOption(TCP_KEEPIDLE), value: Self.keepAliveSeconds)
            .channelOption(Self.tcpOption(TCP_KEEPINTVL), value: Self.keepAliveSeconds)
            .channelOption(Self.tcpOption(TCP_KEEPCNT), value: 3)
        let (host, port) = (self.destination.address.host, self.destination.address.port)
        let address = try? SocketAddress(ipAddress: host, port: port)
        let connected = address.map { bootstrap.connect(to: $0) } ?? bootstrap.connect(host: host, port: port)
        connected.assumeIsolated().whenComplete { result in
            switch result {
            case .success(let channel): self.adopt(channel, encrypting: encryption)
            case .failure: self.end(wasConnected: false)
            }
        }
    }

    private static func tcpOption(_ option: Int32) -> ChannelOptions.Types.SocketOption {
        ChannelOptions.Types.SocketOption(level: .tcp, name: NIOBSDSocket.Option(rawValue: option))
    }

    private func adopt(_ channel: any Channel, encrypting encryption: Encryption) {
        guard self.delegate != nil else { return channel.close(promise: nil) }
        self.channel = channel
        do {
            try channel.pipeline.syncOperations.addHandler(self)
            if encryption == .atOnce { self.beginTLS() }
            self.flush()
        } catch {
            self.end(wasConnected: true)
        }
    }

    private func end(wasConnected: Bool) {
        let delegate = self.delegate
        self.close()
        delegate?.linkEnded(wasConnected: wasConnected)
    }

    // MARK: Channel

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.delegate?.received(self.unwrapInboundIn(data))
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.delegate?.linkHasRoom() }
    }

    func channelInactive(context: ChannelHandlerContext) { self.end(wasConnected: true) }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }
}

@available(*, unavailable)
extension NodeLink: Sendable {}
