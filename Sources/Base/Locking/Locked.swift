import Glibc

/// State that several threads share, and can wait for.
@usableFromInline package final class Locked<State>: @unchecked Sendable {
    // @unchecked: the state is only touched under the lock.
    @usableFromInline let lock = Lock()
    private let changed = Lock.Condition()
    @usableFromInline var state: State

    package init(_ state: State) { self.state = state }

    @inlinable package var value: State { self.quietly { $0 } }

    /// Wakes nobody.
    @inlinable package func quietly<Result>(_ body: (inout State) -> Result) -> Result {
        self.lock.withLock { body(&self.state) }
    }

    package func change<Result>(_ body: (inout State) -> Result) -> Result {
        defer { self.changed.broadcast() }
        return self.quietly(body)
    }

    /// Returns the first result that is not nil, or nil if so many nanoseconds pass first.
    @discardableResult
    package func wait<Result>(atMost length: UInt64, for result: (inout State) -> Result?) -> Result? {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        let deadline = UInt64(now.tv_sec * 1_000_000_000 + now.tv_nsec) + length
        self.lock.lock()
        defer { self.lock.unlock() }
        repeat {
            if let result = result(&self.state) { return result }
        } while self.lock.wait(for: self.changed, until: deadline)
        return result(&self.state)
    }
}
