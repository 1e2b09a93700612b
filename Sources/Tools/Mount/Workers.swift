import CKintsugi
import Glibc
import Locking
import Platform
import Replication

/// Threads for what may go on while a program does something else: bytes on their way to the cluster, and those that will be wanted
/// next. What they do waits for the cluster alone, never for each other.
final class Workers: Sendable {
    private final class Queue: @unchecked Sendable {
        let lock = Lock()
        let signal = Signal()
        var tasks: [@Sendable () -> Void] = []
        var threads = 0
        var idle = 0
        var isEnded = false

        func serve() {
            while true {
                self.signal.wait()
                let (task, isEnded) = self.lock.withLock { () -> ((@Sendable () -> Void)?, Bool) in
                    if self.isEnded { return (nil, true) }
                    self.idle -= 1
                    return (self.tasks.isEmpty ? nil : self.tasks.removeFirst(), false)
                }
                if isEnded { return }
                task?()
                self.lock.withLock { self.idle += 1 }
            }
        }
    }

    private let queue = Queue()
    private let most: Int

    init(most: Int) { self.most = most }

    deinit {
        let threads = self.queue.lock.withLock {
            self.queue.isEnded = true
            return self.queue.threads
        }
        for _ in 0..<threads { self.queue.signal.raise() }
    }

    func start<Value: Sendable>(_ body: @escaping @Sendable () throws(PosixError) -> Value) -> Pending<Value> {
        let pending = Pending<Value>()
        let queue = self.queue
        let needsThread = queue.lock.withLock {
            queue.tasks.append {
                do throws(PosixError) { pending.end(.success(try body())) } catch { pending.end(.failure(error)) }
            }
            guard queue.idle < queue.tasks.count, queue.threads < self.most else { return false }
            queue.threads += 1
            queue.idle += 1
            return true
        }
        if needsThread { startDetached(name: "mount worker") { queue.serve() } }
        queue.signal.raise()
        return pending
    }
}

/// What another thread comes to.
final class Pending<Value: Sendable>: @unchecked Sendable {
    private let lock = Lock()
    private let ended = Signal()
    private var result: Result<Value, PosixError>?

    func end(_ result: Result<Value, PosixError>) {
        self.lock.withLock { self.result = result }
        self.ended.raise()
    }

    func wait(atMost length: Nanoseconds) {
        if self.lock.withLock({ self.result == nil }), self.ended.wait(atMost: length) { self.ended.raise() }
    }

    /// Waits for it, from any number of threads.
    func get() throws(PosixError) -> Value {
        while true {
            if let result = self.lock.withLock({ self.result }) { return try result.get() }
            guard self.ended.wait(atMost: .milliseconds(500)) else {
                if Caller.isKilled { throw PosixError(EINTR) }
                continue
            }
            // For whoever else waits.
            self.ended.raise()
        }
    }
}

/// A thread that nobody waits for.
func startDetached(name: String, _ run: @escaping @Sendable () -> Void) {
    let thread = JoinableThread()
    thread.start(name: name, run)
    thread.detach()
}
