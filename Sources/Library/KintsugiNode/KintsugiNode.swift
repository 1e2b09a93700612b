import Node
// What a state machine is made of comes with one import.
@_exported public import Replication
public import ServiceLifecycle
import Synchronization

/// One node of a cluster that replicates your own state machine by consensus. A write that has returned is on the disks of a
/// majority of the nodes.
///
/// Every node runs the same program, each with a directory of its own and the same ``Seed``. For state and commands that are
/// `Codable`, ``ReplicatedNode`` does the encoding.
public final class KintsugiNode: Sendable {
    /// Why a request has no reply.
    public enum Failure: Error, Equatable, Sendable {
        /// The request never entered the log.
        case refused(Refusal)
        /// Nothing was written: no majority answered in time, the node is not running, or the task was cancelled. Retrying is safe.
        case notDone
        /// The command may or may not take effect.
        case unknown
    }

    /// Why a node cannot start, or had to end.
    public struct RunError: Error, Equatable, Sendable, CustomStringConvertible {
        public var description: String
    }

    private let server: Server
    private let board: StatusBoard
    private let task = Mutex<Task<Void, any Error>?>(nil)

    /// Makes a node without starting it. Call ``run()``, directly or through a `ServiceGroup`, or ``start()``.
    ///
    /// - Parameters:
    ///   - settings: who this node is, and its limits.
    ///   - makeMachine: makes the state as it is before the first command. Called on the node's own thread, more than once.
    public init(settings: Settings, makeMachine: @escaping @Sendable () -> any StateMachine) throws(RunError) {
        let board = StatusBoard()
        self.board = board
        self.server = Server(try settings.configuration(serving: OwnService(board: board, makeMachine: makeMachine)))
    }

    /// Starts a node with default settings, and returns when it serves. See ``start()``.
    ///
    /// - Parameters:
    ///   - number: the node's, as the seed has it.
    ///   - directory: for its data; created if it does not exist.
    ///   - seedFile: the seed; later starts need none.
    ///   - makeMachine: makes the state as it is before the first command. Called on the node's own thread, more than once.
    public convenience init(
        number: Int, directory: String, seedFile: String?, makeMachine: @escaping @Sendable () -> any StateMachine
    ) async throws {
        let seed = try seedFile.map { try Seed(file: $0) }
        try self.init(settings: Settings(number: number, directory: directory, seed: seed), makeMachine: makeMachine)
        try await self.start()
    }

    // MARK: Running

    /// Starts the node in the background, and returns when it serves. That needs a majority of the nodes, and all of them at the
    /// cluster's first start.
    ///
    /// - Throws: ``RunError``; or `CancellationError`, after the node has stopped again.
    public func start() async throws {
        try Task.checkCancellation()
        _ = try self.launch()
        do { try await self.waitUntilReady() } catch {
            try? await self.stop()
            throw error
        }
    }

    /// Returns when the node serves, also if another task has yet to call ``run()``.
    ///
    /// - Throws: ``RunError`` if the node ends first, or `CancellationError`.
    public func waitUntilReady() async throws {
        for await status in self.statusChanges() where status.isServing { return }
        try Task.checkCancellation()
        try await self.task.withLock { $0 }?.value
        throw RunError(description: "The node has stopped.")
    }

    /// Transfers leadership, and returns when the node has ended. It cannot be started again: make a new one.
    public func stop() async throws {
        self.server.stop()
        guard let task = self.task.withLock({ $0 }) else { return self.board.close() }
        try await task.value
    }

    private func launch() throws(RunError) -> Task<Void, any Error> {
        let launched: Task<Void, any Error>? = self.task.withLock { [server, board] task in
            guard task == nil else { return nil }
            // Detached, because the node has to finish its shutdown even if its caller is cancelled.
            task = Task.detached {
                defer { board.close() }
                do { try await server.run { _ in } } catch let error as ServerError {
                    throw RunError(description: error.message)
                }
            }
            return task
        }
        guard let launched else { throw RunError(description: "A node runs only once. Make a new one.") }
        return launched
    }

    // MARK: Requests

    /// Applies a command on every node, exactly once, even if the leader dies meanwhile, and returns its reply.
    ///
    /// If the task is cancelled after the command was sent, this throws ``Failure/unknown``.
    public func write(_ command: [UInt8]) async throws(Failure) -> [UInt8] {
        try Self.reply(in: await self.server.ask(.write(command)))
    }

    /// Answers from a state that has every write which returned before this call, through any node.
    public func read(_ query: [UInt8]) async throws(Failure) -> [UInt8] {
        try Self.reply(in: await self.server.ask(.read(query)))
    }

    private static func reply(in answer: SpaceAnswer) throws(Failure) -> [UInt8] {
        switch answer {
        case .reply(let bytes): return bytes
        case .refused(let refusal): throw .refused(refusal)
        case .notDone: throw .notDone
        case .unknown: throw .unknown
        }
    }

    // MARK: Status

    /// As of the node's last tick, which comes every 20 to 40 ms.
    public var status: Status { self.board.status }

    /// The current status, then each change of it, until the node ends. A slow reader gets only the newest.
    public func statusChanges() -> AsyncStream<Status> { self.board.changes() }
}

extension KintsugiNode: ServiceLifecycle.Service {
    /// Runs the node until a graceful shutdown, ``stop()`` or cancellation. In each case it transfers leadership first.
    ///
    /// - Throws: ``RunError``; or `CancellationError` if the task was cancelled.
    public func run() async throws {
        let task = try self.launch()
        try await withTaskCancellationOrGracefulShutdownHandler {
            try await task.value
        } onCancelOrGracefulShutdown: { [server] in
            server.stop()
        }
        try Task.checkCancellation()
    }
}
