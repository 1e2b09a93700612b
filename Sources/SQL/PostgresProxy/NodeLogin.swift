import PostgresMessages

/// One attempt to give a session a server: it logs in at a node, and has the session's checkpoint restored there.
struct NodeLogin: Sendable {
    struct Arrival {
        var server: ProxyMessage.Server
        /// The node's `BackendKeyData`.
        var key: [UInt8]
        /// The `ParameterStatus` messages.
        var reports: [PostgresMessage]
        /// Of a session that was resumed, if it could be resumed again.
        var checkpoint: ProxyMessage.Checkpoint?
        var isRecalled: Bool
        /// What has come behind the login's last message.
        var rest: ArraySlice<UInt8>
    }

    enum Step {
        case send([UInt8])
        case arrive(Arrival)
        /// With an `ErrorResponse`.
        case refuse(PostgresMessage)
    }

    private static let needsUpgrade = PostgresMessage.fatal(
        "0A000", "a node is too old for `kintsugi proxy`", hint: "Upgrade all nodes to release 0.10.0.")
    private static let needsPassword = PostgresMessage.fatal(
        "28P01", "the node asks for a password, and the proxy's file has none",
        hint: "Write it again with `kintsugi connect --proxy`.")

    private let password: String?
    private let saltedPasswords: SaltedPasswords
    private let checkpoint: ProxyMessage.Checkpoint?
    private var scram: Scram
    private var inbox = Inbox()
    private var server: ProxyMessage.Server?
    private var key: [UInt8] = []
    private var reports: [PostgresMessage] = []
    private var isRecalled = false
    private var isResuming = false

    init(password: String?, _ saltedPasswords: SaltedPasswords, nonce: String, checkpoint: ProxyMessage.Checkpoint?) {
        self.password = password
        self.saltedPasswords = saltedPasswords
        self.checkpoint = checkpoint
        self.scram = Scram(nonce: nonce)
    }

    mutating func append(_ bytes: ArraySlice<UInt8>) { self.inbox.append(bytes) }

    /// Nil if more has to arrive. Only `send` is followed by a further step.
    mutating func nextStep() throws(MessageScanner.Malformed) -> Step? {
        while let message = try self.inbox.takeMessage(ofAtMost: ProxyMessage.maxBodyBytes) {
            if let step = try self.take(message) { return step }
        }
        return nil
    }

    private mutating func take(_ message: PostgresMessage) throws(MessageScanner.Malformed) -> Step? {
        switch message.kind {
        case "R": return try self.authenticate(message.body)
        case "E": return .refuse(message)
        case "Z" where !self.isResuming: return try self.endGreeting()
        case ProxyMessage.kind: return try self.take(ProxyMessage(body: message.body[...]))
        case "K": self.key = message.body
        case "S": self.reports = (self.reports + [message]).latestReports
        case "N": break
        default: throw MessageScanner.Malformed()
        }
        return nil
    }

    private mutating func take(_ message: ProxyMessage) throws(MessageScanner.Malformed) -> Step? {
        switch message {
        case .welcome(let server): self.server = server
        case .recall: self.isRecalled = true
        case .answer(let checkpoint) where self.isResuming: return try self.arrive(with: checkpoint)
        case .answer, .ping, .pong, .question, .resume: throw MessageScanner.Malformed()
        }
        return nil
    }

    private mutating func authenticate(_ request: [UInt8]) throws(MessageScanner.Malformed) -> Step? {
        let data = request.dropFirst(4)
        switch request.prefix(4).bigEndian {
        case 0: return nil
        case 10:
            guard self.password != nil else { return .refuse(Self.needsPassword) }
            let first = self.scram.firstMessage
            let body = PostgresMessage.strings([Scram.mechanism]) + PostgresMessage.bytes(Int32(first.count)) + first
            return .send(PostgresMessage(kind: "p", body: body).bytes)
        case 11:
            guard let password, let proof = self.scram.answer(data, password: password, self.saltedPasswords) else {
                throw MessageScanner.Malformed()
            }
            return .send(PostgresMessage(kind: "p", body: proof).bytes)
        case 12 where self.scram.accepts(data): return nil
        default: throw MessageScanner.Malformed()
        }
    }

    private mutating func endGreeting() throws(MessageScanner.Malformed) -> Step {
        guard self.server != nil else { return .refuse(Self.needsUpgrade) }
        guard let checkpoint else { return try self.arrive(with: nil) }
        self.isResuming = true
        return .send(ProxyMessage.resume(checkpoint.state).bytes)
    }

    private func arrive(with checkpoint: ProxyMessage.Checkpoint?) throws(MessageScanner.Malformed) -> Step {
        guard let server else { throw MessageScanner.Malformed() }
        return .arrive(
            Arrival(
                server: server, key: self.key, reports: self.reports, checkpoint: checkpoint,
                isRecalled: self.isRecalled,
                rest: self.inbox.bytes))
    }
}
