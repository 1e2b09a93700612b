import Glibc
import Platform
import Replication

/// State that several threads share, and can wait for.
final class Watched<State>: @unchecked Sendable {
    // @unchecked: the state is only touched under the mutex.
    private var state: State
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let changed = UnsafeMutablePointer<pthread_cond_t>.allocate(capacity: 1)

    init(_ state: State) {
        self.state = state
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        pthread_cond_init(self.changed, &attributes)
        pthread_mutex_init(self.mutex, nil)
    }

    deinit {
        self.mutex.deallocate()
        self.changed.deallocate()
    }

    var value: State { self.quietly { $0 } }

    /// Wakes nobody.
    func quietly<Result>(_ body: (inout State) -> Result) -> Result {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return body(&self.state)
    }

    func change<Result>(_ body: (inout State) -> Result) -> Result {
        defer { pthread_cond_broadcast(self.changed) }
        return self.quietly(body)
    }

    /// Returns the first result that is not nil, or nil if the time passes first.
    @discardableResult
    func wait<Result>(atMost length: Nanoseconds, for result: (inout State) -> Result?) -> Result? {
        let end = monotonicNow() + length
        var deadline = timespec(tv_sec: Int(end / .seconds(1)), tv_nsec: Int(end % .seconds(1)))
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        repeat {
            if let result = result(&self.state) { return result }
        } while pthread_cond_timedwait(self.changed, self.mutex, &deadline) == 0
        return result(&self.state)
    }
}
