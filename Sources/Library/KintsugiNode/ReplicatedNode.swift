import Replication
public import ServiceLifecycle

/// A ``KintsugiNode`` that replicates a ``ReplicatedState``, with typed commands and queries.
public struct ReplicatedNode<State: ReplicatedState>: Sendable {
    /// For starting, stopping and status.
    public let node: KintsugiNode

    /// Makes a node without starting it. Call ``run()``, directly or through a `ServiceGroup`, or ``KintsugiNode/start()``.
    ///
    /// - Parameters:
    ///   - settings: who this node is, and its limits.
    ///   - initialState: the state before the first command, the same on every node. Called more than once.
    public init(
        settings: KintsugiNode.Settings, initialState: @escaping @Sendable () -> State
    ) throws(KintsugiNode.RunError) {
        self.node = try KintsugiNode(settings: settings) { CodableMachine(initialState()) }
    }

    /// See ``KintsugiNode/write(_:)``. A command that cannot be encoded and decoded is refused as `malformed`. If its reply cannot
    /// be, or has more than 16 MiB, this throws ``KintsugiNode/Failure/unknown``.
    public func write(_ command: State.Command) async throws(KintsugiNode.Failure) -> State.Reply {
        try Self.value(in: await self.node.write(Self.bytes(of: command)), otherwise: .unknown)
    }

    /// See ``KintsugiNode/read(_:)``. A query is refused as `malformed` if it or its answer cannot be encoded and decoded.
    public func read(_ query: State.Query) async throws(KintsugiNode.Failure) -> State.Answer {
        try Self.value(in: await self.node.read(Self.bytes(of: query)), otherwise: .refused(.malformed))
    }

    private static func bytes<Request: Codable>(of request: Request) throws(KintsugiNode.Failure) -> [UInt8] {
        guard let bytes = try? CanonicalJSON.encode(request),
            (try? CanonicalJSON.decode(Request.self, from: bytes)) != nil
        else { throw .refused(.malformed) }
        return bytes
    }

    private static func value<Value: Decodable>(
        in reply: [UInt8], otherwise failure: KintsugiNode.Failure
    ) throws(KintsugiNode.Failure) -> Value {
        guard reply.first == ReplyTag.value.rawValue else { throw failure }
        do { return try CanonicalJSON.decode(Value.self, from: reply.dropFirst()) } catch { throw failure }
    }
}

extension ReplicatedNode: Service {
    /// See ``KintsugiNode/run()``.
    public func run() async throws { try await self.node.run() }
}
