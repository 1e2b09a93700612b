import Digests

package struct S3Key: Equatable, Sendable {
    package var id: String
    /// Kept as it is, because Signature Version 4 needs it on both sides.
    package var secret: String

    package init(id: String, secret: String) {
        self.id = id
        self.secret = secret
    }

    package init(prefix: String, using random: inout some RandomNumberGenerator) {
        let id = Hexadecimal.encode(Secret.bytes(10, using: &random)).uppercased()
        self.init(id: String((prefix + id).prefix(20)), secret: Secret.text(using: &random))
    }

    /// The master key of a cluster that has never replaced it. All nodes derive the same one.
    package init(clusterKey: [UInt8]) {
        func derived(_ purpose: String, _ length: Int) -> String {
            String(Hexadecimal.encode(HMACSHA256.code(of: Array(purpose.utf8), key: clusterKey)).prefix(length))
        }
        self.init(id: "KINTSUGI" + derived("s3 access key", 12).uppercased(), secret: derived("s3 secret key", 40))
    }
}

package enum Secret {
    package static func bytes(_ count: Int, using random: inout some RandomNumberGenerator) -> [UInt8] {
        (0..<count).map { _ in UInt8.random(in: 0...255, using: &random) }
    }

    /// 160 bits, which need no quoting in a URL or a shell.
    package static func text(using random: inout some RandomNumberGenerator) -> String {
        Hexadecimal.encode(Self.bytes(20, using: &random))
    }
}

/// What a server needs to check a SCRAM-SHA-256 proof (RFC 5802).
package struct ScramVerifier: Equatable, Sendable {
    package static let iterations = 4096

    package var storedKey: [UInt8]
    package var serverKey: [UInt8]

    package init(storedKey: [UInt8], serverKey: [UInt8]) {
        self.storedKey = storedKey
        self.serverKey = serverKey
    }

    /// Takes a few milliseconds.
    package init(password: [UInt8], salt: [UInt8]) {
        let salted = SHA256.salted(password, salt: salt, iterations: Self.iterations)
        self.storedKey = SHA256.digest(of: HMACSHA256.code(of: Array("Client Key".utf8), key: salted))
        self.serverKey = HMACSHA256.code(of: Array("Server Key".utf8), key: salted)
    }

    package func accepts(_ proof: [UInt8], of message: [UInt8]) -> Bool {
        let clientKey = zip(proof, HMACSHA256.code(of: message, key: self.storedKey)).map { $0 ^ $1 }
        return proof.count == HMACSHA256.byteCount
            && areEqualInConstantTime(SHA256.digest(of: clientKey), self.storedKey)
    }

    package func signature(of message: [UInt8]) -> [UInt8] { HMACSHA256.code(of: message, key: self.serverKey) }
}

/// A password's verifiers, and the S3 key that is issued and revoked with it. Nothing here depends on the cluster's key.
package struct Credential: Equatable, Sendable {
    package static let maxPasswordBytes = 1024

    /// A fast hash, because Redis logins are checked on the core loop.
    package var digest: [UInt8]
    package var scram: ScramVerifier
    /// For the form that most SCRAM clients make of the password (RFC 4013), if that differs.
    package var preparedScram: ScramVerifier?
    package var s3: S3Key

    package var verifiers: [ScramVerifier] { [self.scram, self.preparedScram].compactMap { $0 } }

    package init(digest: [UInt8], scram: ScramVerifier, s3: S3Key) {
        self.digest = digest
        self.scram = scram
        self.s3 = s3
    }

    package init(password: String, salt: [UInt8], using random: inout some RandomNumberGenerator) throws(AccountRefusal)
    {
        let bytes = Array(password.utf8)
        // Bytes that are not UTF-8 arrive as U+FFFD, and would never match again.
        guard (1...Self.maxPasswordBytes).contains(bytes.count), !password.unicodeScalars.contains("\u{fffd}") else {
            throw AccountRefusal("a password has 1 to \(Self.maxPasswordBytes) bytes of UTF-8")
        }
        self.init(
            digest: HMACSHA256.code(of: bytes, key: salt), scram: ScramVerifier(password: bytes, salt: salt),
            s3: S3Key(prefix: "U", using: &random))
    }

    package func matches(_ password: [UInt8], salt: [UInt8]) -> Bool {
        areEqualInConstantTime(HMACSHA256.code(of: password, key: salt), self.digest)
    }
}
