public import KintsugiNode
import NodeCore
public import Replication

/// Runs your state machine on three simulated nodes, under crashes and partitions, and checks that the replicas agree.
///
/// The nodes run the real replication code on the calling thread, with simulated time, disks and network. The same seed gives
/// the same run, if your state machine is deterministic.
public struct Simulator: Sendable {
    /// What a run that passed has exercised.
    public struct Report: Equatable, Sendable {
        /// Commands whose reply reached the client.
        public var acknowledged = 0
        public var crashes = 0
        public var partitions = 0
        /// Times that a state was restored from a checkpoint.
        public var restores = 0
    }

    public struct Failure: Error, Sendable, CustomStringConvertible {
        public enum Kind: Sendable {
            /// Two replicas gave different replies to one command.
            case repliesDiffer
            /// Two replicas had different checkpoint bytes after the same commands.
            case statesDiffer
            /// A checkpoint could not be restored.
            case restoreFailed
            /// Your invariant returned false.
            case invariantViolated
            /// No command was acknowledged, a checkpoint did not end, or the cluster did not recover.
            case noProgress
        }

        public var kind: Kind
        public var seed: UInt64
        public var detail: String

        public var description: String { "seed \(self.seed): \(self.kind): \(self.detail)" }
    }

    public var seed: UInt64
    /// How many commands are sent, one in each 50 ms of simulated time.
    public var commands: Int

    public init(seed: UInt64, commands: Int = 200) {
        self.seed = seed
        self.commands = commands
    }

    /// Tests a typed state.
    ///
    /// - Parameters:
    ///   - initialState: makes the state before the first command.
    ///   - command: makes a command, using only the given generator.
    ///   - invariant: must hold on every replica, after every entry of the log.
    /// - Throws: ``Failure``, or the error of a command that cannot be encoded.
    @discardableResult
    public func run<State: ReplicatedState>(
        state initialState: @escaping () -> State, command: (inout Random) -> State.Command,
        invariant: @escaping (State) -> Bool = { _ in true }
    ) throws -> Report {
        try self.run(
            machine: { CodableMachine(initialState()) }, command: { try CanonicalJSON.encode(command(&$0)) },
            invariant: { invariant($0.state) })
    }

    /// Tests a state machine that works on bytes.
    ///
    /// - Parameters:
    ///   - makeMachine: makes the state before the first command.
    ///   - command: makes a command, using only the given generator.
    ///   - query: makes a query. Answers are not checked, but a query that changes the state is caught.
    ///   - invariant: must hold on every replica, after every entry of the log.
    /// - Throws: ``Failure``, or the error of `command`.
    @discardableResult
    public func run<Machine: StateMachine>(
        machine makeMachine: @escaping () -> Machine, command: (inout Random) throws -> [UInt8],
        query: ((inout Random) -> [UInt8])? = nil, invariant: @escaping (Machine) -> Bool = { _ in true }
    ) throws -> Report {
        var random = Random(seed: self.seed)
        let checker = Checker(seed: self.seed)
        let cluster = SimulatedCluster(seed: random.next(), checker: checker) {
            CheckedMachine(makeMachine(), invariant: invariant, checker: checker)
        }
        try cluster.recover()
        for number in 0..<max(0, self.commands) {
            if number == self.commands / 2 { try cluster.restartFromCheckpoints() }
            if number % 40 == 10 { cluster.injectFault() }
            if number % 40 == 39 { try cluster.recover() }
            cluster.submit(.write, try command(&random))
            if let query { cluster.submit(.read, query(&random)) }
            try cluster.run(for: .milliseconds(50))
        }
        try cluster.restartFromCheckpoints()
        if checker.report.acknowledged == 0 { checker.fail(.noProgress, "no command was acknowledged") }
        try checker.check()
        return checker.report
    }
}
