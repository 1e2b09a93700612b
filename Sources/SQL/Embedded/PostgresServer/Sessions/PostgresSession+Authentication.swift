import Accounts
import Authentication
import Digests
import Glibc
import SQLText

/// SCRAM-SHA-256 (RFC 5802, RFC 7677): client and server prove to each other that they know the password, and a listener
/// learns nothing of it.
extension PostgresSession {
    /// The shared password logs in under any name, as the user `default`. Without one, only users are asked for a password.
    func authenticate() throws {
        let (authenticator, password) = (self.server.options.authenticator, self.server.options.password)
        // A table that is loaded during the exchange comes too late: the client has then been given the wrong salt.
        let wasLoaded = authenticator.isLoaded
        let account = authenticator.table[self.user]
        guard password != nil || account != nil else { return }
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
        // An unknown name gets the same salt each time too, so two logins do not tell whether a user exists.
        let salt = account?.salt ?? Array(HMACSHA256.code(of: Array(self.user.utf8), key: Self.saltKey).prefix(16))
        let nonce = clientNonce + Base64.encode(Secret.bytes(18, using: &random))
        let serverFirst = "r=\(nonce),s=\(Base64.encode(salt)),i=\(ScramVerifier.iterations)"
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
        func accepts(_ verifier: ScramVerifier) -> Bool { verifier.accepts(proof, of: message) }
        let credential = account?.credentials.first {
            account?.isEnabled == true && $0.verifiers.contains(where: accepts)
        }
        let verifiers =
            credential?.verifiers
            ?? (password.map(SASLprep.forms) ?? []).map { ScramVerifier(password: $0, salt: salt) }
        let verifier = verifiers.first(where: accepts)
        let delay = authenticator.delay(
            ofLogin: self.user, from: self.stream.remoteHost, over: "postgres", hasFailed: verifier == nil)
        if delay > 0 { usleep(UInt32(delay) * 1000) }
        let isDecided = verifier == nil ? wasLoaded : credential == nil || authenticator.isCurrent
        guard isDecided else {
            throw PostgresError(
                "57P03", "this node cannot check users just now", hint: "Try again, or use another node.")
        }
        guard let verifier else { throw failure }
        if let account, let credential { self.login.value = Login(account, credential) }
        // A revocation since the table was read has not seen this session.
        try self.checkLogin()
        self.out.message("R") { buffer in
            buffer.int32(12)
            buffer.raw("v=\(Base64.encode(verifier.signature(of: message)))".utf8)
        }
    }

    private static let saltKey = (0..<32).map { _ in UInt8.random(in: 0...255) }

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
