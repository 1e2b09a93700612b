import CKintsugi
import Glibc
package import NIOCore

/// What the kernel knows of a TCP connection.
package struct SocketProgress: Sendable {
    /// It repeats what was sent, as nobody acknowledges it.
    package var repeats: Bool = false
    /// Several segments are on their way, or wait to leave.
    package var hasBacklog: Bool = false
    /// Bytes that have arrived so far, there and here.
    package var delivered: UInt64 = 0
    package var received: UInt64 = 0

    package init() {}

    /// On the channel's loop, where the answer is there at once.
    package init(of channel: any Channel) {
        guard let options = channel as? any SocketOptionProvider else { return }
        var found = kintsugi_tcp_info()
        let information: EventLoopFuture<kintsugi_tcp_info> = options.unsafeGetSocketOption(
            level: .tcp, name: NIOBSDSocket.Option(rawValue: TCP_INFO))
        information.assumeIsolated().whenSuccess { found = $0 }
        (self.repeats, self.hasBacklog) = (found.retransmits > 0, found.unacked >= 4 || found.notsent_bytes > 0)
        (self.delivered, self.received) = (found.bytes_acked, found.bytes_received)
    }

    package func bytes(since earlier: SocketProgress) -> UInt64 {
        (self.delivered &- earlier.delivered) &+ (self.received &- earlier.received)
    }
}
