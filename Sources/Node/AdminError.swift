package import Replication

/// Why an administrative request was not carried out.
package struct AdminError: Error, Equatable, Sendable {
    /// The raw value is the first word of the error in the Redis protocol.
    package enum Kind: String, Sendable {
        case refused = "ERR"
        /// It may still take effect.
        case timedOut = "TIMEOUT"
        case noQuorum = "NOQUORUM"
        /// Another node may be able to answer.
        case elsewhere = "ELSEWHERE"
    }

    package var kind: Kind
    package var message: String

    package init(_ kind: Kind, _ message: String) {
        self.kind = kind
        self.message = message
    }

    package init(_ refusal: SpaceRefusal) {
        self.init(refusal.kind == .refused ? .refused : .timedOut, refusal.description)
    }
}

typealias AdminCompletion = (Result<[UInt8], AdminError>) -> Void
