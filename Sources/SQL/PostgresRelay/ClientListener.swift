import CKintsugi
import Glibc
import NIOCore
import Platform

/// The listening socket, with a thread that accepts clients and notices whose connection ends while their own threads work.
package final class ClientListener: Sendable {
    package let port: Int
    private let socket: Int32
    private let poller: Int32
    private let thread = JoinableThread()

    /// Listens; `start` begins to accept.
    /// - Throws: `IOError`, where the port is taken.
    package init(host: String, port: Int) throws {
        // In numbers it is taken as it stands: looked up, one of IPv6 is refused on a machine that has none but the loopback's.
        let address =
            try (try? SocketAddress(ipAddress: host, port: port)) ?? .makeAddressResolvingHost(host, port: port)
        let family = address.protocol == .inet6 ? AF_INET6 : AF_INET
        let socket = Glibc.socket(
            family, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), 0)
        let poller = kintsugi_poll_create()
        var isOn: Int32 = 1
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
        var bound = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let isListening =
            poller >= 0 && address.withSockAddr { Glibc.bind(socket, $0, socklen_t($1)) } == 0
            && listen(socket, 1024) == 0
            && withUnsafeMutableBytes(of: &bound) {
                getsockname(socket, $0.baseAddress!.assumingMemoryBound(to: sockaddr.self), &length)
            } == 0
        guard isListening else {
            let error = IOError(errnoCode: errno, reason: "listen")
            for descriptor in [socket, poller] where descriptor >= 0 { close(descriptor) }
            throw error
        }
        self.socket = socket
        self.poller = poller
        // In both families it stands behind the family.
        self.port = withUnsafeBytes(of: bound) { Int(UInt16(bigEndian: $0.load(fromByteOffset: 2, as: UInt16.self))) }
    }

    /// - Parameters:
    ///   - local: one of the `LocalSockets`, which it takes over.
    ///   - accept: takes a connected socket.
    ///   - ended: the other end has closed the connection that `watch` was given this number for.
    package func start(
        local: Int32? = nil, accept: @escaping @Sendable (Int32) -> Void, ended: @escaping @Sendable (UInt32) -> Void
    ) {
        _ = kintsugi_poll_watch(self.poller, self.socket, 0, 0, 0)
        if let local { _ = kintsugi_poll_watch(self.poller, local, .max, 0, 0) }
        self.thread.start(name: "postgres") {
            var event = kintsugi_ready()
            while true {
                guard kintsugi_poll_wait(self.poller, &event, 1, -1) > 0 else { continue }
                guard let listener = event.index == 0 ? self.socket : event.index == .max ? local : nil else {
                    ended(event.index)
                    continue
                }
                let client = Glibc.accept(listener, nil, nil)
                if client >= 0 {
                    _ = fcntl(client, F_SETFD, FD_CLOEXEC)
                    if listener != local || LocalSockets.admits(client) { accept(client) } else { close(client) }
                } else if errno == EINVAL {
                    // `stop` has shut the listener down.
                    break
                } else if errno != EAGAIN {
                    // No descriptor or no memory is left: whoever has come waits until another client goes.
                    usleep(50_000)
                }
            }
            close(self.poller)
            close(self.socket)
            if let local { close(local) }
        }
    }

    /// - Parameter number: above 0.
    package func watch(_ client: Int32, as number: UInt32) { _ = kintsugi_poll_watch_end(self.poller, client, number) }

    package func stop() {
        shutdown(self.socket, Int32(SHUT_RDWR))
        self.thread.join()
    }
}
