import Glibc
package import NIOCore
import Platform
import Replication
package import TLS

/// A connected socket, possibly encrypted, for one thread at a time. Only the calls that take a `KeepWaiting` block.
package final class Wire {
    private static let bufferBytes = 128 << 10
    package static let streamType = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)

    package let socket: Int32
    private var ownsSocket = true
    private var tls: TLSConnection?
    private var unread: [UInt8] = []
    private var unsent: [UInt8] = []
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Wire.bufferBytes, alignment: 1)

    package init(socket: Int32) { self.socket = socket }

    deinit {
        self.buffer.deallocate()
        if self.ownsSocket { close(self.socket) }
    }

    package convenience init(borrowing connection: RoutedClient.Connection) throws {
        self.init(socket: connection.socket)
        self.ownsSocket = false
        self.tls = connection.tls
        self.unread = connection.unread
        try self.decryptLentBytes()
    }

    package convenience init(to address: SocketAddress, _ keepWaiting: KeepWaiting) throws {
        self.init(
            socket: Glibc.socket(Int32(address.protocol.rawValue), Self.streamType | Int32(SOCK_NONBLOCK.rawValue), 0))
        guard address.withSockAddr({ connect(self.socket, $0, socklen_t($1)) }) == 0 || errno == EINPROGRESS else {
            throw Failure(call: "connect")
        }
        try self.wait(for: POLLOUT, keepWaiting)
    }

    /// A socket's path has at most 107 bytes, so it is named through a descriptor of its directory.
    package static func withAddress<Result>(in directory: String, port: Int, _ body: (SocketAddress) throws -> Result)
        throws
        -> Result
    {
        let descriptor = try Files.open(directory, O_RDONLY | O_DIRECTORY)
        defer { close(descriptor) }
        return try body(SocketAddress(unixDomainSocketPath: "/proc/thread-self/fd/\(descriptor)/.s.PGSQL.\(port)"))
    }

    package func tuneTCP() {
        let tcp = Int32(IPPROTO_TCP)
        let options: [(level: Int32, name: Int32, value: Int32)] = [
            (tcp, TCP_NODELAY, 1), (SOL_SOCKET, SO_KEEPALIVE, 1), (tcp, TCP_KEEPIDLE, 5), (tcp, TCP_KEEPINTVL, 1),
        ]
        for var option in options { setsockopt(self.socket, option.level, option.name, &option.value, 4) }
    }

    // MARK: Without waiting

    package var hasUnread: Bool { !self.unread.isEmpty }
    package var hasUnsent: Bool { !self.unsent.isEmpty }

    /// What has arrived, which may be nothing.
    package func receive() throws -> [UInt8] {
        if self.unread.isEmpty { try self.fill() }
        defer { self.unread = [] }
        return self.unread
    }

    /// What the socket does not take stays for `flush`.
    package func send(_ bytes: [UInt8]) throws {
        if let tls { try bytes.withUnsafeBytes { try tls.write($0) } } else { self.unsent += bytes }
        try self.flush()
    }

    package func flush() throws {
        self.tls?.takeOutput { self.unsent += $0 }
        guard self.hasUnsent else { return }
        let count = Glibc.send(self.socket, self.unsent, self.unsent.count, Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
        guard count >= 0 || errno == EAGAIN || errno == EINTR else { throw Failure(call: "send") }
        self.unsent.removeFirst(max(0, count))
    }

    private func fill() throws {
        let count = recv(self.socket, self.buffer.baseAddress, self.buffer.count, Int32(MSG_DONTWAIT))
        if count < 0, errno == EAGAIN || errno == EINTR { return }
        guard count > 0 else { throw count == 0 ? Failure("the connection was closed") : Failure(call: "recv") }
        try self.take(Array(UnsafeRawBufferPointer(rebasing: self.buffer[..<count])))
    }

    private func take(_ bytes: [UInt8]) throws {
        guard let tls else { return self.unread += bytes }
        try bytes.withUnsafeBytes {
            tls.lend($0)
            try self.decryptLentBytes()
        }
    }

    private func decryptLentBytes() throws {
        while let count = try self.tls?.read(into: self.buffer), count > 0 {
            self.unread += UnsafeRawBufferPointer(rebasing: self.buffer[..<count])
        }
        try self.flush()
    }

    // MARK: Waiting

    package func read(_ count: Int, _ keepWaiting: KeepWaiting) throws -> [UInt8] {
        while self.unread.count < count {
            try self.wait(for: POLLIN, keepWaiting)
            try self.fill()
        }
        defer { self.unread.removeFirst(count) }
        return Array(self.unread[..<count])
    }

    package func write(_ bytes: [UInt8], _ keepWaiting: KeepWaiting) throws {
        try self.send(bytes)
        while self.hasUnsent {
            try self.wait(for: POLLOUT, keepWaiting)
            try self.flush()
        }
    }

    /// Before closing. Unread bytes would reset the connection, and the other end could lose what it was told last.
    package func linger() {
        let keepWaiting = within(.seconds(1))
        try? self.write([], keepWaiting)
        shutdown(self.socket, Int32(SHUT_WR))
        while (try? self.read(1, keepWaiting)) != nil { self.unread = [] }
    }

    package func encrypt(_ tls: TLSConnection, _ keepWaiting: KeepWaiting) throws {
        let early = self.unread
        self.tls = tls
        self.unread = []
        try tls.begin()
        try self.take(early)
        while !tls.isReady {
            try self.wait(for: POLLIN, keepWaiting)
            try self.fill()
        }
    }

    private func wait(for event: Int32, _ keepWaiting: KeepWaiting) throws {
        var request = pollfd(fd: self.socket, events: Int16(event), revents: 0)
        while keepWaiting() { if poll(&request, 1, 20) > 0 { return } }
        throw Failure("no answer in time")
    }
}
