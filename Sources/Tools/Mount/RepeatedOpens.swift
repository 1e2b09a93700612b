import Synchronization

/// The kernel repeats an `open` that fails with `ESTALE`, but only once. So the lookup of the second attempt already holds the file.
/// Otherwise a file that another mount replaces twice in a row could not be opened.
final class RepeatedOpens: Sendable {
    private static let maxThreads = 1024

    /// By the thread of the caller.
    private let attempts = Mutex<[UInt32: (shownName: [UInt8], held: UInt64?)]>([:])

    func expect(_ shownName: [UInt8], held node: UInt64? = nil) {
        guard Caller.thread != 0 else { return }
        self.attempts.withLock { attempts in
            if attempts.count >= Self.maxThreads { attempts = [:] }
            attempts[Caller.thread] = (shownName, node)
        }
    }

    func expects(_ shownName: [UInt8]) -> Bool { self.attempts.withLock { $0[Caller.thread]?.shownName == shownName } }

    /// - Returns: the node that the caller's lookup held.
    @discardableResult
    func end() -> UInt64? { self.attempts.withLock { $0.removeValue(forKey: Caller.thread)?.held } }
}
