import Glibc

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

/// A lock, and waiting under it for what others change. Held for short work only.
final class Monitor: @unchecked Sendable {
    // @unchecked: made for use by several threads, and stays where it is for this object's life.
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private var waiting: [Condition] = []
    private let scheduler: (any Scheduler)?

    /// What a thread waits for. Whoever brings it about wakes those who wait for it, and nobody else: with a crowd that looks
    /// at each change whether it was theirs, most of the processor's time would go there.
    final class Condition: @unchecked Sendable {
        // @unchecked: as the monitor.
        fileprivate let handle = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)
        /// Of those who wait under a scheduler.
        fileprivate var wakers: [() -> Void] = []

        init() {
            var attributes = pthread_condattr_t()
            pthread_condattr_init(&attributes)
            pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
            pthread_cond_init(self.handle, &attributes)
            pthread_condattr_destroy(&attributes)
        }

        deinit {
            pthread_cond_destroy(self.handle)
            self.handle.deallocate()
        }

        /// Under the lock.
        func signal() {
            pthread_cond_broadcast(self.handle)
            while let wake = self.wakers.popLast() { wake() }
        }
    }

    /// - Parameter scheduler: nil: the system's threads and clock.
    init(scheduler: (any Scheduler)? = nil) {
        self.scheduler = scheduler
        pthread_mutex_init(self.mutex, nil)
    }

    deinit {
        pthread_mutex_destroy(self.mutex)
        self.mutex.deallocate()
    }

    var now: Deadline { self.scheduler?.now ?? .now }

    func locked<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        self.scheduler?.yield()
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return try body()
    }

    /// Under the lock, which others may have meanwhile. May return early.
    func wait(for condition: Condition, until deadline: Deadline = .never) {
        self.waiting.append(condition)
        defer { self.waiting.remove(at: self.waiting.firstIndex { $0 === condition }!) }
        if let scheduler {
            pthread_mutex_unlock(self.mutex)
            defer { pthread_mutex_lock(self.mutex) }
            return scheduler.wait(until: deadline) { condition.wakers.append($0) }
        }
        guard deadline != .never else {
            pthread_cond_wait(condition.handle, self.mutex)
            return
        }
        var time = timespec(
            tv_sec: Int(deadline.nanoseconds / 1_000_000_000), tv_nsec: Int(deadline.nanoseconds % 1_000_000_000))
        pthread_cond_timedwait(condition.handle, self.mutex, &time)
    }

    /// For what concerns everyone. Under the lock.
    func signalAll() { for condition in self.waiting { condition.signal() } }
}

/// A moment of the system's monotonic clock.
package struct Deadline: Comparable, Sendable {
    package var nanoseconds: UInt64

    package init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

    package static let never = Deadline(nanoseconds: .max)

    package static var now: Deadline {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Deadline(nanoseconds: UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
    }

    package static func after(milliseconds: Int) -> Deadline { self.now.advanced(milliseconds: milliseconds) }

    func advanced(milliseconds: Int) -> Deadline {
        // A client may ask for more than the clock will ever show.
        guard milliseconds < 1 << 42 else { return .never }
        return Deadline(nanoseconds: self.nanoseconds + UInt64(milliseconds) * 1_000_000)
    }

    package static func < (one: Deadline, other: Deadline) -> Bool { one.nanoseconds < other.nanoseconds }
}
