import Glibc

/// For what all clients' threads touch at each page. The standard library's `Mutex` is handed from one who waits to the next: once a
/// thread has lost its processor under it, each use is a change of threads for as long as there is load. That left 16 readers on two
/// processors a fifth of their rate.
final class Locked<State>: @unchecked Sendable {
    // @unchecked: the state is touched under the lock alone, which stays where it is for this object's life.
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private var state: State

    init(_ state: State) {
        self.state = state
        pthread_mutex_init(self.mutex, nil)
    }

    deinit {
        pthread_mutex_destroy(self.mutex)
        self.mutex.deallocate()
    }

    func withLock<Result>(_ body: (inout State) -> Result) -> Result {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return body(&self.state)
    }
}
