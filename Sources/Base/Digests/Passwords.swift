import COpenSSL

/// What SCRAM-SHA-256 (RFC 5802, RFC 7677) asks of libcrypto.
package enum SHA256 {
    package static func digest(of message: [UInt8]) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 32) { out, count in
            var length: UInt32 = 0
            let result = EVP_Digest(message, message.count, out.baseAddress, &length, EVP_sha256(), nil)
            precondition(result == 1 && length == 32, "libcrypto has no SHA-256")
            count = 32
        }
    }

    /// PBKDF2 with HMAC-SHA256: slow on purpose, so a stolen proof does not tell the password soon.
    package static func salted(_ password: [UInt8], salt: [UInt8], iterations: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: 32) { out, count in
            let result = password.withUnsafeBytes { password in
                PKCS5_PBKDF2_HMAC(
                    password.baseAddress?.assumingMemoryBound(to: CChar.self), Int32(password.count), salt,
                    Int32(salt.count), Int32(iterations), EVP_sha256(), 32, out.baseAddress)
            }
            precondition(result == 1, "libcrypto has no PBKDF2")
            count = 32
        }
    }
}
