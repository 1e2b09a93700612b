import COpenSSL

/// HMAC-SHA256 (RFC 2104) by the system's libcrypto: proves that a message comes from who has the key.
///
/// One value serves many messages: the key is taken in once. libcrypto's own `HMAC` looks the algorithm up by its name and
/// allocates a dozen times for each message.
package struct HMACSHA256 {
    package static let byteCount = 32
    private static let blockBytes = Int(SHA256_CBLOCK)

    /// SHA-256 as it stands after the key, once for the message and once for the digest of that.
    private let inner: SHA256_CTX
    private let outer: SHA256_CTX

    package init(key: [UInt8]) {
        var block = key.count > Self.blockBytes ? SHA256.digest(of: key) : key
        block += [UInt8](repeating: 0, count: Self.blockBytes - block.count)
        func begun(with pad: UInt8) -> SHA256_CTX {
            var context = SHA256_CTX()
            SHA256_Init(&context)
            SHA256_Update(&context, block.map { $0 ^ pad }, block.count)
            return context
        }
        self.inner = begun(with: 0x36)
        self.outer = begun(with: 0x5c)
    }

    /// The code of `message`: 32 bytes.
    package func code(of message: UnsafeRawBufferPointer) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: Self.byteCount) { out, count in
            var context = self.inner
            SHA256_Update(&context, message.baseAddress, message.count)
            SHA256_Final(out.baseAddress, &context)
            context = self.outer
            SHA256_Update(&context, out.baseAddress, Self.byteCount)
            SHA256_Final(out.baseAddress, &context)
            count = Self.byteCount
        }
    }

    /// The code of `message` under `key`: 32 bytes.
    package static func code(of message: [UInt8], key: [UInt8]) -> [UInt8] {
        let code = HMACSHA256(key: key)
        return message.withUnsafeBytes { code.code(of: $0) }
    }
}

/// Whether two secrets are equal, in a time that does not tell where they differ.
@inlinable
package func areEqualInConstantTime(_ one: some Collection<UInt8>, _ other: some Collection<UInt8>) -> Bool {
    // As arrays: a step through others costs a call or more for each byte, and every heartbeat is compared.
    let (one, other) = (Array(one), Array(other))
    guard one.count == other.count else { return false }
    var difference: UInt8 = 0
    for index in one.indices { difference |= one[index] ^ other[index] }
    return difference == 0
}
