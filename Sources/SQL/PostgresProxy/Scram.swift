import Digests
import Synchronization

/// Remembers the slow step of SCRAM, which would otherwise hold up all clients for milliseconds at each login.
package final class SaltedPasswords: Sendable {
    /// A user has one salt. The user `default` has one for each node and name.
    private static let maxCount = 64

    private let known = Mutex<[[[UInt8]]: [UInt8]]>([:])

    package init() {}

    fileprivate func salted(_ password: [UInt8], salt: [UInt8]) -> [UInt8] {
        self.known.withLock { known in
            if let salted = known[[password, salt]] { return salted }
            if known.count >= Self.maxCount { known = [:] }
            let salted = SHA256.salted(password, salt: salt, iterations: Scram.iterations)
            known[[password, salt]] = salted
            return salted
        }
    }
}

/// The client's side of SCRAM-SHA-256 (RFC 5802), without channel binding.
struct Scram: Sendable {
    static let mechanism = "SCRAM-SHA-256"
    /// Nodes ask for no other number.
    fileprivate static let iterations = 4096
    private static let header = "n,,"

    private let nonce: String
    private var serverSignature: [UInt8]?

    init(nonce: String) { self.nonce = nonce }

    var firstMessage: [UInt8] { Array((Self.header + self.bareFirstMessage).utf8) }
    private var bareFirstMessage: String { "n=,r=\(self.nonce)" }

    /// Nil if the challenge is not one that a node sends.
    mutating func answer(_ challenge: ArraySlice<UInt8>, password: String, _ cache: SaltedPasswords) -> [UInt8]? {
        guard let nonce = Self.attribute("r", of: challenge), nonce.utf8.starts(with: self.nonce.utf8),
            let salt = Self.attribute("s", of: challenge).flatMap(Base64.decode),
            Self.attribute("i", of: challenge) == String(Self.iterations)
        else { return nil }
        let withoutProof = Array("c=\(Base64.encode(Array(Self.header.utf8))),r=\(nonce)".utf8)
        let parts = [Array(self.bareFirstMessage.utf8), Array(challenge), withoutProof]
        let transcript = Array(parts.joined(separator: [UInt8(ascii: ",")]))

        let salted = cache.salted(Array(password.utf8), salt: salt)
        let clientKey = HMACSHA256.code(of: Array("Client Key".utf8), key: salted)
        let serverKey = HMACSHA256.code(of: Array("Server Key".utf8), key: salted)
        let signature = HMACSHA256.code(of: transcript, key: SHA256.digest(of: clientKey))
        self.serverSignature = HMACSHA256.code(of: transcript, key: serverKey)
        return withoutProof + Array(",p=\(Base64.encode(zip(clientKey, signature).map { $0 ^ $1 }))".utf8)
    }

    /// Whether the server's last message proves that it knows the password too.
    func accepts(_ proof: ArraySlice<UInt8>) -> Bool {
        guard let serverSignature, let given = Self.attribute("v", of: proof).flatMap(Base64.decode) else {
            return false
        }
        return areEqualInConstantTime(given, serverSignature)
    }

    private static func attribute(_ name: String, of message: ArraySlice<UInt8>) -> String? {
        let field = message.split(separator: UInt8(ascii: ",")).first { $0.starts(with: "\(name)=".utf8) }
        return field.map { String(decoding: $0.dropFirst(2), as: UTF8.self) }
    }
}
