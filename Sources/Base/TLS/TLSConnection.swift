import COpenSSL

/// One connection's TLS (1.2 or 1.3) without its socket: what the other side sent goes in by `lend` and comes out of `read` as
/// plain bytes; what is to be sent stands in `output`.
///
/// Used by one thread at a time, whichever. It holds some 20 KiB, and for a while one record (16 KiB) that is not whole.
package final class TLSConnection: @unchecked Sendable {
    /// Both ends of the wire, as libssl has them.
    private final class Wire {
        var input = UnsafeRawBufferPointer(start: nil, count: 0)
        var output: [UInt8] = []
        /// Of this connection alone, in the place of certificates.
        var secret: [UInt8]?
    }

    private let ssl: OpaquePointer
    private let wire = Wire()
    /// Lives as long as connections made from it.
    private let context: TLSContext
    /// The other side has said that it sends no more.
    package private(set) var isInputEnded = false
    private var hasFailed = false

    /// - Parameters:
    ///   - host: that a client wants to reach: the server's certificate has to be for it. Nil where any is good that the context trusts.
    ///   - secret: of at least 32 bytes, which both sides have, in the place of certificates.
    package init(_ context: TLSContext, host: String? = nil, secret: [UInt8]? = nil) {
        guard let ssl = SSL_new(context.pointer), let bio = BIO_new(Self.method) else {
            fatalError("no memory for TLS")
        }
        self.context = context
        self.ssl = ssl
        self.wire.secret = secret
        BIO_set_data(bio, Unmanaged.passUnretained(self.wire).toOpaque())
        BIO_set_init(bio, 1)
        SSL_set_bio(ssl, bio, bio)
        if context.isServer { SSL_set_accept_state(ssl) } else { SSL_set_connect_state(ssl) }
        if secret != nil {
            SSL_set_psk_find_session_callback(ssl) { ssl, _, _, session in
                session?.pointee = TLSConnection.session(of: ssl)
                return 1
            }
            SSL_set_psk_use_session_callback(ssl) { ssl, _, identity, length, session in
                identity?.pointee = TLSConnection.identity
                length?.pointee = 1
                session?.pointee = TLSConnection.session(of: ssl)
                return 1
            }
        }
        if let host { self.expect(host) }
    }

    deinit { SSL_free(self.ssl) }

    private func expect(_ host: String) {
        if X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(self.ssl), host) == 1 { return }
        SSL_set1_host(self.ssl, host)
        _ = kintsugi_ssl_set_server_name(self.ssl, host)
    }

    // MARK: Bytes

    /// Both sides have proved who they are: from here on `write` may be called.
    package var isReady: Bool { SSL_is_init_finished(self.ssl) == 1 }

    /// That the client named and the server took (ALPN).
    package var applicationProtocol: String? {
        var name: UnsafePointer<UInt8>?
        var length: UInt32 = 0
        SSL_get0_alpn_selected(self.ssl, &name, &length)
        return name.map { String(decoding: UnsafeBufferPointer(start: $0, count: Int(length)), as: UTF8.self) }
    }

    /// What the other side sent: it has to stay where it is until `read` gives nothing, or fails.
    package func lend(_ bytes: UnsafeRawBufferPointer) { self.wire.input = bytes }

    /// Plain bytes of what was lent.
    /// - Returns: how many; 0: all that was lent is used up, or the other side sends no more.
    /// - Throws: what is in `output` then tells the other side why.
    package func read(into room: UnsafeMutableRawBufferPointer) throws(TLSFailure) -> Int {
        guard !self.isInputEnded, !self.hasFailed else { return 0 }
        ERR_clear_error()
        var count = 0
        let result = SSL_read_ex(self.ssl, room.baseAddress, room.count, &count)
        if result == 1 { return count }
        switch SSL_get_error(self.ssl, result) {
        case SSL_ERROR_WANT_READ: return 0
        case SSL_ERROR_ZERO_RETURN:
            self.isInputEnded = true
            self.wire.input = UnsafeRawBufferPointer(start: nil, count: 0)
            return 0
        default: throw self.failure()
        }
    }

    /// Encrypts bytes into `output`. Not before `isReady`, nor after `end`.
    package func write(_ bytes: UnsafeRawBufferPointer) throws(TLSFailure) {
        guard bytes.count > 0 else { return }
        ERR_clear_error()
        var count = 0
        guard !self.hasFailed, SSL_write_ex(self.ssl, bytes.baseAddress, bytes.count, &count) == 1 else {
            throw self.failure()
        }
    }

    /// A client's first bytes, which wait for nothing.
    package func begin() throws(TLSFailure) {
        ERR_clear_error()
        let result = SSL_do_handshake(self.ssl)
        guard result == 1 || SSL_get_error(self.ssl, result) == SSL_ERROR_WANT_READ else { throw self.failure() }
    }

    /// Nothing more is written: says so to the other side.
    package func end() {
        guard self.isReady, !self.hasFailed else { return }
        ERR_clear_error()
        SSL_shutdown(self.ssl)
        ERR_clear_error()
    }

    /// Bytes for the other side.
    package var hasOutput: Bool { !self.wire.output.isEmpty }

    /// Hands over what is to be sent; afterwards it is gone from here.
    package func takeOutput<Result>(_ body: (UnsafeRawBufferPointer) throws -> Result) rethrows -> Result {
        defer { self.wire.output.removeAll(keepingCapacity: self.wire.output.capacity <= 1024) }
        return try self.wire.output.withUnsafeBytes(body)
    }

    private func failure() -> TLSFailure {
        self.hasFailed = true
        self.wire.input = UnsafeRawBufferPointer(start: nil, count: 0)
        let verdict = Int(SSL_get_verify_result(self.ssl))
        let failure = TLSFailure.last()
        guard verdict != Int(X509_V_OK) else { return failure }
        return TLSFailure(
            description: "\(failure): \(X509_verify_cert_error_string(verdict).map { String(cString: $0) } ?? "")")
    }

    // MARK: What libssl calls

    private static func wire(_ bio: OpaquePointer?) -> Wire {
        Unmanaged<Wire>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
    }

    /// Where libssl reads what was lent and writes what is to be sent.
    nonisolated(unsafe) private static let method: OpaquePointer = {
        let type = BIO_get_new_index() | BIO_TYPE_SOURCE_SINK
        guard let method = BIO_meth_new(type, "lent bytes") else { fatalError("no memory for TLS") }
        BIO_meth_set_write(method) { bio, bytes, count in
            guard let bytes, count > 0 else { return 0 }
            TLSConnection.wire(bio).output.append(contentsOf: UnsafeRawBufferPointer(start: bytes, count: Int(count)))
            return count
        }
        BIO_meth_set_read(method) { bio, room, size in
            kintsugi_bio_clear(bio)
            let wire = TLSConnection.wire(bio)
            let count = min(Int(size), wire.input.count)
            guard let room, count > 0 else {
                kintsugi_bio_wants_more(bio)
                return -1
            }
            room.update(from: wire.input.baseAddress!.assumingMemoryBound(to: CChar.self), count: count)
            wire.input = UnsafeRawBufferPointer(rebasing: wire.input[count...])
            return Int32(count)
        }
        BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return method
    }()

    /// Each connection has a secret of its own, so there is nothing to tell apart.
    nonisolated(unsafe) private static let identity: UnsafePointer<UInt8> = {
        let byte = UnsafeMutablePointer<UInt8>.allocate(capacity: 1)
        byte.initialize(to: 1)
        return UnsafePointer(byte)
    }()

    /// The secret, in the shape of a session that both sides had before (RFC 8446, 4.2.11).
    private static func session(of ssl: OpaquePointer?) -> OpaquePointer? {
        guard let secret = self.wire(SSL_get_rbio(ssl)).secret, let session = SSL_SESSION_new() else { return nil }
        let cipher: [UInt8] = [0x13, 0x01]  // TLS_AES_128_GCM_SHA256
        guard SSL_SESSION_set1_master_key(session, secret, secret.count) == 1,
            SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, cipher)) == 1,
            SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1
        else {
            SSL_SESSION_free(session)
            return nil
        }
        return session
    }
}
