import Digests
import SQLText

/// SCRAM-SHA-256 (RFC 5802, RFC 7677): client and server prove to each other that they know the password, and a listener
/// learns nothing of it.
extension PostgresSession {
    private static let iterations = 4096

    func authenticate(_ password: String) throws {
        let failure = PostgresError("28P01", "password authentication failed for user \"\(self.user)\"")
        self.out.message("R") { buffer in
            buffer.int32(10)
            buffer.string("SCRAM-SHA-256")
            buffer.byte(0)
        }
        try self.flush()

        let first = try self.readPassword()
        var reader = MessageReader(first.body)
        guard try reader.string() == "SCRAM-SHA-256" else { throw failure }
        let length = Int(try reader.int32())
        let clientFirst = String(decoding: try reader.bytes(length), as: UTF8.self)
        // "n,,n=user,r=nonce": no channel binding, as there is no TLS.
        let parts = clientFirst.splitExactly(at: ",", maxSplits: 2)
        guard parts.count == 3, parts[0] == "n" || parts[0] == "y" else { throw failure }
        let (header, bare) = ("\(parts[0]),\(parts[1]),", parts[2])
        guard let clientNonce = Self.attribute("r", of: bare) else { throw failure }

        var random = SystemRandomNumberGenerator()
        let salt = (0..<16).map { _ in UInt8.random(in: 0...255, using: &random) }
        let nonce = clientNonce + Base64.encode((0..<18).map { _ in UInt8.random(in: 0...255, using: &random) })
        let serverFirst = "r=\(nonce),s=\(Base64.encode(salt)),i=\(Self.iterations)"
        self.out.message("R") { buffer in
            buffer.int32(11)
            buffer.raw(serverFirst.utf8)
        }
        try self.flush()

        let clientFinal = String(decoding: try self.readPassword().body, as: UTF8.self)
        guard let proofText = Self.attribute("p", of: clientFinal), let proof = Base64.decode(proofText),
            Self.attribute("r", of: clientFinal)?.isExactly(nonce) ?? false,
            Self.attribute("c", of: clientFinal) == Base64.encode(Array(header.utf8)),
            clientFinal.utf8.count > proofText.utf8.count + 3
        else { throw failure }
        let withoutProof = String(decoding: clientFinal.utf8.dropLast(proofText.utf8.count + 3), as: UTF8.self)
        let message = Array("\(bare),\(serverFirst),\(withoutProof)".utf8)
        let keys = SASLprep.forms(of: password).map { SHA256.salted($0, salt: salt, iterations: Self.iterations) }
        let proved = keys.filter { salted in
            let clientKey = HMACSHA256.code(of: Array("Client Key".utf8), key: salted)
            let signature = HMACSHA256.code(of: message, key: SHA256.digest(of: clientKey))
            return areEqualInConstantTime(proof, zip(clientKey, signature).map { $0 ^ $1 })
        }
        guard let salted = proved.first else { throw failure }
        let serverKey = HMACSHA256.code(of: Array("Server Key".utf8), key: salted)
        self.out.message("R") { buffer in
            buffer.int32(12)
            buffer.raw("v=\(Base64.encode(HMACSHA256.code(of: message, key: serverKey)))".utf8)
        }
    }

    private func readPassword() throws -> ClientMessage {
        let message = try self.read()
        guard message.kind == UInt8(ascii: "p"), message.body.count < 4096 else {
            throw ProtocolViolation(message: "expected password response")
        }
        return message
    }

    private static func attribute(_ name: String, of message: String) -> String? {
        message.splitExactly(at: ",").first { $0.startsExactly(with: name + "=") }.map {
            String(scalars: $0.unicodeScalars.dropFirst(2))
        }
    }
}
