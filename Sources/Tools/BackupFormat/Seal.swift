import ByteText
import COpenSSL
import Digests

/// Names, checks and, with a key, encrypts what a backup stores.
///
/// This is the SIV construction: the HMAC-SHA256 of the plain text authenticates it, and is the IV of AES-256-CTR. Equal pieces
/// have equal tags, so later backups recognize them, and no nonce has to be managed. Without a key, the tag is only a checksum.
package struct Seal {
    static let tagBytes = HMACSHA256.byteCount
    package static let maxKeyFileBytes = 4096

    private let authenticator: HMACSHA256
    private let cipherKey: [UInt8]?
    /// Tells a wrong key from corruption. All zeros without a key.
    let fingerprint: [UInt8]

    package init(key: String?) {
        let master = key.map { SHA256.salted(Array($0.utf8), salt: Array("kintsugi backup".utf8), iterations: 100_000) }
        func derived(_ purpose: String) -> [UInt8]? { master.map { HMACSHA256.code(of: Array(purpose.utf8), key: $0) } }
        self.authenticator = HMACSHA256(key: derived("authenticate") ?? [])
        self.cipherKey = derived("encrypt")
        self.fingerprint = derived("identify") ?? Array(repeating: 0, count: Self.tagBytes)
    }

    package var isEncrypted: Bool { self.cipherKey != nil }

    /// The only line of a key file. Editors and shells may change what surrounds it, but never the key.
    package static func key(inFile bytes: [UInt8]) throws(BackupError) -> String {
        let lines = String(fileContents: bytes).lines.map(\.trimmed).filter { !$0.isEmpty }
        guard bytes.count <= Self.maxKeyFileBytes, lines.count == 1, (32...1024).contains(lines[0].utf8.count),
            lines[0].utf8.allSatisfy({ (0x20...0x7e).contains($0) })
        else {
            throw BackupError(
                "a key file has one line of 32 to 1,024 ASCII characters: make one with `openssl rand -hex 32`")
        }
        return lines[0]
    }

    func tag(of plain: [UInt8]) -> [UInt8] { plain.withUnsafeBytes { self.authenticator.code(of: $0) } }

    /// Nil unless the bytes are those that the tag was made for.
    func open(_ stored: [UInt8], tag: [UInt8]) -> [UInt8]? {
        let plain = self.crypt(stored, tag: tag)
        return areEqualInConstantTime(self.tag(of: plain), tag) ? plain : nil
    }

    /// Encrypts or decrypts.
    func crypt(_ bytes: [UInt8], tag: [UInt8]) -> [UInt8] {
        guard let cipherKey, !bytes.isEmpty else { return bytes }
        let context = EVP_CIPHER_CTX_new()
        defer { EVP_CIPHER_CTX_free(context) }
        return [UInt8](unsafeUninitializedCapacity: bytes.count) { out, count in
            var length: Int32 = 0
            let isDone =
                EVP_EncryptInit_ex(context, EVP_aes_256_ctr(), nil, cipherKey, tag) == 1
                && EVP_EncryptUpdate(context, out.baseAddress, &length, bytes, Int32(bytes.count)) == 1
            precondition(isDone && length == bytes.count, "libcrypto has no AES")
            count = bytes.count
        }
    }
}
