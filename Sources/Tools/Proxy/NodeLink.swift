import Client
import Glibc
import Listening
import NIOCore
import NIOPosix
import RedisProxy
import TLS

/// Whoever has opened a `NodeLink`. None of these is called after `close`.
protocol NodeLinkDelegate: AnyObject {
    func received(_ bytes: ByteBuffer)
    /// - Parameter wasConnected: false if the node could not be reached.
    func linkEnded(wasConnected: Bool)
    func linkHasRoom()
}

/// One connection to a node's Redis port.
final class NodeLink: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private static let connectTimeout = TimeAmount.seconds(3)
    /// The kernel asks so often whether a silent connection is still there. Its node may be well, and the path broken.
    private static let keepAliveSeconds: SocketOptionValue = 3

    let node: HostPort
    private weak var delegate: (any NodeLinkDelegate)?
    private var channel: (any Channel)?
    private var output = ByteBuffer()

    init(to node: HostPort, tls: ClientTLS?, on loop: any EventLoop, delegate: any NodeLinkDelegate) {
        self.node = node
        self.delegate = delegate
        // In a later pass of the loop, so that the delegate has the link before it hears of a failure.
        loop.assumeIsolated().execute { self.connect(tls: tls, on: loop) }
    }

    var hasRoom: Bool { self.channel?.isWritable ?? true }

    func send(_ words: RequestWords) {
        self.output.writeString("*\(words.count)\r\n")
        for word in words {
            self.output.writeString("$\(word.count)\r\n")
            self.output.writeBytes(word)
            self.output.writeStaticString("\r\n")
        }
    }

    func flush() {
        guard let channel, self.output.readableBytes > 0 else { return }
        channel.writeAndFlush(exchange(&self.output, with: ByteBuffer()), promise: nil)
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

    private func connect(tls: ClientTLS?, on loop: any EventLoop) {
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(Self.connectTimeout)
            .channelOption(.socketOption(.so_keepalive), value: 1)
            .channelOption(Self.tcpOption(TCP_KEEPIDLE), value: Self.keepAliveSeconds)
            .channelOption(Self.tcpOption(TCP_KEEPINTVL), value: Self.keepAliveSeconds)
            .channelOption(Self.tcpOption(TCP_KEEPCNT), value: 3)
        let address = try? SocketAddress(ipAddress: self.node.host, port: self.node.port)
        let connected =
            address.map { bootstrap.connect(to: $0) } ?? bootstrap.connect(host: self.node.host, port: self.node.port)
        connected.assumeIsolated().whenComplete { result in
            switch result {
            case .success(let channel): self.adopt(channel, tls: tls)
            case .failure: self.end(wasConnected: false)
            }
        }
    }

    private static func tcpOption(_ option: Int32) -> ChannelOptions.Types.SocketOption {
        ChannelOptions.Types.SocketOption(level: .tcp, name: NIOBSDSocket.Option(rawValue: option))
    }

    private func adopt(_ channel: any Channel, tls: ClientTLS?) {
        guard self.delegate != nil else { return channel.close(promise: nil) }
        self.channel = channel
        do {
            if let tls {
                let connection = TLSConnection(tls.context, host: tls.checks(self.node.host) ? self.node.host : nil)
                try channel.pipeline.syncOperations.addHandler(TLSHandler(connection))
            }
            try channel.pipeline.syncOperations.addHandler(self)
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
