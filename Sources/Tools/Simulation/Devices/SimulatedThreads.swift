import Database
import Platform
import Replication

/// The threads of one simulated process, for code that waits. They are the system's, but only one runs at a time, or the world does:
/// an event lets a thread run, and waits until that waits again. So all follows from the seed, also who comes first at each lock.
final class SimulatedThreads: Scheduler, @unchecked Sendable {
    // @unchecked: one thread runs at a time, and semaphores stand between them.
    private final class Thread: @unchecked Sendable {
        let mayRun = Signal()
        /// Counts its waits: what was to end an earlier one ends no later one.
        var waits = 0
    }

    private unowned let world: World
    private let node: SimulatedNode
    private var random: Random
    private var threads: [Thread] = []
    /// Nil: the world runs.
    private var running: Thread?
    private let worldMayRun = Signal()
    private var clock: Nanoseconds = 0
    private(set) var isDead = false
    /// What a thread has found: the world throws it.
    var violation: Violation?

    init(_ world: World, on node: SimulatedNode) {
        self.world = world
        self.node = node
        self.random = Random(seed: world.database!.random.next())
    }

    /// Time passes between two looks, too.
    var now: Deadline {
        self.clock = max(self.clock + self.random.below(10_000), self.node.instant(at: self.world.now).nanoseconds)
        return Deadline(nanoseconds: self.clock)
    }

    func start(_ body: @escaping @Sendable () -> Void) {
        let thread = Thread()
        self.threads.append(thread)
        let isStarted = startThread(stackBytes: 1 << 20) {
            thread.mayRun.wait()
            body()
            self.threads.removeAll { $0 === thread }
            thread.waits += 1
            self.worldMayRun.raise()
        }
        invariant(isStarted, "no thread can be started")
        self.wake(thread, after: 0)
    }

    func yield() {
        guard self.running != nil, self.random.chance(1, in: 8) else { return }
        self.sleep(self.random.below(self.random.chance(1, in: 20) ? .milliseconds(10) : 100_000))
    }

    func sleep(_ length: Nanoseconds) {
        self.wait(until: Deadline(nanoseconds: self.now.nanoseconds + length)) { _ in }
    }

    func wait(until deadline: Deadline, register: (@escaping () -> Void) -> Void) {
        guard !self.isDead else { return }
        let thread = self.running!
        let waits = thread.waits
        register { if thread.waits == waits { self.wake(thread, after: 0) } }
        if deadline != .never {
            let now = self.node.instant(at: self.world.now).nanoseconds
            self.wake(thread, after: max(deadline.nanoseconds, now) - now)
        }
        self.worldMayRun.raise()
        thread.mayRun.wait()
    }

    /// As the process's own event: not while it is paused, nor after its end.
    func after(_ delay: Nanoseconds, _ body: @escaping () -> Void) {
        guard !self.isDead else { return }
        self.world.after(delay) { _ in try self.handle(body) }
    }

    private func handle(_ body: @escaping () -> Void) throws {
        guard !self.isDead else { return }
        guard !self.node.isPaused else { return self.node.deferred.append(.call { _ in try self.handle(body) }) }
        body()
        if let violation { throw violation }
    }

    private func wake(_ thread: Thread, after delay: Nanoseconds) {
        let waits = thread.waits
        self.after(delay + self.random.below(50_000)) { if thread.waits == waits { self.run(thread) } }
    }

    private func run(_ thread: Thread) {
        thread.waits += 1
        self.running = thread
        thread.mayRun.raise()
        self.worldMayRun.wait()
        self.running = nil
    }

    /// The process is gone. Its threads wait for nothing any more, and have to come to their ends by themselves.
    func kill() {
        self.isDead = true
        while let thread = self.threads.first { self.run(thread) }
    }
}
