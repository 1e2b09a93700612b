import COpenSSL
import Glibc

/// What connections of one kind go by: certificates, and whom they trust. Made once for many connections, and not changed.
package final class TLSContext: @unchecked Sendable {
    // @unchecked: libssl counts references to it with a lock, and nothing changes it after `init`.
    let pointer: OpaquePointer
    let isServer: Bool

    private init(isServer: Bool, lowest: Int32) {
        guard let pointer = SSL_CTX_new(isServer ? TLS_server_method() : TLS_client_method()) else {
            fatalError("no memory for TLS")
        }
        self.pointer = pointer
        self.isServer = isServer
        kintsugi_ssl_ctx_set_defaults(pointer)
        let isSet =
            kintsugi_ssl_ctx_set_versions(pointer, lowest, TLS1_3_VERSION) == 1
            && SSL_CTX_set_cipher_list(pointer, "ECDHE+AESGCM:ECDHE+CHACHA20") == 1
            && SSL_CTX_set_ciphersuites(
                pointer, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256") == 1
            && kintsugi_ssl_ctx_set_groups(pointer, "X25519:P-256:P-384") == 1
        precondition(isSet, "libssl lacks what TLS 1.2 and 1.3 are made of")
    }

    deinit { SSL_CTX_free(self.pointer) }

    // MARK: Kinds

    /// For a server's clients.
    /// - Parameters:
    ///   - certificate: a PEM file: the server's certificate, then those of authorities between it and the root.
    ///   - key: a PEM file without a passphrase.
    ///   - clientAuthority: a PEM file; clients then need a certificate of one of these authorities.
    /// - Throws: a sentence that says what is wrong with which file.
    package static func server(
        certificate: String, key: String, clientAuthority: String?
    ) throws(TLSFailure) -> TLSContext {
        let context = TLSContext(isServer: true, lowest: TLS1_2_VERSION)
        try context.identify(certificate: certificate, key: key)
        if let clientAuthority {
            try context.trust(clientAuthority)
            SSL_CTX_set_client_CA_list(context.pointer, SSL_load_client_CA_file(clientAuthority))
            SSL_CTX_set_verify(context.pointer, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)
        }
        context.offerSessionsAndProtocols()
        return context
    }

    /// The same, with a certificate that is in no file.
    static func server(
        certificate: Certificate, key: PrivateKey, chain: [Certificate]
    ) throws(TLSFailure) -> TLSContext {
        let context = TLSContext(isServer: true, lowest: TLS1_2_VERSION)
        let keepsReference = 1
        guard SSL_CTX_use_certificate(context.pointer, certificate.pointer) == 1,
            SSL_CTX_use_PrivateKey(context.pointer, key.pointer) == 1,
            chain.allSatisfy({
                SSL_CTX_ctrl(context.pointer, SSL_CTRL_CHAIN_CERT, keepsReference, UnsafeMutableRawPointer($0.pointer))
                    == 1
            })
        else { throw TLSFailure.last() }
        context.offerSessionsAndProtocols()
        return context
    }

    private func offerSessionsAndProtocols() {
        let name = Array("kintsugi".utf8)
        SSL_CTX_set_session_id_context(self.pointer, name, UInt32(name.count))
        SSL_CTX_set_num_tickets(self.pointer, 1)
        SSL_CTX_set_alpn_select_cb(
            self.pointer,
            { _, chosen, length, offered, count, _ in
                guard let chosen, let length, let offered else { return SSL_TLSEXT_ERR_NOACK }
                let bytes = UnsafeBufferPointer(start: offered, count: Int(count))
                var at = 0
                while at < bytes.count, at + Int(bytes[at]) < bytes.count {
                    let name = UnsafeBufferPointer(rebasing: bytes[at + 1...at + Int(bytes[at])])
                    if TLSContext.applicationProtocols.contains(where: { $0.elementsEqual(name) }) {
                        chosen.pointee = name.baseAddress
                        length.pointee = UInt8(name.count)
                        return SSL_TLSEXT_ERR_OK
                    }
                    at += 1 + name.count
                }
                return SSL_TLSEXT_ERR_NOACK
            }, nil)
    }

    /// Refuses every client by an alert of TLS.
    static func serverWithoutCertificate() -> TLSContext { TLSContext(isServer: true, lowest: TLS1_2_VERSION) }

    private static let applicationProtocols = ["postgresql", "http/1.1"].map { Array($0.utf8) }

    /// For clients.
    /// - Parameters:
    ///   - authorities: PEM files: of authorities, or of the very servers that are to be reached.
    ///   - identity: PEM files of a certificate and its key, where servers want one.
    package static func client(
        trusting authorities: [String], identity: (certificate: String, key: String)? = nil
    ) throws(TLSFailure) -> TLSContext {
        let context = TLSContext(isServer: false, lowest: TLS1_2_VERSION)
        for file in authorities { try context.trust(file) }
        if let identity { try context.identify(certificate: identity.certificate, key: identity.key) }
        X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context.pointer), UInt(X509_V_FLAG_PARTIAL_CHAIN))
        SSL_CTX_set_verify(context.pointer, SSL_VERIFY_PEER, nil)
        return context
    }

    /// For clients whose authorities are in no file.
    package static func client(trustingCertificates authorities: [Certificate]) throws(TLSFailure) -> TLSContext {
        let context = try Self.client(trusting: [])
        let store = SSL_CTX_get_cert_store(context.pointer)
        for authority in authorities where X509_STORE_add_cert(store, authority.pointer) != 1 {
            throw TLSFailure.last()
        }
        return context
    }

    /// For connections whose sides have a secret in common, and no certificates. TLS 1.3, with keys that are drawn anew for each: who
    /// learns the secret later does not read what was said before.
    package static func secret(isServer: Bool) -> TLSContext {
        let context = TLSContext(isServer: isServer, lowest: TLS1_3_VERSION)
        precondition(SSL_CTX_set_ciphersuites(context.pointer, "TLS_AES_128_GCM_SHA256") == 1)
        SSL_CTX_set_num_tickets(context.pointer, 0)
        // A server may ignore the secret and show a certificate instead. None is accepted.
        if !isServer {
            SSL_CTX_set_verify(context.pointer, SSL_VERIFY_PEER, nil)
            SSL_CTX_set_cert_verify_callback(context.pointer, { _, _ in 0 }, nil)
        }
        return context
    }

    // MARK: Files

    /// libssl's own words for a file that is not there are none.
    private static func check(_ path: String, _ what: String) throws(TLSFailure) {
        guard access(path, R_OK) == 0 else {
            throw TLSFailure(description: "\(what) \(path) cannot be read: \(String(cString: strerror(errno)))")
        }
    }

    private func identify(certificate: String, key: String) throws(TLSFailure) {
        try Self.check(certificate, "the certificate")
        try Self.check(key, "the key")
        ERR_clear_error()
        guard SSL_CTX_use_certificate_chain_file(self.pointer, certificate) == 1 else {
            throw TLSFailure(description: "\(certificate) holds no certificate in PEM form (\(TLSFailure.last()))")
        }
        // Nobody is there to be asked.
        SSL_CTX_set_default_passwd_cb(self.pointer) { _, _, _, _ in -1 }
        let isTaken = SSL_CTX_use_PrivateKey_file(self.pointer, key, SSL_FILETYPE_PEM) == 1
        let isMismatch = (ERR_peek_last_error() & 0x7fffff) == UInt(X509_R_KEY_VALUES_MISMATCH)
        let reason = isTaken ? "" : "\(TLSFailure.last())"
        guard isTaken || isMismatch else {
            throw TLSFailure(
                description: "\(key) holds no private key in PEM form without a passphrase (\(reason))")
        }
        guard isTaken, SSL_CTX_check_private_key(self.pointer) == 1 else {
            ERR_clear_error()
            throw TLSFailure(description: "the key in \(key) does not belong to the certificate in \(certificate)")
        }
    }

    private func trust(_ path: String) throws(TLSFailure) {
        try Self.check(path, "the authorities' file")
        ERR_clear_error()
        guard SSL_CTX_load_verify_locations(self.pointer, path, nil) == 1 else {
            throw TLSFailure(description: "\(path) holds no certificate in PEM form (\(TLSFailure.last()))")
        }
    }

    /// Of the certificate that ends first, among this side's own and those that it sends with it: seconds since 1970.
    package var validity: Range<Int>? {
        guard let own = SSL_CTX_get0_certificate(self.pointer) else { return nil }
        var chain: OpaquePointer?
        SSL_CTX_ctrl(self.pointer, SSL_CTRL_GET_CHAIN_CERTS, 0, &chain)
        let authorities = (0..<max(0, OPENSSL_sk_num(chain))).compactMap { OpaquePointer(OPENSSL_sk_value(chain, $0)) }
        return ([own] + authorities).compactMap(Certificate.validity(of:)).min { $0.upperBound < $1.upperBound }
    }
}
