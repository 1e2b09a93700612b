import COpenSSL
import Glibc

/// A P-256 key.
final class PrivateKey: @unchecked Sendable {
    // @unchecked: nothing changes it after `init`.
    let pointer: OpaquePointer

    /// A random one.
    init() throws(TLSFailure) {
        guard let pointer = kintsugi_new_key() else { throw TLSFailure.last() }
        self.pointer = pointer
    }

    init?(der: [UInt8]) {
        guard let pointer = parsed(der, by: { d2i_AutoPrivateKey(nil, $0, $1) }) else { return nil }
        self.pointer = pointer
    }

    deinit { EVP_PKEY_free(self.pointer) }

    var der: [UInt8] { written { i2d_PrivateKey_bio($0, self.pointer) } }
    var pem: [UInt8] { written { PEM_write_bio_PrivateKey($0, self.pointer, nil, nil, 0, nil, nil) } }
}

/// An X.509 certificate.
package final class Certificate: @unchecked Sendable {
    /// What its key may be used for.
    enum Role {
        case authority(forClients: Bool)
        /// `hosts`: the names and addresses under which it is reached.
        case leaf(hosts: [String], forClients: Bool)

        fileprivate var extensions: [(kind: Int32, text: String)] {
            func purposes(_ forClients: Bool) -> (kind: Int32, text: String) {
                (NID_ext_key_usage, forClients ? "serverAuth,clientAuth" : "serverAuth")
            }
            switch self {
            case .authority(let forClients):
                return [
                    (NID_basic_constraints, "critical,CA:TRUE"), (NID_key_usage, "critical,keyCertSign"),
                    purposes(forClients),
                ]
            case .leaf(let hosts, let forClients):
                var names = hosts.filter(Certificate.canName).map { (Certificate.isAddress($0) ? "IP:" : "DNS:") + $0 }
                // Before version 15, libpq looks for an address only among the DNS names.
                names += hosts.filter(Certificate.isAddress).map { "DNS:" + $0 }
                return [
                    (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
                    purposes(forClients),
                ] + (names.isEmpty ? [] : [(NID_subject_alt_name, names.joined(separator: ","))])
            }
        }
    }

    // @unchecked: nothing changes it after `init`.
    let pointer: OpaquePointer

    private init(owning pointer: OpaquePointer) { self.pointer = pointer }

    convenience init?(der: [UInt8]) {
        guard let pointer = parsed(der, by: { d2i_X509(nil, $0, $1) }) else { return nil }
        self.init(owning: pointer)
    }

    /// - Parameters:
    ///   - validity: in seconds since 1970.
    ///   - issuer: nil if it vouches for itself.
    convenience init(
        of name: String, key: PrivateKey, as role: Role, validity: Range<Int>,
        issuer: (certificate: Certificate, key: PrivateKey)?
    ) throws(TLSFailure) {
        guard let new = X509_new() else { throw TLSFailure.last() }
        self.init(owning: new)
        let parent = issuer?.certificate.pointer ?? new
        X509_set_version(new, Int(X509_VERSION_3))
        ASN1_INTEGER_set_uint64(X509_get_serialNumber(new), UInt64.random(in: 1...(.max >> 1)))
        ASN1_TIME_set(X509_getm_notBefore(new), validity.lowerBound)
        ASN1_TIME_set(X509_getm_notAfter(new), validity.upperBound)
        X509_set_pubkey(new, key.pointer)
        X509_NAME_add_entry_by_txt(X509_get_subject_name(new), "CN", MBSTRING_FLAG, name, -1, -1, 0)
        X509_set_issuer_name(new, X509_get_subject_name(parent))
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, parent, new, nil, nil, 0)
        // Strict verifiers (RFC 5280) want both identifiers.
        let identifiers: [(kind: Int32, text: String)] = [
            (NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid:always"),
        ]
        for (kind, text) in role.extensions + identifiers {
            let part = X509V3_EXT_conf_nid(nil, &context, kind, text)
            defer { X509_EXTENSION_free(part) }
            guard part != nil, X509_add_ext(new, part, -1) == 1 else { throw TLSFailure.last() }
        }
        guard X509_sign(new, (issuer?.key ?? key).pointer, EVP_sha256()) > 0 else { throw TLSFailure.last() }
    }

    deinit { X509_free(self.pointer) }

    /// Those in a PEM text, without whatever else it holds, such as a key.
    package static func all(inPEM text: String) -> [Certificate] {
        defer { ERR_clear_error() }
        return Array(text.utf8).withUnsafeBytes { bytes in
            guard let file = BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count)) else { return [] }
            defer { BIO_free(file) }
            var found: [Certificate] = []
            while let pointer = PEM_read_bio_X509(file, nil, nil, nil) { found.append(Certificate(owning: pointer)) }
            return found
        }
    }

    var der: [UInt8] { written { i2d_X509_bio($0, self.pointer) } }

    package var pem: String { String(decoding: written { PEM_write_bio_X509($0, self.pointer) }, as: UTF8.self) }

    /// SHA-256, as `openssl x509 -fingerprint -sha256` shows it.
    package var fingerprint: String {
        let digest = [UInt8](unsafeUninitializedCapacity: Int(EVP_MAX_MD_SIZE)) { bytes, count in
            var length: UInt32 = 0
            X509_digest(self.pointer, EVP_sha256(), bytes.baseAddress, &length)
            count = Int(length)
        }
        return digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16, uppercase: true) }.joined(separator: ":")
    }

    /// In seconds since 1970.
    package var validity: Range<Int>? { Self.validity(of: self.pointer) }

    static func validity(of certificate: OpaquePointer) -> Range<Int>? {
        func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int? {
            var parts = tm()
            return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : nil
        }
        guard let start = seconds(X509_get0_notBefore(certificate)), let end = seconds(X509_get0_notAfter(certificate)),
            start <= end
        else { return nil }
        return start..<end
    }

    // MARK: Hosts

    /// Whether it is an IP address, or a host's name, which may begin with `*.`.
    package static func canName(_ host: String) -> Bool {
        guard !Self.isAddress(host) else { return true }
        let name = host.utf8.dropFirst(host.utf8.starts(with: "*.".utf8) ? 2 : 0)
        return (1...253).contains(name.count) && name.allSatisfy { isalnum(Int32($0)) != 0 || ".-_".utf8.contains($0) }
    }

    private static func isAddress(_ host: String) -> Bool {
        var room = in6_addr()
        return inet_pton(AF_INET, host, &room) == 1 || inet_pton(AF_INET6, host, &room) == 1
    }
}

private func parsed(
    _ der: [UInt8], by parse: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?
) -> OpaquePointer? {
    defer { ERR_clear_error() }
    return der.withUnsafeBufferPointer { bytes in
        var cursor = bytes.baseAddress
        return bytes.isEmpty ? nil : parse(&cursor, bytes.count)
    }
}

private func written(by write: (OpaquePointer?) -> Int32) -> [UInt8] {
    let file = BIO_new(BIO_s_mem())
    defer { BIO_free(file) }
    guard write(file) == 1 else { fatalError("no memory for a certificate") }
    return [UInt8](unsafeUninitializedCapacity: BIO_ctrl_pending(file)) { bytes, count in
        count = Int(BIO_read(file, bytes.baseAddress, Int32(bytes.count)))
    }
}
