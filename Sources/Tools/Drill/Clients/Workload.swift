import LocalCluster
import Platform
import Synchronization
import Terminal

/// The clients of a drill, each on its own thread, and what they share.
final class Workload: Sendable {
    /// A drill's cluster has three nodes. One that replaces another takes its place.
    static let places = 3

    private struct State {
        var nodes: [LocalNode]
        /// Nodes that a fault has hit, and that are not back yet. Only their clients may see errors.
        var down: Set<Int> = []
        var isOver = false
        var errors: [String] = []
        var byWriter: [Int]
        var bySecond: [Int] = []
        var lastAcknowledged: UInt64 = 0
        var longestGap: UInt64 = 0
    }

    let began = monotonicNow()
    private let state: Mutex<State>
    /// Each belongs to its thread until `stop` has joined it.
    private nonisolated(unsafe) let writers: [Writer]
    private let threads: [JoinableThread]

    /// Starts one client for each plan, spread over the nodes in turn.
    init(_ plans: [Writer.Plan], on nodes: [LocalNode]) {
        self.state = Mutex(State(nodes: nodes, byWriter: plans.map { _ in 0 }))
        self.writers = plans.enumerated().map { Writer(number: $0.offset, plan: $0.element) }
        self.threads = plans.map { _ in JoinableThread() }
        for (number, thread) in self.threads.enumerated() {
            thread.start(name: "client") { self.writers[number].run(in: self) }
        }
    }

    /// Redis clients of the space `default`, at full speed.
    convenience init(clients: Int, on nodes: [LocalNode]) {
        self.init(Array(repeating: Writer.Plan(), count: clients), on: nodes)
    }

    func stop() {
        self.state.withLock { $0.isOver = true }
        for thread in self.threads { thread.join() }
    }

    /// Stops the clients, and checks the histories of those in `range` against every node.
    func tally(_ range: Range<Int>? = nil, through nodes: [LocalNode]) throws -> Tally {
        self.stop()
        do {
            return try self.writers[range ?? self.writers.indices].reduce(Tally()) { try $0 + $1.tally(through: nodes) }
        } catch {
            throw CommandFailure(code: 1, message: "The data cannot be read back: \(error).")
        }
    }

    // MARK: For the driver

    func setDown(_ node: Int, _ isDown: Bool) {
        self.state.withLock { if isDown { $0.down.insert(node) } else { $0.down.remove(node) } }
    }

    func replace(_ old: Int, with new: LocalNode) {
        self.state.withLock { state in state.nodes = state.nodes.map { $0.id == old ? new : $0 } }
    }

    var errors: [String] { self.state.withLock { $0.errors } }
    var acknowledgedByWriter: [Int] { self.state.withLock { $0.byWriter } }
    var acknowledgedBySecond: [Int] { self.state.withLock { $0.bySecond } }

    /// Forgets earlier gaps.
    func beginMeasuring() { self.state.withLock { $0.longestGap = 0 } }

    /// The longest time without an acknowledgement since `beginMeasuring`, in nanoseconds.
    func longestGap(now: UInt64) -> UInt64 {
        self.state.withLock { max($0.longestGap, now - min(now, $0.lastAcknowledged)) }
    }

    // MARK: For the clients

    var isOver: Bool { self.state.withLock { $0.isOver } }
    func node(at place: Int) -> LocalNode { self.state.withLock { $0.nodes[place] } }
    func isDown(_ place: Int) -> Bool { self.state.withLock { $0.down.contains($0.nodes[place].id) } }
    func note(error: String) { self.state.withLock { if $0.errors.count < 100_000 { $0.errors.append(error) } } }

    func noteAcknowledged(to writer: Int) {
        self.state.withLock { state in
            let now = monotonicNow()
            let second = Int((now - self.began) / 1_000_000_000)
            while state.bySecond.count <= second { state.bySecond.append(0) }
            state.bySecond[second] += 1
            state.byWriter[writer] += 1
            if state.lastAcknowledged > 0 { state.longestGap = max(state.longestGap, now - state.lastAcknowledged) }
            state.lastAcknowledged = now
        }
    }
}
