import COpenSSL
import Glibc

/// Why a connection ended, or certificates are not taken.
package struct TLSFailure: Error, Sendable, CustomStringConvertible {
    package var description: String

    package init(description: String) { self.description = description }

    /// What libssl said last on this thread.
    static func last(or fallback: String = "it ended") -> TLSFailure {
        let code = ERR_peek_last_error()
        ERR_clear_error()
        guard code != 0 else { return TLSFailure(description: fallback) }
        return TLSFailure(description: ERR_reason_error_string(code).map { String(cString: $0) } ?? "error \(code)")
    }
}
