/// Why an administrative request was not carried out.
package struct AdminError: Error, Codable, Equatable, Sendable {
    /// The raw value is the first word of the error in the Redis protocol.
    package enum Kind: String, Codable, Sendable {
        case refused = "ERR"
        /// It may still take effect.
        case timedOut = "TIMEOUT"
        case noQuorum = "NOQUORUM"
        /// The user lacks a right.
        case denied = "NOPERM"
        /// Another node may be able to answer.
        case elsewhere = "ELSEWHERE"
        case noLogin = "NOAUTH"
        case wrongPassword = "WRONGPASS"
        /// No node says it: the client's handshake has failed.
        case untrusted = "TLS"
        /// Any other word.
        case other = ""
    }

    /// What a client acts on, where the kind does not say enough.
    package enum Code: Sendable {
        case needsForce, needsTLS, badCertificate
        /// The node's release is too old.
        case unknownRequest
        /// It is another Redis server, or a Sentinel port.
        case notANode
        /// The space was created but does not serve, which includes one that was dropped at once.
        case unready
    }

    package var kind: Kind
    /// In lower case, without a full stop.
    package var message: String

    package init(_ kind: Kind, _ message: String) {
        self.kind = kind
        self.message = message
    }

    /// From an error of the Redis protocol.
    package init(reply: String) {
        let parts = reply.split(separator: " ", maxSplits: 1).map(String.init)
        self.init(parts.first.flatMap(Kind.init(rawValue:)) ?? .other, parts.last ?? reply)
    }

    /// Released clients print all that follows the kind, so a reply has no room for a code. These phrases are therefore part of
    /// the protocol, and nothing else reads a message.
    package var code: Code? {
        func says(_ phrases: String...) -> Bool { phrases.contains { self.message.contains($0) } }
        return switch self.kind {
        case .refused where self.message.hasPrefix("this node wants TLS"): .needsTLS
        case .refused where self.message.hasPrefix("usage: KINTSUGI STATUS"): .unknownRequest
        case .refused where self.message.lowercased().hasPrefix("unknown command"): .notANode
        case .refused where says("--force"): .needsForce
        case .untrusted where says("certificate"): .badCertificate
        case .timedOut where says("was created, but", "still waiting"): .unready
        case .timedOut where says("the primary did not answer", "the change was not confirmed"): .unready
        default: nil
        }
    }

    package static func refused(_ message: String) -> AdminError { AdminError(.refused, message) }
    package static func timedOut(_ message: String) -> AdminError { AdminError(.timedOut, message) }
}

package typealias AdminCompletion = (Result<AdminResponse, AdminError>) -> Void
