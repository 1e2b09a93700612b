import Database
import Glibc
import Platform
import PostgresRelay
import Synchronization
import TLS

/// A client's connection. Its thread reads and writes the socket itself, and waits there: a loop between the two would cost
/// each statement two more changes of threads.
final class ClientStream: @unchecked Sendable {
    // @unchecked: all but `isOpen` is for the client's thread alone.
    private let socket: Int32
    /// Set if the other end is a node that relays a client.
    let relayed: RelayedLogin?
    /// While it is, others may shut the connection down: afterwards the socket's number is another one's.
    private let isOpen = Mutex(true)
    private let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 16 << 10, alignment: 1)
    /// What was received and not read yet.
    private var received = 0..<0

    /// How long a client may take to read what was said last.
    private static let farewellSeconds = 1

    /// - Parameter socket: connected. `close` closes it.
    init(socket: Int32, relayed: RelayedLogin? = nil) {
        self.relayed = relayed
        self.socket = socket
        setsockopt(socket, Int32(IPPROTO_TCP), TCP_NODELAY, 1 as Int32)
        setsockopt(socket, SOL_SOCKET, SO_KEEPALIVE, 1 as Int32)
    }

    deinit {
        self.buffer.deallocate()
        self.sealed?.deallocate()
    }

    var isLocal: Bool { LocalSockets.admits(self.socket) }

    /// Empty if the client is gone.
    var remoteHost: String {
        if let relayed { return relayed.clientHost }
        var (address, length) = (sockaddr_storage(), socklen_t(MemoryLayout<sockaddr_storage>.size))
        var host = [CChar](repeating: 0, count: 128)
        withUnsafeMutableBytes(of: &address) { bytes in
            let address = bytes.baseAddress!.assumingMemoryBound(to: sockaddr.self)
            guard getpeername(self.socket, address, &length) == 0 else { return }
            getnameinfo(address, length, &host, socklen_t(128), nil, 0, NI_NUMERICHOST)
        }
        return String(decoding: host.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// The connection has ended.
    struct Closed: Error {}

    /// What is left for a client that has not logged in yet.
    struct Allowance {
        var end: Deadline
        var bytes: Int
    }

    /// Nil: no limit. Beyond it, reading throws.
    var allowance: Allowance?

    /// Asked now and then while the client makes no progress, with the milliseconds so far. True ends the connection.
    typealias StallCheck = (Int) -> Bool
    private static let stallCheckMilliseconds = 500

    /// Waits for so many bytes.
    func read(_ count: Int, givesUp: StallCheck = { _ in false }) throws -> [UInt8] {
        var bytes: [UInt8] = []
        // More than that is only a claim until it comes.
        bytes.reserveCapacity(min(count, self.buffer.count))
        while true {
            let part = self.received.prefix(count - bytes.count)
            bytes.append(contentsOf: self.buffer[part])
            self.received.removeFirst(part.count)
            if bytes.count == count { return bytes }
            var stalled = 0
            while try !self.receive(within: Self.stallCheckMilliseconds) { try self.noteStall(&stalled, givesUp) }
        }
    }

    private func noteStall(_ milliseconds: inout Int, _ givesUp: StallCheck) throws {
        milliseconds += Self.stallCheckMilliseconds
        guard givesUp(milliseconds) else { return }
        // In the middle of a message, the conversation cannot go on.
        self.shutDown()
        throw Closed()
    }

    /// Waits until there is something to read, or the connection has ended.
    /// - Parameter milliseconds: 0: for as long as it takes.
    /// - Returns: false where the time is over first.
    func awaitBytes(milliseconds: Int) -> Bool {
        guard self.received.isEmpty else { return true }
        // Of an end `read` hears again.
        return (try? self.receive(within: milliseconds)) ?? true
    }

    /// - Parameter limit: in milliseconds; 0: none.
    /// - Returns: false where the time is over first.
    private func receive(within limit: Int) throws -> Bool {
        var count = 0
        if let sealed = self.sealed {
            count = try self.decrypt()
            while count == 0 {
                let received = try self.receive(into: sealed, within: limit)
                guard received > 0 else { return false }
                self.encryption.withLock { $0?.lend(UnsafeRawBufferPointer(rebasing: sealed[..<received])) }
                count = try self.decrypt()
            }
        } else {
            count = try self.receive(into: self.buffer, within: limit)
        }
        self.received = 0..<count
        return count > 0
    }

    /// - Returns: 0 where the time is over first.
    private func receive(into room: UnsafeMutableRawBufferPointer, within limit: Int) throws -> Int {
        while true {
            let patience = try self.patience()
            let wait = limit > 0 && patience > 0 ? min(limit, patience) : max(limit, patience)
            if wait > 0 { self.limit = wait }
            let count = recv(self.socket, room.baseAddress, min(room.count, self.allowance?.bytes ?? .max), 0)
            if count > 0 {
                self.allowance?.bytes -= count
                return count
            }
            guard count < 0, errno == EINTR || errno == EAGAIN else { throw Closed() }
            guard errno == EAGAIN else { continue }
            if limit > 0, wait == limit { return 0 }
            self.limit = 0
        }
    }

    /// The milliseconds that are left of the allowance; 0 if there is none.
    private func patience() throws -> Int {
        guard let allowance else { return 0 }
        guard allowance.bytes > 0 else { throw ProtocolViolation(message: "too much data before authentication") }
        let now = Deadline.now
        guard now < allowance.end else { throw PostgresError("57014", "canceling authentication due to timeout") }
        return Int((allowance.end.nanoseconds - now.nanoseconds) / 1_000_000) + 1
    }

    /// What the socket waits for at most. Left as it was where none is wanted, until it strikes: messages of transactions, which
    /// have one, and those between them would set it to and fro.
    private var limit = 0 {
        didSet {
            guard self.limit != oldValue else { return }
            setsockopt(
                self.socket, SOL_SOCKET, SO_RCVTIMEO,
                timeval(tv_sec: self.limit / 1000, tv_usec: self.limit % 1000 * 1000))
        }
    }

    /// Sends bytes, and waits while the client does not take them.
    func write(_ bytes: [UInt8], givesUp: StallCheck = { _ in false }) throws {
        try bytes.withUnsafeBytes { bytes in
            guard self.isEncrypted else { return try self.send(bytes, givesUp: givesUp) }
            try self.encryption.withLock { encryption in
                guard let encryption else { throw Closed() }
                var rest = bytes[...]
                while !rest.isEmpty {
                    // Not all at once: it would be in memory twice.
                    try encryption.write(UnsafeRawBufferPointer(rebasing: rest.prefix(Self.pieceBytes)))
                    try encryption.takeOutput { try self.send($0, givesUp: givesUp) }
                    rest = rest.dropFirst(Self.pieceBytes)
                }
            }
        }
    }

    private func send(_ bytes: UnsafeRawBufferPointer, givesUp: StallCheck = { _ in false }) throws {
        let flags = Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT)
        var (sent, stalled) = (0, 0)
        while sent < bytes.count {
            let count = Glibc.send(self.socket, bytes.baseAddress! + sent, bytes.count - sent, flags)
            if count >= 0 {
                (sent, stalled) = (sent + count, 0)
                continue
            }
            guard errno == EINTR || errno == EAGAIN else { throw Closed() }
            var room = pollfd(fd: self.socket, events: Int16(POLLOUT), revents: 0)
            if poll(&room, 1, Int32(Self.stallCheckMilliseconds)) == 0 { try self.noteStall(&stalled, givesUp) }
        }
    }

    // MARK: Encryption

    /// The other thread that writes while this one waits for the client (see `Mailbox`) needs it too.
    private let encryption = Mutex<TLSConnection?>(nil)
    /// What came encrypted; nil: nothing does.
    private var sealed: UnsafeMutableRawBufferPointer?
    var isEncrypted: Bool { self.sealed != nil }

    private static let pieceBytes = 64 << 10
    private static let patienceSeconds = 10

    /// The next byte, which stays.
    func peek() throws -> UInt8 {
        while self.received.isEmpty { _ = try self.receive(within: 0) }
        return self.buffer[self.received.lowerBound]
    }

    /// What the client sent already that nobody has read.
    var hasUnread: Bool { !self.received.isEmpty }

    /// Proves to the client who the server is; from here on both speak TLS.
    /// - Returns: the protocol that the client named (ALPN).
    /// - Throws: `TLSFailure`, also where the client takes too long.
    func encrypt(_ context: TLSContext) throws -> String? {
        let connection = TLSConnection(context)
        let sealed = UnsafeMutableRawBufferPointer.allocate(byteCount: self.buffer.count, alignment: 1)
        self.sealed = sealed
        sealed.copyMemory(from: UnsafeRawBufferPointer(rebasing: self.buffer[self.received]))
        connection.lend(UnsafeRawBufferPointer(rebasing: sealed[..<self.received.count]))
        self.received = 0..<0
        self.encryption.withLock { $0 = connection }
        let end = time(nil) + Self.patienceSeconds
        while true {
            let count = try self.decrypt()
            self.received = 0..<count
            if self.encryption.withLock({ $0?.isReady == true }) { break }
            let received = try self.receive(into: sealed, within: Self.patienceSeconds * 1000)
            guard received > 0, time(nil) <= end else {
                throw TLSFailure(description: "it did not prove itself in time")
            }
            self.encryption.withLock { $0?.lend(UnsafeRawBufferPointer(rebasing: sealed[..<received])) }
        }
        return connection.applicationProtocol
    }

    /// Of what was lent, into `buffer`. What TLS itself has to say to that is sent.
    /// - Returns: 0 where more is needed.
    private func decrypt() throws -> Int {
        try self.encryption.withLock { encryption in
            guard let encryption else { throw Closed() }
            let count: Int
            do { count = try encryption.read(into: self.buffer) } catch {
                // It tells the client why.
                try? encryption.takeOutput { try self.send($0) }
                throw error
            }
            if encryption.hasOutput { try encryption.takeOutput { try self.send($0) } }
            guard count > 0 || !encryption.isInputEnded else { throw Closed() }
            return count
        }
    }

    /// For a router, which reads and writes the socket from here on. `close` still closes it. Until the router
    /// uses it, it can be taken back.
    func lend() -> RoutedClient.Connection {
        (self.socket, self.encryption.withLock { $0 }, Array(self.buffer[self.received]))
    }

    /// Ends the connection from another thread: its own finds it closed.
    func shutDown() {
        self.isOpen.withLock { isOpen in
            if isOpen { _ = shutdown(self.socket, Int32(SHUT_RDWR)) }
        }
    }

    /// Wakes a session that waits for its client, which can still be told why it ends.
    func endInput() {
        self.isOpen.withLock { isOpen in
            if isOpen { _ = shutdown(self.socket, Int32(SHUT_RD)) }
        }
    }

    /// Once, by the client's thread: waits until the client has had what was said last.
    func close() {
        self.encryption.withLock { encryption in
            encryption?.end()
            try? encryption?.takeOutput { try self.send($0) }
        }
        // Unread bytes would make a reset of the end, and the client would not get what was said last.
        shutdown(self.socket, Int32(SHUT_WR))
        self.limit = Self.farewellSeconds * 1000
        let end = time(nil) + Self.farewellSeconds
        while recv(self.socket, self.buffer.baseAddress, self.buffer.count, 0) > 0, time(nil) <= end {}
        self.drop()
    }

    /// In place of `close`, where nobody may wait for the client.
    func drop() {
        self.isOpen.withLock { isOpen in
            isOpen = false
            _ = Glibc.close(self.socket)
        }
    }
}

func setsockopt<Value>(_ socket: Int32, _ level: Int32, _ option: Int32, _ value: Value) {
    _ = withUnsafePointer(to: value) {
        Glibc.setsockopt(socket, level, option, $0, socklen_t(MemoryLayout<Value>.size))
    }
}
