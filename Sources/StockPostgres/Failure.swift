import Glibc
import Platform
import Replication

struct Failure: Error, CustomStringConvertible {
    var description: String
    /// The SQLSTATE, if PostgreSQL has refused something.
    var code: String?

    init(_ description: String, code: String? = nil) {
        self.description = description
        self.code = code
    }

    /// Of a system call.
    init(call: String, _ number: Int32 = errno) { self.init("\(call): \(String(cString: strerror(number)))") }
}

/// Asked again and again during a wait: false gives it up.
typealias KeepWaiting = () -> Bool

func within(_ length: Nanoseconds, while isWanted: @escaping KeepWaiting = { true }) -> KeepWaiting {
    let end = monotonicNow() + length
    return { monotonicNow() < end && isWanted() }
}

extension Instant {
    static var now: Instant { Instant(nanoseconds: monotonicNow()) }
}
