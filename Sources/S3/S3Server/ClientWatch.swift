import NIOCore
import NIOHTTP1
import Synchronization

/// Ends a connection whose client keeps it waiting. What the server takes for itself does not count: a copy of a large object may
/// go on for minutes without a byte on the connection. A client has as long, in all, to send its first valid signature.
final class ClientWatch: ChannelInboundHandler, Sendable {
    typealias InboundIn = Any

    private let timeout: TimeAmount
    /// Since when the connection's task waits for its client; nil while it does not.
    private let since = Mutex<NIODeadline?>(nil)
    private let isLoggedIn = Atomic<Bool>(false)

    /// The most that a client without a valid signature can make the node buffer. This also limits the headers of every
    /// request, which come before the signature is checked. A connection that sends more is closed.
    static let maxBytesBeforeLogin = 64 << 10

    /// A request's head is read before its signature can be looked at.
    static var headLimits: NIOHTTPDecoderLimitConfiguration {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = Self.maxBytesBeforeLogin
        limits.maxHeaderListSize = Self.maxBytesBeforeLogin
        return limits
    }

    init(timeout: TimeAmount) { self.timeout = timeout }

    /// Called by the connection's task, before it reads or writes; `end` follows.
    func begin() { self.since.withLock { $0 = .now() } }
    func end() { self.since.withLock { $0 = nil } }
    func logIn() { self.isLoggedIn.store(true, ordering: .relaxed) }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        let (timeout, opened) = (self.timeout, NIODeadline.now())
        let pause = TimeAmount.nanoseconds(max(1, timeout.nanoseconds / 4))
        let check = context.eventLoop.scheduleRepeatedTask(initialDelay: pause, delay: pause) { _ in
            guard let since = self.since.withLock({ $0 }) else { return }
            let start = self.isLoggedIn.load(ordering: .relaxed) ? since : opened
            if start + timeout <= .now() { channel.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { _ in check.cancel() }
    }

    // The client has done its part, though the task may take a while to go on.

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.end()
        context.fireChannelRead(data)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { self.end() }
        context.fireChannelWritabilityChanged()
    }
}
