import Glibc
import Platform
package import PostgresMessages
package import Replication

package struct Failure: Error, CustomStringConvertible {
    package var description: String
    /// The SQLSTATE, if PostgreSQL has refused something.
    package var code: String?

    package init(_ description: String, code: String? = nil) {
        self.description = description
        self.code = code
    }

    /// Of a system call.
    package init(call: String, _ number: Int32 = errno) { self.init("\(call): \(String(cString: strerror(number)))") }
}

/// Asked again and again during a wait: false gives it up.
package typealias KeepWaiting = () -> Bool

package func within(_ length: Nanoseconds, while isWanted: @escaping KeepWaiting = { true }) -> KeepWaiting {
    let end = monotonicNow() + length
    return { monotonicNow() < end && isWanted() }
}

extension PostgresMessage {
    /// Of an `ErrorResponse`.
    package var failure: Failure { Failure(self.field("M") ?? "an error without a message", code: self.field("C")) }
}
