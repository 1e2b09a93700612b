import Glibc

/// Many threads have it together, or one alone. Who waits for it alone comes before those who come later: so no thread may take it
/// twice.
final class SharedLock: @unchecked Sendable {
    private let lock = UnsafeMutablePointer<pthread_rwlock_t>.allocate(capacity: 1)

    init() {
        var attributes = pthread_rwlockattr_t()
        pthread_rwlockattr_init(&attributes)
        pthread_rwlockattr_setkind_np(&attributes, Int32(PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP))
        pthread_rwlock_init(self.lock, &attributes)
        pthread_rwlockattr_destroy(&attributes)
    }

    deinit {
        pthread_rwlock_destroy(self.lock)
        self.lock.deallocate()
    }

    func with<Result, Failure: Error>(alone: Bool, _ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        if alone { pthread_rwlock_wrlock(self.lock) } else { pthread_rwlock_rdlock(self.lock) }
        defer { pthread_rwlock_unlock(self.lock) }
        return try body()
    }
}
