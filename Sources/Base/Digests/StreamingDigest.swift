import COpenSSL

/// A digest over bytes that come in pieces.
package final class StreamingDigest {
    package enum Algorithm: Sendable, CaseIterable {
        case md5
        case sha1
        case sha224
        case sha256
        case sha384
        case sha512
    }

    private let context: OpaquePointer

    package init(_ algorithm: Algorithm) {
        guard let context = EVP_MD_CTX_new() else { fatalError("no memory for a digest") }
        self.context = context
        let type =
            switch algorithm {
            case .md5: EVP_md5()
            case .sha1: EVP_sha1()
            case .sha224: EVP_sha224()
            case .sha256: EVP_sha256()
            case .sha384: EVP_sha384()
            case .sha512: EVP_sha512()
            }
        precondition(EVP_DigestInit_ex(context, type, nil) == 1, "libcrypto has no \(algorithm)")
    }

    deinit { EVP_MD_CTX_free(self.context) }

    package func update(_ bytes: UnsafeRawBufferPointer) {
        EVP_DigestUpdate(self.context, bytes.baseAddress, bytes.count)
    }

    package func update(_ bytes: some Sequence<UInt8>) {
        let done: Void? = bytes.withContiguousStorageIfAvailable { self.update(UnsafeRawBufferPointer($0)) }
        if done == nil { Array(bytes).withUnsafeBytes { self.update($0) } }
    }

    /// To be called once, at the end.
    package func finish() -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Int(EVP_MAX_MD_SIZE)) { out, count in
            var length: UInt32 = 0
            EVP_DigestFinal_ex(self.context, out.baseAddress, &length)
            count = Int(length)
        }
    }

    package static func of(_ bytes: some Sequence<UInt8>, _ algorithm: Algorithm) -> [UInt8] {
        let digest = StreamingDigest(algorithm)
        digest.update(bytes)
        return digest.finish()
    }
}
