import Digests
import PostgresMessages

/// A local client's login at the proxy. The client has to give one of the proxy's passwords, under any name.
package struct ClientLogin: Sendable {
    package enum Step: Equatable {
        case reply([UInt8])
        /// The connection ends after these bytes.
        case refuse([UInt8])
        /// The connection is only for cancelling the request of the session with this key.
        case cancel(key: [UInt8])
        /// The client has logged in, and has already sent the `rest`.
        case begin(parameters: [String: String], rest: [UInt8])
    }

    /// PostgreSQL has the same limit.
    private static let maxPacketBytes = 10_000
    private static let protocolVersion: UInt64 = 3 << 16
    private static let askForPassword = PostgresMessage(kind: "R", body: PostgresMessage.bytes(3))

    /// The session logs in at nodes with the same one.
    package private(set) var givenPassword: String?
    private let passwords: [String]
    private var inbox = Inbox()
    /// Nil until the startup packet has come.
    private var parameters: [String: String]?
    private var offersOfEncryption = 0

    /// Without any, the client is asked for none.
    package init(passwords: [String]) { self.passwords = passwords }

    package mutating func append(_ bytes: some Sequence<UInt8>) { self.inbox.append(bytes) }

    /// Nil if more has to arrive. Only `reply` is followed by a further step.
    package mutating func nextStep() -> Step? {
        do {
            guard let parameters else {
                guard let packet = try self.inbox.takePacket(ofAtMost: Self.maxPacketBytes) else { return nil }
                return try self.take(packet)
            }
            if !self.passwords.isEmpty {
                guard let message = try self.inbox.takeMessage(ofAtMost: Self.maxPacketBytes) else { return nil }
                self.givenPassword = self.passwords.first { Self.isProof(message.body, of: $0) }
                guard message.kind == "p", self.givenPassword != nil else {
                    return Self.refusal(
                        "28P01", "password authentication failed", "Give the password in the proxy's file.")
                }
            }
            return .begin(parameters: parameters, rest: Array(self.inbox.bytes))
        } catch {
            return Self.refusal("08P01", "invalid startup packet", "This port is for PostgreSQL clients, without TLS.")
        }
    }

    private mutating func take(_ packet: [UInt8]) throws(MessageScanner.Malformed) -> Step {
        let code = packet.prefix(4).bigEndian
        switch code {
        case UInt64(PostgresMessage.cancelRequestCode): return .cancel(key: Array(packet.dropFirst(4)))
        case UInt64(PostgresMessage.tlsRequestCode), UInt64(PostgresMessage.gssRequestCode):
            self.offersOfEncryption += 1
            guard self.offersOfEncryption <= 2 else { throw MessageScanner.Malformed() }
            return .reply([UInt8(ascii: "N")])
        case _ where code >> 16 == 3: return self.takeStartup(packet, isNewer: code != Self.protocolVersion)
        default: throw MessageScanner.Malformed()
        }
    }

    private mutating func takeStartup(_ packet: [UInt8], isNewer: Bool) -> Step {
        let given = PostgresMessage.parameters(ofStartup: packet)
        guard given[ProxyMessage.parameter] == nil else {
            return Self.refusal("08P01", "a proxy does not serve another proxy", "Give it the nodes' addresses.")
        }
        let extensions = given.keys.filter { $0.utf8.starts(with: "_pq_.".utf8) }.sorted()
        self.parameters = given.filter { !extensions.contains($0.key) }
        var reply: [UInt8] = []
        if isNewer || !extensions.isEmpty {
            let numbers = [Int32(Self.protocolVersion), Int32(extensions.count)].flatMap(PostgresMessage.bytes)
            reply += PostgresMessage(kind: "v", body: numbers + PostgresMessage.strings(extensions)).bytes
        }
        if !self.passwords.isEmpty { reply += Self.askForPassword.bytes }
        return .reply(reply)
    }

    /// Digests have one length, so the time tells nothing about the password's.
    private static func isProof(_ body: [UInt8], of password: String) -> Bool {
        areEqualInConstantTime(SHA256.digest(of: body), SHA256.digest(of: PostgresMessage.strings([password])))
    }

    private static func refusal(_ code: String, _ text: String, _ hint: String) -> Step {
        .refuse(PostgresMessage.fatal(code, text, hint: hint).bytes)
    }
}
