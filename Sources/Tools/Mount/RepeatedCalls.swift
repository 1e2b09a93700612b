import Synchronization

/// Recognizes calls that reach a file by none of its names, as through `/proc/self/fd` or a bind mount. After `ESTALE`
/// the kernel repeats those on the same inode, without a lookup.
final class RepeatedCalls: Sendable {
    private static let maxThreads = 1024

    /// Inodes, by the thread of the caller.
    private let refused = Mutex<[UInt32: UInt64]>([:])

    func expect(on id: UInt64) {
        guard Caller.thread != 0 else { return }
        self.refused.withLock { refused in
            if refused.count >= Self.maxThreads { refused = [:] }
            refused[Caller.thread] = id
        }
    }

    func isRepeated(on id: UInt64) -> Bool { self.refused.withLock { $0[Caller.thread] == id } }

    func end() { self.refused.withLock { $0[Caller.thread] = nil } }
}
