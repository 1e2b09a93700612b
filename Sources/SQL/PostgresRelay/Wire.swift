import Glibc
package import NIOCore
import Platform
import Replication
package import TLS

/// A connected socket, possibly encrypted, for one thread at a time. Only the calls that take a `KeepWaiting` block.
package final class Wire {
    /// A connection buffers this much in each direction. Beyond it, the sender waits.
    private static let bufferBytes = 128 << 10
    private static let maxKeptBytes = 32 << 10
    package static let streamType = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)

    package let socket: Int32
    /// The other end has said that it sends no more.
    private(set) var hasEnded = false
    private var ownsSocket = true
    private var tls: TLSConnection?
    private var unread: [UInt8] = []
    private var unsent: ArraySlice<UInt8> = []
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

    /// Replaces `bytes` by what has arrived, which may be nothing. A small array keeps its storage.
    package func receive(into bytes: inout [UInt8]) throws {
        bytes.removeAll(keepingCapacity: bytes.capacity <= Self.maxKeptBytes)
        if self.unread.isEmpty {
            // The caller's storage takes the bytes, without a copy between arrays.
            swap(&bytes, &self.unread)
            try self.fill()
        }
        swap(&bytes, &self.unread)
    }

    /// The next `receive` gives these again.
    package func putBack(_ bytes: ArraySlice<UInt8>) { self.unread.insert(contentsOf: bytes, at: 0) }

    /// What the socket does not take stays for `flush`.
    package func send(_ bytes: [UInt8]) throws {
        try bytes.withUnsafeBytes { plain in
            guard let tls else { return try self.sendOrKeep(plain) }
            try tls.write(plain)
            try tls.takeOutput(self.sendOrKeep)
        }
    }

    package func flush() throws {
        self.tls?.takeOutput { self.unsent += $0 }
        guard self.hasUnsent else { return }
        let count = try self.unsent.withUnsafeBytes(self.transmit)
        self.unsent = count < self.unsent.count ? self.unsent.dropFirst(count) : []
    }

    private func sendOrKeep(_ bytes: UnsafeRawBufferPointer) throws {
        let count = self.hasUnsent || bytes.isEmpty ? 0 : try self.transmit(bytes)
        if count < bytes.count { self.unsent += UnsafeRawBufferPointer(rebasing: bytes[count...]) }
    }

    /// Returns how many the socket has taken.
    private func transmit(_ bytes: UnsafeRawBufferPointer) throws -> Int {
        let count = Glibc.send(self.socket, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
        guard count >= 0 || errno == EAGAIN || errno == EINTR else { throw Failure(call: "send") }
        return max(0, count)
    }

    private func fill() throws {
        let count = recv(self.socket, self.buffer.baseAddress, self.buffer.count, Int32(MSG_DONTWAIT))
        if count < 0, errno == EAGAIN || errno == EINTR { return }
        self.hasEnded = count == 0
        guard count > 0 else { throw count == 0 ? Failure("the connection was closed") : Failure(call: "recv") }
        let arrived = UnsafeRawBufferPointer(rebasing: self.buffer[..<count])
        // Decryption writes to the same buffer.
        if self.tls == nil { self.unread += arrived } else { try self.decrypt(Array(arrived)) }
    }

    private func decrypt(_ bytes: [UInt8]) throws {
        try bytes.withUnsafeBytes {
            self.tls?.lend($0)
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

    /// Returns when there is something to read, or the wait is given up.
    package func awaitInput(_ keepWaiting: KeepWaiting) {
        if !self.hasUnread { try? self.wait(for: POLLIN, keepWaiting) }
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
        try self.decrypt(early)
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
