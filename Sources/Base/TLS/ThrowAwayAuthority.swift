import COpenSSL

/// An authority whose own key is forgotten with it: for trying out and for tests. The files that it gives are PEM.
package final class ThrowAwayAuthority {
    private let key: OpaquePointer
    private let certificate: OpaquePointer
    private let days: Int

    /// - Parameter days: for which its certificates are good; below 0: they have expired.
    package init(name: String, days: Int = 3650) throws(TLSFailure) {
        guard let key = kintsugi_new_key() else { throw TLSFailure.last() }
        self.key = key
        self.days = days
        do {
            self.certificate = try Self.certificate(
                of: name, key: key, days: abs(days), issuer: nil, signedWith: key,
                [(NID_basic_constraints, "critical,CA:TRUE"), (NID_key_usage, "critical,keyCertSign")])
        } catch {
            EVP_PKEY_free(key)
            throw error
        }
    }

    deinit {
        X509_free(self.certificate)
        EVP_PKEY_free(self.key)
    }

    /// By which others know whom it has given certificates to.
    package var pem: [UInt8] { Self.pem { PEM_write_bio_X509($0, self.certificate) } }

    /// - Parameter hosts: names and addresses under which a server is reached.
    package func issue(
        to name: String, hosts: [String] = []
    ) throws(TLSFailure) -> (certificate: [UInt8], key: [UInt8]) {
        guard let key = kintsugi_new_key() else { throw TLSFailure.last() }
        defer { EVP_PKEY_free(key) }
        let isAddress = { (host: String) in host.allSatisfy { $0.isNumber || $0 == "." } || host.contains(":") }
        let names = hosts.map { (isAddress($0) ? "IP:" : "DNS:") + $0 }.joined(separator: ",")
        let certificate = try Self.certificate(
            of: name, key: key, days: self.days, issuer: self.certificate, signedWith: self.key,
            [
                (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
                (NID_ext_key_usage, "serverAuth,clientAuth"),
            ] + (hosts.isEmpty ? [] : [(NID_subject_alt_name, names)]))
        defer { X509_free(certificate) }
        return (
            Self.pem { PEM_write_bio_X509($0, certificate) },
            Self.pem { PEM_write_bio_PrivateKey($0, key, nil, nil, 0, nil, nil) }
        )
    }

    private static func certificate(
        of name: String, key: OpaquePointer, days: Int, issuer: OpaquePointer?, signedWith signer: OpaquePointer,
        _ extensions: [(Int32, String)]
    ) throws(TLSFailure) -> OpaquePointer {
        guard let certificate = X509_new() else { throw TLSFailure.last() }
        X509_set_version(certificate, 2)
        ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), UInt64.random(in: 1...(.max >> 1)))
        let day = 86_400
        X509_gmtime_adj(X509_getm_notBefore(certificate), min(0, days - 1) * day - 3600)
        X509_gmtime_adj(X509_getm_notAfter(certificate), days * day)
        X509_set_pubkey(certificate, key)
        X509_NAME_add_entry_by_txt(
            X509_get_subject_name(certificate), "CN", MBSTRING_FLAG, name, -1, -1, 0)
        X509_set_issuer_name(certificate, X509_get_subject_name(issuer ?? certificate))
        var isWhole = true
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer ?? certificate, certificate, nil, nil, 0)
        // Strict verifiers (RFC 5280) want both identifiers.
        let identifiers = [(NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid:always")]
        for (kind, text) in extensions + identifiers {
            let new = X509V3_EXT_conf_nid(nil, &context, kind, text)
            isWhole = isWhole && new != nil && X509_add_ext(certificate, new, -1) == 1
            X509_EXTENSION_free(new)
        }
        guard isWhole, X509_sign(certificate, signer, EVP_sha256()) > 0 else {
            X509_free(certificate)
            throw TLSFailure.last()
        }
        return certificate
    }

    private static func pem(_ write: (OpaquePointer?) -> Int32) -> [UInt8] {
        let file = BIO_new(BIO_s_mem())
        defer { BIO_free(file) }
        guard write(file) == 1 else { fatalError("no memory for a certificate") }
        return [UInt8](unsafeUninitializedCapacity: BIO_ctrl_pending(file)) { bytes, count in
            count = Int(BIO_read(file, bytes.baseAddress, Int32(bytes.count)))
        }
    }
}
