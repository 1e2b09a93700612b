import Glibc
import Platform

/// Lets a thread give up early on the servers that it waits for, however deep in its calls the sockets are.
package enum Impatience {
    /// Returns why not to wait any longer, or nil.
    package typealias Objection = @Sendable () -> String?

    /// Built with optimization by Swift 6.3, a program crashes when it binds a task-local value of a function type.
    private struct Scope {
        let objection: Objection
    }

    private static let sliceMilliseconds = 100

    @TaskLocal private static var current: Scope?

    package static var isSet: Bool { Self.current != nil }
    /// For loops that try again.
    package static var objection: String? { Self.current?.objection() }

    /// While `body` waits to connect, send or receive, `objection` is asked ten times a second. It replaces an outer one.
    package static func with<Value>(_ objection: @escaping Objection, _ body: () throws -> Value) rethrows -> Value {
        try Self.$current.withValue(Scope(objection: objection), operation: body)
    }

    package static func after<Value>(seconds: UInt64, _ body: () throws -> Value) rethrows -> Value {
        let deadline = monotonicNow() + seconds * 1_000_000_000
        return try Self.with({ monotonicNow() < deadline ? nil : "no answer within \(seconds) s" }, body)
    }

    /// Returns false if the time has passed.
    static func wait(for events: Int32, on descriptor: Int32, milliseconds: Int) throws(ClientError) -> Bool {
        var waiting = pollfd(fd: descriptor, events: Int16(events), revents: 0)
        guard let objection = Self.current?.objection else { return poll(&waiting, 1, Int32(milliseconds)) == 1 }
        let deadline = monotonicNow() + UInt64(milliseconds) * 1_000_000
        repeat {
            if let reason = objection() { throw ClientError(description: reason) }
            if poll(&waiting, 1, Int32(min(milliseconds, Self.sliceMilliseconds))) == 1 { return true }
        } while monotonicNow() < deadline
        return false
    }
}
