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
    }

    package var kind: Kind
    /// In lower case, without a full stop.
    package var message: String

    package init(_ kind: Kind, _ message: String) {
        self.kind = kind
        self.message = message
    }

    package static func refused(_ message: String) -> AdminError { AdminError(.refused, message) }
    package static func timedOut(_ message: String) -> AdminError { AdminError(.timedOut, message) }
}

package typealias AdminCompletion = (Result<AdminResponse, AdminError>) -> Void
