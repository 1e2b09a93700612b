import Glibc
package import Platform
import TLS

package struct ClientError: Error, Sendable, CustomStringConvertible {
    package var description: String
    /// Of a server's own refusal: its code.
    package var code: String?
    /// In the place of a server's own: neither side got so far.
    package static let tls = "TLS"
    /// The same: the machine says that nobody listens there.
    package static let refused = "ECONNREFUSED"

    /// The node's `AdminError`, or the `FileError` of a send or receive.
    package var cause: (any Error)?

    package var isTimeout: Bool { (self.cause as? FileError)?.code == ETIMEDOUT }

    package init(description: String, code: String? = nil, cause: (any Error)? = nil) {
        self.cause = cause
        self.description = description
        self.code = code
    }
}

/// A blocking connection to one server, each step with a time limit.
package final class ClientSocket {
    private let descriptor: Int32
    /// It is one of the `LocalSockets`, which are not encrypted.
    private(set) var isLocal = false
    private var buffer: [UInt8] = []
    private var offset = 0
    private var limitMilliseconds = 0
    /// Since the last receive.
    private var sentBytes: Int = 0
    private var tls: TLSConnection?
    private static let maxLineBytes = 32 << 20
    private static let smallRequest: Int = 16 << 10
    private static let lookMilliseconds: Int = 50

    /// - Parameter host: a name, or an address of IPv4 or IPv6. Each address of a name is tried.
    /// - Throws: where nobody answers in time.
    package init(host: String, port: Int, local: LocalSockets? = nil, timeoutMilliseconds: Int) throws(ClientError) {
        if let descriptor = local?.connect(host: host, port: port) {
            self.descriptor = descriptor
            self.isLocal = true
            self.limit(timeoutMilliseconds)
            return
        }
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        let isBracketed = host.hasPrefix("[") && host.hasSuffix("]")
        let code = getaddrinfo(isBracketed ? String(host.dropFirst().dropLast()) : host, "\(port)", &hints, &found)
        guard code == 0 else {
            throw ClientError(description: "the host '\(host)' is not known: \(String(cString: gai_strerror(code)))")
        }
        defer { freeaddrinfo(found) }
        var failure: ClientError?
        var next = found
        while let address = next?.pointee {
            do throws(ClientError) {
                self.descriptor = try Self.connected(address, timeoutMilliseconds)
                self.limit(timeoutMilliseconds)
                return
            } catch { failure = failure ?? error }
            next = address.ai_next
        }
        throw failure!
    }

    private static func connected(_ address: addrinfo, _ milliseconds: Int) throws(ClientError) -> Int32 {
        let descriptor = Glibc.socket(
            address.ai_family, address.ai_socktype | Int32(SOCK_CLOEXEC.rawValue) | Int32(SOCK_NONBLOCK.rawValue), 0)
        func refused(_ code: Int32) -> ClientError {
            close(descriptor)
            return ClientError(
                description: "connect: \(String(cString: strerror(code)))",
                code: code == ECONNREFUSED ? ClientError.refused : nil)
        }
        if connect(descriptor, address.ai_addr, address.ai_addrlen) != 0 {
            guard errno == EINPROGRESS else { throw refused(errno) }
            guard (try? Impatience.wait(for: POLLOUT, on: descriptor, milliseconds: milliseconds)) == true else {
                throw refused(ETIMEDOUT)
            }
            var code: Int32 = 0
            var length = socklen_t(MemoryLayout<Int32>.size)
            getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &length)
            guard code == 0 else { throw refused(code) }
        }
        var one: Int32 = 1
        setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &one, socklen_t(MemoryLayout<Int32>.size))
        _ = fcntl(descriptor, F_SETFL, fcntl(descriptor, F_GETFL) & ~O_NONBLOCK)
        return descriptor
    }

    deinit { close(self.descriptor) }

    /// For each send and receive from here on.
    package func limit(_ milliseconds: Int) {
        self.limitMilliseconds = milliseconds
        var time = timeval(tv_sec: milliseconds / 1000, tv_usec: (milliseconds % 1000) * 1000)
        setsockopt(self.descriptor, SOL_SOCKET, SO_RCVTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
        setsockopt(self.descriptor, SOL_SOCKET, SO_SNDTIMEO, &time, socklen_t(MemoryLayout<timeval>.size))
    }

    // MARK: Encryption

    /// Has the server prove who it is; from here on both speak TLS.
    package func encrypt(_ tls: ClientTLS, host: String) throws(ClientError) {
        guard !self.isLocal else { return }
        let connection = TLSConnection(tls.context, host: tls.checks(host) ? host : nil)
        self.tls = connection
        do throws(TLSFailure) { try connection.begin() } catch { throw Self.failure(error) }
        try self.sendSealed()
        while !connection.isReady { try self.receive() }
    }

    private static func failure(_ failure: TLSFailure) -> ClientError {
        ClientError(description: "TLS: \(failure)", code: ClientError.tls)
    }

    private func sendSealed() throws(ClientError) {
        guard let bytes = self.tls?.takeOutput({ Array($0) }), !bytes.isEmpty else { return }
        try self.sendPlain(bytes)
    }

    /// What was received, decrypted, goes into the buffer.
    private func open(_ sealed: [UInt8], by connection: TLSConnection) throws(ClientError) {
        let outcome = sealed.withUnsafeBytes { sealed -> Result<Void, TLSFailure> in
            connection.lend(sealed)
            return withUnsafeTemporaryAllocation(byteCount: 16 << 10, alignment: 1) { room in
                do throws(TLSFailure) {
                    while true {
                        let count = try connection.read(into: room)
                        guard count > 0 else { return .success(()) }
                        self.buffer.append(contentsOf: room[..<count])
                    }
                } catch { return .failure(error) }
            }
        }
        // Where it failed the server hears why.
        try self.sendSealed()
        do { try outcome.get() } catch { throw Self.failure(error) }
    }

    package func send(_ bytes: [UInt8]) throws(ClientError) {
        guard let tls = self.tls else { return try self.sendPlain(bytes) }
        let outcome = bytes.withUnsafeBytes { bytes -> Result<Void, TLSFailure> in
            do throws(TLSFailure) { return .success(try tls.write(bytes)) } catch { return .failure(error) }
        }
        do { try outcome.get() } catch { throw Self.failure(error) }
        try self.sendSealed()
    }

    private func sendPlain(_ bytes: [UInt8]) throws(ClientError) {
        self.sentBytes += bytes.count
        let isImpatient = Impatience.isSet && self.limitMilliseconds > 0
        let flags = Int32(MSG_NOSIGNAL) | (isImpatient ? Int32(MSG_DONTWAIT) : 0)
        var sent = 0
        while sent < bytes.count {
            let count = bytes[sent...].withUnsafeBytes { Glibc.send(self.descriptor, $0.baseAddress, $0.count, flags) }
            if isImpatient, count < 0, errno == EAGAIN {
                let hasRoom = try Impatience.wait(
                    for: POLLOUT, on: self.descriptor, milliseconds: self.limitMilliseconds)
                guard hasRoom else { throw self.failure("send", ETIMEDOUT) }
                continue
            }
            guard count > 0 else { throw self.failure("send", errno) }
            sent += count
        }
    }

    /// Up to CR and LF, which it leaves out.
    package func line() throws(ClientError) -> String {
        var at = self.offset
        while true {
            while at + 1 < self.buffer.count {
                if self.buffer[at] == 0x0d, self.buffer[at + 1] == 0x0a {
                    defer { self.offset = at + 2 }
                    return String(decoding: self.buffer[self.offset..<at], as: UTF8.self)
                }
                at += 1
            }
            at -= self.offset
            guard at < Self.maxLineBytes else { throw ClientError(description: "a line of the reply is too long") }
            try self.receive()
            at += self.offset
        }
    }

    /// Many bytes, which go from the socket to where they stay.
    package func bytes(_ count: Int) throws(ClientError) -> [UInt8] {
        guard self.tls == nil, !Impatience.isSet else { return Array(try self.take(count)) }
        var failure: ClientError?
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { room, filled in
            filled = min(count, self.buffer.count - self.offset)
            _ = UnsafeMutableBufferPointer(rebasing: room[..<filled])
                .update(fromContentsOf: self.buffer[self.offset..<self.offset + filled])
            self.offset += filled
            while filled < count {
                let received = recv(self.descriptor, room.baseAddress! + filled, count - filled, 0)
                guard received > 0 else {
                    failure =
                        received == 0
                        ? ClientError(description: "the connection was closed") : self.failure("receive", errno)
                    return
                }
                filled += received
            }
        }
        if let failure { throw failure }
        return bytes
    }

    /// Whether the other side still listens, as far as is known without asking it.
    package var isOpen: Bool {
        var byte: UInt8 = 0
        return recv(self.descriptor, &byte, 1, Int32(MSG_PEEK) | Int32(MSG_DONTWAIT)) < 0 && errno == EAGAIN
    }

    func take(_ count: Int) throws(ClientError) -> ArraySlice<UInt8> {
        while self.buffer.count - self.offset < count { try self.receive() }
        defer { self.offset += count }
        return self.buffer[self.offset..<self.offset + count]
    }

    /// What there is, at least one byte; nil where the connection has ended.
    func some() throws(ClientError) -> ArraySlice<UInt8>? {
        if self.offset == self.buffer.count {
            guard try self.receiveMore() else { return nil }
        }
        defer { self.offset = self.buffer.count }
        return self.buffer[self.offset...]
    }

    private func receive() throws(ClientError) {
        guard try self.receiveMore() else { throw ClientError(description: "the connection was closed") }
    }

    /// False at the end.
    private func receiveMore() throws(ClientError) -> Bool {
        guard self.tls?.isInputEnded != true else { return false }
        // What was taken goes, before more comes.
        self.buffer.removeSubrange(..<self.offset)
        self.offset = 0
        try self.awaitDelivery()
        if Impatience.isSet,
            try !Impatience.wait(for: POLLIN, on: self.descriptor, milliseconds: self.limitMilliseconds)
        {
            throw self.failure("receive", ETIMEDOUT)
        }
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        let count = recv(self.descriptor, &chunk, chunk.count, 0)
        guard count >= 0 else { throw self.failure("receive", errno) }
        guard let tls = self.tls, count > 0 else {
            self.buffer.append(contentsOf: chunk[..<count])
            return count > 0
        }
        let known = self.buffer.count
        try self.open(Array(chunk[..<count]), by: tls)
        // The last bytes may come together with the end.
        return self.buffer.count > known || !tls.isInputEnded
    }

    /// On a narrow link most of a large request is still in the kernel when `send` returns. That is not the server's silence.
    private func awaitDelivery() throws(ClientError) {
        guard exchange(&self.sentBytes, with: 0) > Self.smallRequest else { return }
        var (queued, silence) = (Int32.max, 0)
        while case var left = Int32(0), ioctl(self.descriptor, UInt(TIOCOUTQ), &left) == 0, left > Self.smallRequest {
            (queued, silence) = (left, left < queued ? 0 : silence + Self.lookMilliseconds)
            guard silence < self.limitMilliseconds || self.limitMilliseconds == 0 else {
                throw self.failure("send", ETIMEDOUT)
            }
            if try Impatience.wait(for: POLLIN, on: self.descriptor, milliseconds: Self.lookMilliseconds) { return }
        }
    }

    private func failure(_ what: String, _ code: Int32) -> ClientError {
        let error = FileError(call: what, path: "socket", code: code == EAGAIN ? ETIMEDOUT : code)
        return ClientError(description: "\(what): \(error.reason)", cause: error)
    }
}
