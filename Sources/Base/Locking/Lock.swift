import Glibc

/// For a lock that threads wait under, hold for long, or crowd at. The standard library's `Mutex` is handed from one waiter to
/// the next: once a thread has lost its processor under it, each use is a change of threads for as long as there is load. That
/// left 16 readers on two processors a fifth of their rate.
@usableFromInline package final class Lock: @unchecked Sendable {
    // @unchecked: both handles are made for use by several threads, and never move.
    package final class Condition: @unchecked Sendable {
        fileprivate let handle = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

        package init() {
            var attributes = pthread_condattr_t()
            pthread_condattr_init(&attributes)
            pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
            pthread_cond_init(self.handle, &attributes)
        }

        deinit {
            pthread_cond_destroy(self.handle)
            self.handle.deallocate()
        }

        package func broadcast() { pthread_cond_broadcast(self.handle) }
    }

    private let handle = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)

    package init() { pthread_mutex_init(self.handle, nil) }

    deinit { self.handle.deallocate() }

    @usableFromInline package func lock() { pthread_mutex_lock(self.handle) }
    @usableFromInline package func unlock() { pthread_mutex_unlock(self.handle) }

    @inlinable
    package func withLock<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        self.lock()
        defer { self.unlock() }
        return try body()
    }

    /// Under the lock, which others may have meanwhile. May return early. Returns false once the deadline has passed.
    /// - Parameter deadline: in nanoseconds of the monotonic clock; `.max` for none.
    @discardableResult package func wait(for condition: Condition, until deadline: UInt64) -> Bool {
        guard deadline != .max else { return pthread_cond_wait(condition.handle, self.handle) == 0 }
        var time = timespec(tv_sec: Int(deadline / 1_000_000_000), tv_nsec: Int(deadline % 1_000_000_000))
        return pthread_cond_timedwait(condition.handle, self.handle, &time) == 0
    }
}
