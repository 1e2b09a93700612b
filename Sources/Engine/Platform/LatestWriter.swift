package import Replication
import Synchronization

/// Writes versions of a small file on a thread of its own. A version that is still waiting when a newer one comes is skipped.
package final class LatestWriter: Sendable {
    private let work = Mutex<(next: (bytes: [UInt8], version: UInt64)?, isClosing: Bool)>((nil, false))
    private let signal = Signal()
    private let thread = JoinableThread()

    /// Both closures are called on the writer's thread. `completion` gets the version, and the error if there was one.
    package init(
        name: String, write: @escaping @Sendable ([UInt8], UInt64) throws(FileError) -> Void,
        completion: @escaping @Sendable (UInt64, FileError?) -> Void
    ) {
        self.thread.start(name: name) { [self] in
            while true {
                self.signal.wait()
                let (next, isClosing) = self.work.withLock { ($0.next.take(), $0.isClosing) }
                if let next {
                    do throws(FileError) {
                        try write(next.bytes, next.version)
                        completion(next.version, nil)
                    } catch {
                        completion(next.version, error)
                    }
                }
                if isClosing { return }
            }
        }
    }

    package func submit(_ bytes: [UInt8], version: UInt64) {
        self.work.withLock { $0.next = (bytes, version) }
        self.signal.raise()
    }

    /// Writes the version that is waiting, and ends the thread.
    ///
    /// - Parameter timeout: after which a thread that hangs on the disk is left behind; nil waits without limit.
    package func close(timeout: Nanoseconds? = nil) {
        self.work.withLock { $0.isClosing = true }
        self.signal.raise()
        if let timeout { _ = self.thread.join(within: timeout) } else { self.thread.join() }
    }
}
