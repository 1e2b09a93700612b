import DequeModule
import Formats
import NIOCore
import NIOPosix
import Replication
import Transport

/// One direction of a connection through the `PeerProxy`.
final class Relay: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    enum State {
        /// The hello says which node has dialled this one.
        case awaitingHello(node: Int, SocketAddress)
        case connecting
        case open(PeerProxy.Link, to: any Channel)
    }

    /// With so many reads waiting, further bytes stay in the sender's socket.
    private static let maxWaiting = 1024

    private let proxy: PeerProxy
    private let source: any Channel
    private var state: State
    private var hello = ByteBuffer()
    /// Nil stands for the end of the connection.
    private var waiting: Deque<(bytes: ByteBuffer?, since: NIODeadline)> = []
    private var isRetryScheduled = false

    init(_ proxy: PeerProxy, from source: any Channel, _ state: State) {
        self.proxy = proxy
        self.source = source
        self.state = state
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = self.unwrapInboundIn(data)
        self.waiting.append((bytes, .now()))
        guard case .awaitingHello(let node, let target) = self.state else { return self.deliver() }
        self.hello.writeImmutableBuffer(bytes)
        guard let message = self.hello.getLengthPrefixedSlice(at: 0, endianness: .little, as: UInt16.self) else {
            return
        }
        guard let hello = message.withUnsafeReadableBytes({ try? Hello($0) }) else {
            return context.close(promise: nil)
        }
        self.connect(PeerProxy.Link(from: Int(hello.member.node.rawValue), to: node), at: target)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.waiting.append((nil, .now()))
        self.deliver()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    private func connect(_ link: PeerProxy.Link, at target: SocketAddress) {
        self.state = .connecting
        ClientBootstrap(group: self.source.eventLoop)
            .channelInitializer { [proxy, source] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(
                        Relay(proxy, from: channel, .open(link.reversed, to: source)))
                }
            }
            .connect(to: target).assumeIsolated()
            .whenComplete { outcome in
                // A node takes a connection that ends before its handshake for a refused one.
                guard case .success(let channel) = outcome else { return self.source.close(promise: nil) }
                self.state = .open(link, to: channel)
                self.deliver()
            }
    }

    private func deliver() {
        guard case .open(let link, let target) = self.state else { return }
        guard target.isActive else { return self.waiting.removeAll() }
        while let next = self.waiting.first, let delay = self.proxy.delay(of: link), next.since + delay <= .now(),
            target.isWritable
        {
            self.waiting.removeFirst()
            let written = target.writeAndFlush(next.bytes ?? ByteBuffer())
            if next.bytes == nil { written.whenComplete { _ in target.close(promise: nil) } }
        }
        try? self.source.syncOptions?.setOption(.autoRead, value: self.waiting.count < Self.maxWaiting)
        guard !self.waiting.isEmpty, !self.isRetryScheduled else { return }
        self.isRetryScheduled = true
        self.source.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(5)) {
            self.isRetryScheduled = false
            self.deliver()
        }
    }
}
