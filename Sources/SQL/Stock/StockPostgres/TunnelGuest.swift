import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication

/// One connection that has come through the tunnel port for a space: the other end of `PostgresSpace.connect`.
struct TunnelGuest {
    private let request: TunnelRequest
    private let space: PostgresSpace
    private let server: Wire
    /// Nil if it is for this node's standby.
    private let gate: CommitGate?

    /// Nil if this node's server is not what the request takes it for.
    init?(_ request: TunnelRequest, of space: PostgresSpace) {
        let gate = space.gate(of: request.term)
        // The gate closes before its server stops, so a connection that was made while it is open is to that server.
        switch request.purpose {
        case .session, .stream, .direct, .archive, .changes:
            guard let gate, let server = try? space.directory.connect(), gate.isOpen else { return nil }
            self.server = server
        case .standby, .cancel:
            let server =
                request.purpose == .cancel
                ? try? space.directory.connect() : try? space.connectToStandby(in: request.term)
            guard let server else { return nil }
            self.server = server
        }
        self.request = request
        self.space = space
        self.gate = request.purpose == .standby ? nil : gate
    }

    func serve(_ client: Wire) throws {
        let relay = Relay(client: client, server: self.server, isWanted: self.isWanted)
        switch (self.request.purpose, self.gate) {
        case (.cancel, _): self.server.requestCancel(of: self.request.key ?? [])
        case (.standby, _): try self.logIn(client) { relay.run() }
        case (_, nil): return
        case (.direct, _): relay.run()
        case (.archive, let gate?):
            try Archive(space: self.space, gate: gate, client: client, keepWaiting: self.isWanted).serve()
        case (.stream, let gate?): try gate.stream(to: self.request.node, relay)
        case (.changes, let gate?):
            try self.refusing(client) {
                try ChangeStream(self.space, gate).serve(relay, parameters: Self.parameters(of: client))
            }
        case (.session, let gate?):
            let seat = CommitGate.Seat(at: gate)
            defer { seat.leave() }
            try self.logIn(client) { seat.run(relay) }
        }
    }

    private func isWanted() -> Bool {
        guard !self.space.hasLost(self.request.node) else { return false }
        switch self.request.purpose {
        // A clean shutdown sends its last WAL after the gate has closed.
        case .stream, .cancel: return true
        case .standby: return self.space.isIn(self.request.term)
        case .session, .direct, .archive, .changes: return self.gate?.isOpen == true
        }
    }

    private static func parameters(of client: Wire) throws -> [String: String] {
        PostgresMessage.parameters(ofStartup: try client.readPacket(within(Relay.startupTimeout)))
    }

    private func logIn(_ client: Wire, then converse: () -> Void) throws {
        let parameters = try self.refusing(client) {
            try self.space.roles.parameters(
                for: self.request.user, given: Self.parameters(of: client), at: self.space, isStandby: self.gate == nil)
        }
        let keepWaiting = within(.seconds(30), while: self.isWanted)
        let login = try ServerLogin(parameters, at: self.server, of: self.space, keepWaiting)
        try self.gate?.hold(for: .visible)
        try client.write(login.greeting.flatMap(\.bytes), keepWaiting)
        if login.greeting.last?.kind == "Z" { withExtendedLifetime(login) { converse() } }
    }

    /// After other failures the client's node tries again.
    private func refusing<Result>(_ client: Wire, _ body: () throws -> Result) throws -> Result {
        do { return try body() } catch let failure as Failure {
            try client.write(failure.refusalOfLogin?.bytes ?? [], within(.seconds(1)))
            throw failure
        }
    }
}

extension Failure {
    /// Nil if another try may succeed, as when the server is stopping.
    var refusalOfLogin: PostgresMessage? {
        guard let code, !code.hasPrefix("57") else { return nil }
        return .fatal(code, "the login is refused: \(self.description)", hint: "See docs/postgres.md.")
    }
}
