import Locking
import Platform

/// Threads and time of a simulation, in the place of the system's: one thread runs at a time, and a seed says which.
package protocol Scheduler: Sendable {
    var now: Deadline { get }
    func start(_ body: @escaping @Sendable () -> Void)
    /// Others may run now.
    func yield()
    /// Returns at the deadline, or earlier.
    /// - Parameter register: is given what ends the wait.
    func wait(until deadline: Deadline, register: (@escaping () -> Void) -> Void)
}

/// A `Lock` that a simulation can schedule. Held for short work only.
final class Monitor: @unchecked Sendable {
    // @unchecked: the lists of waiters are only touched under the lock.
    private let lock = Lock()
    private var waiting: [Condition] = []
    private let scheduler: (any Scheduler)?

    /// What a thread waits for. Whoever brings it about wakes those who wait for it, and nobody else: with a crowd that looks
    /// at each change whether it was theirs, most of the processor's time would go there.
    final class Condition: @unchecked Sendable {
        // @unchecked: as the monitor.
        fileprivate let handle = Lock.Condition()
        /// Of those who wait under a scheduler.
        fileprivate var wakers: [() -> Void] = []

        /// Under the lock.
        func signal() {
            self.handle.broadcast()
            while let wake = self.wakers.popLast() { wake() }
        }
    }

    /// - Parameter scheduler: nil: the system's threads and clock.
    init(scheduler: (any Scheduler)? = nil) { self.scheduler = scheduler }

    var now: Deadline { self.scheduler?.now ?? .now }

    func locked<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        self.scheduler?.yield()
        return try self.lock.withLock(body)
    }

    /// Under the lock, which others may have meanwhile. May return early.
    func wait(for condition: Condition, until deadline: Deadline = .never) {
        self.waiting.append(condition)
        defer { self.waiting.remove(at: self.waiting.firstIndex { $0 === condition }!) }
        if let scheduler {
            self.lock.unlock()
            defer { self.lock.lock() }
            return scheduler.wait(until: deadline) { condition.wakers.append($0) }
        }
        self.lock.wait(for: condition.handle, until: deadline.nanoseconds)
    }

    /// For what concerns everyone. Under the lock.
    func signalAll() { for condition in self.waiting { condition.signal() } }
}

/// A moment of the system's monotonic clock.
package struct Deadline: Comparable, Sendable {
    package var nanoseconds: UInt64

    package init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    package static let never = Deadline(nanoseconds: .max)

    package static var now: Deadline { Deadline(nanoseconds: monotonicNow()) }

    package static func after(milliseconds: Int) -> Deadline { self.now.advanced(milliseconds: milliseconds) }

    func advanced(milliseconds: Int) -> Deadline {
        // A client may ask for more than the clock will ever show.
        guard milliseconds < 1 << 42 else { return .never }
        return Deadline(nanoseconds: self.nanoseconds + UInt64(milliseconds) * 1_000_000)
    }

    package static func < (one: Deadline, other: Deadline) -> Bool { one.nanoseconds < other.nanoseconds }
}
