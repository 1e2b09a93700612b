import Formats
import Glibc
package import Logging
package import Node
import NodeCore
import Platform
import Replication

/// The unprivileged half, a thread of the node. While this host holds the floating address, it keeps the register up to
/// date with the host's connections, and hands each round of tickles to `TickleSender` through a pipe.
package struct ClientWatch: Sendable {
    private static let pauseMicroseconds = 100_000
    /// Many connections are listed less often, which bounds the work and the traffic between nodes.
    private static let microsecondsPerConnection = 40
    /// For a sender that does not read.
    private static let timeoutMilliseconds: Int32 = 2000

    private let address: HostAddress
    private let register: SharedClientRegister
    private let pipe: String

    package init(of address: HostAddress, register: SharedClientRegister, pipe: String) {
        self.address = address
        self.register = register
        self.pipe = pipe
    }

    /// - Parameter name: of the file in the node's `directory` that keeps this host's clients.
    package func start(keepingFile name: String, in directory: String, logger: Logger) {
        startThread(stackBytes: 1 << 20) {
            if ConnectionTable.connections(to: self.address.bytes) == nil {
                logger.warning(
                    "cannot list TCP connections, so clients that only wait will not notice if this host dies: load the kernel's module tcp_diag"
                )
            }
            var file = ClientFile(name, in: directory, of: self.address)
            self.register.withLock { $0.remember(file.clients) }
            while true {
                let count = self.observe()
                file.save(self.register.withLock { $0.ownClients }, now: Instant(nanoseconds: monotonicNow()))
                self.tickleIfDue()
                usleep(UInt32(Self.pauseMicroseconds + count * Self.microsecondsPerConnection))
            }
        }
    }

    /// - Returns: the number of connections.
    private func observe() -> Int {
        let connections = self.address.isHeld ? ConnectionTable.connections(to: self.address.bytes) ?? [] : nil
        // The host resets its connections when it has let go, so a list that ends after that may lack some.
        guard let connections, self.address.isHeld else {
            self.register.withLock { $0.release() }
            return 0
        }
        let clients = ClientList(address: self.address.bytes, connections: connections)
        self.register.withLock { $0.hold(with: clients) }
        return clients.count
    }

    private func tickleIfDue() {
        let now = Instant(nanoseconds: monotonicNow())
        guard let lists = self.register.withLock({ $0.dueRound(at: now) }) else { return }
        if lists.contains(where: { $0.count > 0 }) {
            // It opens only while the address's service waits for a round.
            let fd = open(self.pipe, O_WRONLY | O_NONBLOCK | O_CLOEXEC)
            guard fd >= 0 else { return }
            defer { close(fd) }
            Self.write(Self.lines(for: lists, from: self.address), to: fd)
        }
        self.register.withLock { $0.finishRound(at: Instant(nanoseconds: monotonicNow())) }
    }

    static func lines(for lists: [ClientList], from address: HostAddress) -> [UInt8] {
        let connections = lists.flatMap(\.connections).prefix(ClientList.maxConnections)
        var text: [UInt8] = []
        for connection in connections {
            guard let tickle = Tickle(connection, from: address) else { continue }
            text.append(contentsOf: tickle.line.utf8)
            text.append(UInt8(ascii: "\n"))
        }
        return text
    }

    private static func write(_ text: [UInt8], to fd: Int32) {
        var rest = text[...]
        var room = pollfd(fd: fd, events: Int16(POLLOUT), revents: 0)
        while !rest.isEmpty, poll(&room, 1, Self.timeoutMilliseconds) == 1 {
            let count = rest.withUnsafeBytes { Glibc.write(fd, $0.baseAddress, $0.count) }
            guard count > 0 else { return }
            rest = rest.dropFirst(count)
        }
    }
}
