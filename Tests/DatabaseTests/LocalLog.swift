import Database
import Pages
import Platform
import Replication
import Synchronization

/// A group of replicas in one process: commands are applied to all of them in one order. It loses answers as a real one
/// does when leaders come and go.
final class LocalCluster: Sendable {
    private struct State {
        var machines: [DatabaseMachine] = []
        var log: [[UInt8]] = []
        var random: Random
        /// Of a hundred commands, how many have no clear answer.
        var faults: UInt64 = 0
        /// Commands without an answer that are still to take effect.
        var late: [[UInt8]] = []
        var delaysNext = false
        /// Of entries.
        var version: UInt16 = 5
        var cutOff: Set<Int> = []
        var isolated: Set<Int> = []
        /// To the next commands, which do not take effect; nil: one that does.
        var nextAnswers: [SpaceAnswer?] = []
        /// The next commits have no answer: whether each takes effect.
        var cuts: [Bool] = []
        var cutCount = 0
        /// Commands are kept, with who waits for their answers.
        var isHolding = false
        var held: [(command: [UInt8], answer: @Sendable (SpaceAnswer) -> Void)] = []
    }

    private let state: Mutex<State>
    private let views = DatabaseViews()
    private let holds = Signal()

    init(seed: UInt64) { self.state = Mutex(State(random: Random(seed: seed))) }

    func setFaults(_ faults: UInt64) { self.state.withLock { $0.faults = faults } }
    func setVersion(_ version: UInt16) { self.state.withLock { $0.version = version } }
    func hold() { self.state.withLock { $0.isHolding = true } }
    /// Once there is one: its sender hears that it never was.
    func loseHeld() { for (_, answer) in self.takeHeld() { answer(.notDone) } }
    /// Once there is one.
    func takeHeld() -> [(command: [UInt8], answer: @Sendable (SpaceAnswer) -> Void)] {
        self.holds.wait()
        return self.state.withLock { state in
            state.isHolding = false
            defer { state.held = [] }
            return state.held
        }
    }
    func apply(_ command: [UInt8]) -> SpaceAnswer { .reply(self.state.withLock { Self.apply(command, &$0) }) }
    func answerNext(_ answers: SpaceAnswer?...) { self.state.withLock { $0.nextAnswers = answers } }
    func cutCommits(_ cuts: [Bool]) { self.state.withLock { $0.cuts = cuts } }
    var cutCount: Int { self.state.withLock { $0.cutCount } }
    /// The next command has no answer, and takes effect with `applyLate`.
    func delayNext(thenRefuse count: Int) {
        self.state.withLock { ($0.delaysNext, $0.nextAnswers) = (true, Array(repeating: .notDone, count: count)) }
    }
    func applyLate() { self.state.withLock { _ = Self.apply($0.late.removeFirst(), &$0) } }
    /// For good: its machine applies nothing more.
    func isolate(_ node: Int) {
        self.state.withLock { state in
            state.cutOff.insert(node)
            state.isolated.insert(node)
        }
    }
    func cutOff(_ node: Int) { self.state.withLock { _ = $0.cutOff.insert(node) } }

    var logLength: Int { self.state.withLock { $0.log.count } }

    var logBytes: Int { self.state.withLock { $0.log.reduce(0) { $0 + $1.count } } }

    /// As a crash under primary-backup: each machine is made anew.
    /// - Returns: what is cut off.
    func cut(after length: Int) -> [[UInt8]] {
        self.state.withLock { state in
            let log = state.log
            (state.log, state.machines) = (
                [], state.machines.map { _ in DatabaseMachine(self.views, cache: PageCache(bytes: 0)) }
            )
            for command in log[..<length] { _ = Self.apply(command, &state) }
            return Array(log[length...])
        }
    }

    func handLane(to node: Int) {
        self.state.withLock { state in
            let (writer, tenure) = (Self.writer(node), state.machines[0].state.lane.lastTenure)
            for action in [DatabaseCommand.Action.ask, .seize] {
                _ = Self.apply(DatabaseCommand.encode(action, by: writer, tenure: tenure), &state)
            }
        }
    }

    private static func writer(_ node: Int) -> Lane.Writer {
        Lane.Writer(node: NodeID(UInt32(node + 1)), instance: UInt64(node + 70))
    }

    /// One more node, with its clients' side.
    func addNode() -> Database {
        let index = self.state.withLock { $0.machines.count }
        self.state.withLock { $0.machines.append(DatabaseMachine(self.views, cache: PageCache(bytes: 0))) }
        return Database(self.views, log: Link(cluster: self, node: index), me: Self.writer(index))
    }

    private struct Link: DatabaseLog {
        let cluster: LocalCluster
        let node: Int

        func write(_ command: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
            let isHeld = self.cluster.state.withLock { state in
                if state.isHolding { state.held.append((command, answer)) }
                return state.isHolding
            }
            if isHeld { self.cluster.holds.raise() } else { answer(self.cluster.write(command, from: self.node)) }
        }

        func catchUp(_ query: [UInt8], _ answer: @escaping @Sendable (SpaceAnswer) -> Void) {
            // Whoever hears it may ask again at once.
            answer(
                self.cluster.state.withLock { state in
                    guard !state.cutOff.contains(self.node) else { return .notDone }
                    var call = Call(index: 0, time: WallTime(nanoseconds: 0), random: 0)
                    _ = query.withUnsafeBytes { state.machines[self.node].read($0, &call) }
                    return .reply(call.reply)
                })
        }
    }

    private func write(_ command: [UInt8], from node: Int) -> SpaceAnswer {
        self.state.withLock { state in
            guard !state.cutOff.contains(node) else { return .notDone }
            if state.delaysNext {
                state.delaysNext = false
                state.late.append(command)
                return .unknown
            }
            if !state.nextAnswers.isEmpty, let answer = state.nextAnswers.removeFirst() { return answer }
            if !state.cuts.isEmpty, command[0] & ~DatabaseCommand.hasStamp == DatabaseCommand.Action.commit.rawValue {
                state.cutCount += 1
                if state.cuts.removeFirst() { _ = Self.apply(command, &state) }
                return .unknown
            }
            if !state.late.isEmpty, state.random.chance(1, in: 3) { _ = Self.apply(state.late.removeFirst(), &state) }
            if state.random.chance(state.faults, in: 100) {
                switch state.random.below(3) {
                case 0: return .notDone
                case 1: state.late.append(command)
                default: _ = Self.apply(command, &state)
                }
                return .unknown
            }
            return .reply(Self.apply(command, &state))
        }
    }

    private static func apply(_ command: [UInt8], _ state: inout State) -> [UInt8] {
        state.log.append(command)
        let replies = state.machines.enumerated().filter { !state.isolated.contains($0.offset) }.map { _, machine in
            var call = Call(index: 0, time: WallTime(nanoseconds: 0), random: 0)
            call.version = state.version
            _ = command.withUnsafeBytes { machine.apply($0, &call) }
            return call.reply
        }
        invariant(replies.allSatisfy { $0 == replies[0] }, "replicas answer differently")
        return replies[0]
    }

    /// What each node would write into a checkpoint.
    func checkpoints() -> [[[UInt8]]] {
        self.state.withLock { state in
            state.machines.map { machine in
                machine.beginCheckpoint()
                var blocks: [[UInt8]] = []
                while true {
                    let block = machine.nextBlock(maxBytes: 100_000)
                    blocks.append(block.bytes)
                    if block.isLast { break }
                }
                return blocks
            }
        }
    }
}
