import Catalog
import NIOCore
import NodeCore
import Replication

extension Runtime {
    static func machineMaker(
        _ services: [(kind: SpaceKind, service: OpenService)]
    ) -> @Sendable (SpaceKind, GroupID) -> any StateMachine {
        { kind, group in services.first { $0.kind == kind }?.service.makeMachine(group) ?? UnservedMachine() }
    }

    func attach(_ services: [(kind: SpaceKind, service: OpenService)]) {
        for (kind, service) in services {
            if let running = service.attach(ServiceHost(node: self)) { self.services.append((kind, running)) }
        }
        self.servers = self.services.flatMap(\.service.servers)
        self.clients = self.services.compactMap(\.service.clients).first
    }

    /// Services refer to the node, so it has to release them before it can be freed.
    func detachServices() {
        self.supervisor?.stop()
        for server in self.servers { server.stop() }
        self.services = []
        self.servers = []
        self.clients = nil
    }

    func service(for kind: SpaceKind) -> (any RunningService)? { self.services.first { $0.kind == kind }?.service }

    func service(where isWanted: (KindRules) -> Bool) -> (any RunningService)? {
        self.services.first { isWanted($0.kind.rules) }?.service
    }

    func serves(_ kind: SpaceKind) -> Bool { self.configuration.services.contains { $0.kind == kind } }

    func tellServices(_ event: ServiceEvent) {
        for (_, service) in self.services { service.handle(event) }
    }

    /// Starts the servers one after another, because a server may use those before it.
    func startServers(from position: Int = 0) -> EventLoopFuture<Void> {
        guard position < self.servers.count else { return self.loop.makeSucceededVoidFuture() }
        let server = self.servers[position]
        guard let wanted = self.configuration.ports.first(where: { $0.name == server.name }) else {
            fatalError("no service declares a port for the server '\(server.name)'")
        }
        let started = self.loop.makePromise(of: Void.self)
        server.start(self, self, host: wanted.host, port: wanted.port) { outcome in
            switch outcome {
            case .success(let port):
                self.ports.append(ServicePort(wanted.name, (wanted.host, port), for: wanted.audience))
                self.startServers(from: position + 1).cascade(to: started)
            case .failure(let error):
                started.fail(ServerError(port: wanted.name, wanted.host, wanted.port, error))
            }
        }
        return started.futureResult
    }

    /// Hands the turn's replies to those who asked, in order.
    func deliver(_ replies: [Reply], in bytes: UnsafeRawBufferPointer) {
        var batchStart = 0
        for (position, reply) in replies.enumerated() where reply.client >= Self.firstQuestion {
            if case .notice = reply.outcome { continue }
            if batchStart < position { self.clients?.deliver(replies[batchStart..<position], in: bytes) }
            batchStart = position + 1
            let answer = UnsafeRawBufferPointer(rebasing: bytes[reply.offset..<reply.offset + reply.count])
            self.answer(reply.client, answer, reply.outcome)
        }
        if batchStart < replies.count { self.clients?.deliver(replies[batchStart...], in: bytes) }
    }

    /// Ends the node if it lacks the state machine of a space: its checkpoints would replace that space's data with nothing.
    func requireServices() {
        guard let space = self.core.spaces.first(where: { !self.serves($0.kind) }) else { return }
        self.end(
            ServerError(
                code: 78,
                message:
                    "The cluster has the \(space.kind) space '\(space.name)', which this program cannot serve. Start this node with `kintsugi serve`."
            ))
    }
}

/// Holds the place of a space that has no service, until `requireServices` has ended the node in the same turn.
private final class UnservedMachine: StateMachine {
    func apply(_ command: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { .paused }
    func read(_ query: UnsafeRawBufferPointer, _ call: inout Call) -> Completion { .paused }
    func beginCheckpoint() {}
    /// Never the last, so no snapshot is ever completed.
    func nextBlock(maxBytes: Int) -> CheckpointBlock { CheckpointBlock([], isLast: false) }
    func restore(_ block: UnsafeRawBufferPointer, isLast: Bool) {}
}
