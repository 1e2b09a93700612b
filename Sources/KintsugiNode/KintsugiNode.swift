import ByteText
import Formats
import FoundationEssentials
import Journal
import Node
// What a state machine is made of comes with one import.
@_exported public import Replication

/// One node of a cluster that replicates a state machine of your own, by consensus: what `write` has answered is on the disks
/// of a majority of the nodes, and stays there whichever of them fails.
///
/// Every node of the cluster runs the same program, each with a directory of its own and the same seed, which
/// `kintsugi init --peers 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT` makes once.
public final class KintsugiNode: Sendable {
    /// Why a question has no answer.
    public enum Failure: Error, Equatable, Sendable {
        /// Nothing was taken, and why.
        case refused(Refusal)
        /// Nothing was written: no majority could be reached in time. Asking again is safe.
        case notDone
        /// The command may or may not take effect.
        case unknown
    }

    private let server: Server
    private let running: Task<Void, any Error>

    /// Starts the node, and returns when it serves: that needs a majority of the nodes, at the cluster's first start all.
    ///
    /// - Parameters:
    ///   - number: the node's, as the seed has it.
    ///   - directory: for its data; made where there is none.
    ///   - seedFile: the seed; later starts need none.
    ///   - makeMachine: makes the state as it is before the first command. Called on the node's own thread, more than once.
    public init(
        number: Int, directory: String, seedFile: String?, makeMachine: @escaping @Sendable () -> any StateMachine
    ) async throws {
        let server = Server(try Self.configuration(number, directory, seedFile, OwnService(makeMachine: makeMachine)))
        self.server = server
        let (events, serves) = AsyncThrowingStream.makeStream(of: Void.self)
        self.running = Task {
            do {
                try await server.run { _ in serves.finish() }
                serves.finish()
            } catch {
                serves.finish(throwing: error)
                throw error
            }
        }
        for try await _ in events {}
    }

    private static func configuration(
        _ number: Int, _ directory: String, _ seedFile: String?, _ service: OwnService
    ) throws -> ServerConfiguration {
        let seed = try seedFile.map {
            try ClusterSeed(text: String(fileContents: Array(Data(contentsOf: URL(filePath: $0)))))
        }
        let known = seed ?? DataDirectory.seed(path: directory)?.seed
        guard let own = known?.nodes.first(where: { Int($0.node.rawValue) == number }) else {
            throw ServerError(
                code: 78, message: "The seed has no node \(number), or there is none for a new directory.")
        }
        return ServerConfiguration(
            node: UInt32(number), directory: directory, seed: seed,
            redisAdvertised: ("127.0.0.1", 0), peerHost: own.host, peerPort: own.port, services: [service],
            password: nil,
            maxMemory: .max / 2, memoryCeiling: .max / 2,
            requestTimeoutMilliseconds: 5000, segmentBytes: 16 << 20, checkpointBytes: 64 << 20, checkpointSeconds: 60,
            heartbeatMilliseconds: 25, sickAfterMilliseconds: 4000, scrubIntervalMilliseconds: 7 * 86_400_000,
            logLevel: "warning", logFormat: "text", version: "library")
    }

    /// Applies a command on every node, exactly once, also where the node that leads dies meanwhile; gives its reply.
    public func write(_ command: [UInt8]) async throws(Failure) -> [UInt8] {
        try Self.reply(in: await self.server.ask(.write(command)))
    }

    /// Answered from a state that has every write which was answered before the question, through any node.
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

    /// Hands over what the node leads, and ends it.
    public func stop() async throws {
        self.server.stop()
        try await self.running.value
    }
}

/// Puts the program's state machine into the space `default`, which the catalog lists as a cache. It has no ports: the program
/// is its only client.
private struct OwnService: Service {
    let kind = SpaceKind.cache
    let ports: [ServicePort] = []
    let makeMachine: @Sendable () -> any StateMachine

    func open(_ context: ServiceContext) -> OpenService { OpenService(makeMachine: { _ in self.makeMachine() }) }
}
