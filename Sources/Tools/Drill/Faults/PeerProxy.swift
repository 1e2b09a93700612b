import LocalCluster
import NIOCore
import NIOPosix
import Synchronization

/// Carries the connections and heartbeats between a drill's nodes, so that links can fail without root.
///
/// Each node has a proxy port, which the cluster's seed gives as its address.
final class PeerProxy: Sendable {
    struct Link: Hashable, Sendable {
        var from: Int
        var to: Int

        var reversed: Link { Link(from: self.to, to: self.from) }
    }

    enum Condition: Equatable, Sendable {
        /// Datagrams are dropped. A connection's bytes wait, as TCP would retransmit them.
        case cut
        case delayed(TimeAmount)
    }

    /// From a node's peer port to its proxy port.
    static let portOffset = 500

    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let conditions = Mutex<[Link: Condition]>([:])
    /// By the node's peer port: the socket of its proxy port.
    private let senders = Mutex<[Int: (node: Int, socket: any Channel)]>([:])

    /// - Returns: the address at which the others are to reach the node.
    func add(node: Int, peerPort: Int) throws(LocalClusterError) -> String {
        let port = peerPort + Self.portOffset
        do {
            let target = try SocketAddress(ipAddress: "127.0.0.1", port: peerPort)
            _ = try ServerBootstrap(group: self.group)
                .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .childChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(
                            Relay(self, from: channel, .awaitingHello(node: node, target)))
                    }
                }
                .bind(host: "127.0.0.1", port: port).wait()
            let socket = try DatagramBootstrap(group: self.group)
                .channelInitializer { $0.pipeline.addHandler(DatagramRelay { self.forward($0, to: node, at: target) }) }
                .bind(host: "127.0.0.1", port: port).wait()
            self.senders.withLock { $0[peerPort] = (node, socket) }
        } catch {
            throw LocalClusterError(code: 69, message: "The proxy cannot use port \(port): \(error).")
        }
        return "127.0.0.1:\(port)"
    }

    func stop() {
        self.heal()
        try? self.group.syncShutdownGracefully()
    }

    func impair(_ links: [Link], _ condition: Condition) {
        self.conditions.withLock { for link in links { $0[link] = condition } }
    }

    func heal() { self.conditions.withLock { $0 = [:] } }

    /// Nil if the link is cut.
    func delay(of link: Link) -> TimeAmount? {
        switch self.conditions.withLock({ $0[link] }) {
        case nil: .zero
        case .cut: nil
        case .delayed(let delay): delay
        }
    }

    /// It leaves from the sender's proxy port. From any other, the receiver would conclude that the sender has moved.
    private func forward(_ datagram: AddressedEnvelope<ByteBuffer>, to node: Int, at target: SocketAddress) {
        guard let sender = self.senders.withLock({ $0[datagram.remoteAddress.port ?? 0] }),
            let delay = self.delay(of: Link(from: sender.node, to: node))
        else { return }
        sender.socket.eventLoop.scheduleTask(in: delay) {
            sender.socket.writeAndFlush(AddressedEnvelope(remoteAddress: target, data: datagram.data), promise: nil)
        }
    }
}

private final class DatagramRelay: ChannelInboundHandler, Sendable {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>

    private let forward: @Sendable (InboundIn) -> Void

    init(_ forward: @escaping @Sendable (InboundIn) -> Void) { self.forward = forward }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { self.forward(self.unwrapInboundIn(data)) }
}
