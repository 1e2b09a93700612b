import Synchronization

/// Recognizes the kernel's second attempt at a call that has failed with `ESTALE`. That attempt uses no kept name: it
/// looks its path up, or reaches the same inode by no name, as through `/proc/self/fd` or a bind mount.
final class RepeatedCalls: Sendable {
    private struct Attempt {
        var inode: UInt64
        var hasLookedUp = false
        var endsAtLookup = false
    }

    private static let maxThreads = 1024

    /// By the thread of the caller.
    private let attempts = Mutex<[UInt32: Attempt]>([:])

    /// - Parameter endsAtLookup: a lookup answers the call, so the next request may be that of another.
    func expect(on id: UInt64, endsAtLookup: Bool = false) {
        guard Caller.thread != 0 else { return }
        self.attempts.withLock { attempts in
            if attempts.count >= Self.maxThreads { attempts = [:] }
            attempts[Caller.thread] = Attempt(inode: id, endsAtLookup: endsAtLookup)
        }
    }

    /// The attempt goes on with the first file that it finds. After that, only `link` looks up a name, which is free.
    ///
    /// - Parameter id: nil if the name leads nowhere.
    func noteLookup(finding id: UInt64?) {
        self.attempts.withLock { attempts in
            if attempts[Caller.thread]?.endsAtLookup == true { attempts[Caller.thread] = nil }
            switch (attempts[Caller.thread]?.hasLookedUp, id) {
            case (false?, let id?): attempts[Caller.thread] = Attempt(inode: id, hasLookedUp: true)
            case (true?, nil): break
            default: attempts[Caller.thread] = nil
            }
        }
    }

    /// The kernel ignores a failed `getattr` of a link's source, and goes on with its first attempt. A second one would
    /// have looked the new name up.
    func noteLink() {
        self.attempts.withLock { if $0[Caller.thread]?.endsAtLookup == true { $0[Caller.thread] = nil } }
    }

    func isRepeated(on id: UInt64) -> Bool { self.attempts.withLock { $0[Caller.thread]?.inode == id } }

    func end() { self.attempts.withLock { $0[Caller.thread] = nil } }
}
