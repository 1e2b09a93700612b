import COpenSSL

/// SHA-1 (FIPS 180-4): by it scripts are called. No protection from anybody.
package enum SHA1 {
    /// 40 hexadecimal digits, lower case.
    package static func digits(of bytes: UnsafeRawBufferPointer) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 20)
        let result = EVP_Digest(bytes.baseAddress, bytes.count, &digest, nil, EVP_sha1(), nil)
        precondition(result == 1, "libcrypto has no SHA-1")
        let digits = Array("0123456789abcdef".utf8)
        return digest.flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }
    }
}
