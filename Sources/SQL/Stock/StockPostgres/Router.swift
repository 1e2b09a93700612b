import Locking
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication
import Synchronization

/// Connects the clients of this node's PostgreSQL port to the servers, and passes their cancel requests on.
final class Router: SessionRouter {
    /// Where one client's session runs now.
    private struct Placement {
        let space: PostgresSpace
        /// Nil while the session moves. The key is the server's, which differs from the client's after a move.
        var server: (node: Int, key: [UInt8])?
        let missedCancel: MissedCancel

        init(_ backend: ClientSession.Backend?, in space: PostgresSpace, missedCancel: MissedCancel) {
            self.space = space
            self.missedCancel = missedCancel
            if let backend, let key = backend.key { self.server = (backend.node, key) }
        }
    }

    let spaces = Mutex<[GroupID: PostgresSpace]>([:])
    /// By the names that clients give. While a restore builds a space, that is not the name of its database.
    let groups = Mutex<[String: GroupID]>([:])
    /// Of this node's clients, by the `BackendKeyData` of their logins.
    private let sessions = Mutex<[[UInt8]: Placement]>([:])

    let proxies = ProxyRoster()
    let databases = Mutex<DatabaseTunnel?>(nil)
    var tunnel: (any SessionTunnel)? { self.databases.withLock { $0 } }

    func routes(_ database: String) -> Bool { self.space(named: database) != nil }

    private func space(named name: String) -> PostgresSpace? {
        self.groups.withLock { $0[name] }.flatMap { group in self.spaces.withLock { $0[group] } }
    }

    /// What serves another node's request, or nil to refuse it.
    func admit(_ request: TunnelRequest) -> ((Wire) throws -> Void)? {
        if let space = self.spaces.withLock({ $0[GroupID(rawValue: request.space)] }) {
            return TunnelGuest(request, of: space)?.serve
        }
        guard request.purpose == .cancel, let key = request.key, self.sessions.withLock({ $0[key] }) != nil else {
            return nil
        }
        return { _ in self.cancelSession(key) }
    }

    // MARK: Sessions

    func relay(_ client: RoutedClient) {
        guard let wire = try? Wire(borrowing: client.connection) else { return }
        try? wire.write(self.serve(client, wire)?.bytes ?? [], within(.seconds(1)))
    }

    /// Returns the last message for the client.
    private func serve(_ client: RoutedClient, _ wire: Wire) -> PostgresMessage? {
        guard let space = self.space(named: client.database) else { return ClientSession.noPrimary }
        if client.parameters[Archive.parameter] != nil { return self.relayArchive(client, wire, space) }
        let session = ClientSession(client, of: space)
        if let refusal = session.refusal { return refusal }
        guard var backend = session.awaitServer() else { return ClientSession.noPrimary }
        guard let key = backend.key else {
            try? wire.send(backend.greeting.flatMap(\.bytes))
            return nil
        }
        let conduit = SessionConduit(session, on: wire, at: backend)
        func place(_ backend: ClientSession.Backend?) {
            let placement = Placement(backend, in: space, missedCancel: conduit.missedCancel)
            self.sessions.withLock { $0[key] = placement }
        }
        place(backend)
        defer { self.sessions.withLock { $0[key] = nil } }
        let isOwnPrimary = backend.node == space.node.me && !backend.isStandby
        let welcome = client.proxy == nil ? [] : ProxyMessage.welcome(isOwnPrimary ? .primary : .other).bytes
        try? wire.send(welcome + backend.greeting.flatMap(\.bytes))
        return conduit.run(with: &backend, onMove: place)
    }

    private func relayArchive(_ client: RoutedClient, _ wire: Wire, _ space: PostgresSpace) -> PostgresMessage? {
        guard client.isAdministrator else {
            return .fatal("42501", "permission denied: backups need an administrator", hint: "Use pg_dump.")
        }
        let record = space.record
        guard let primary = try? space.connect(.archive, record) else { return ClientSession.noPrimary }
        Relay(client: wire, server: primary, isWanted: { client.isWelcome() && space.isIn(record.term) }).run()
        return nil
    }

    // MARK: Cancel requests

    func cancel(process: Int32, key: Int32) {
        let key = PostgresMessage.bytes(process) + PostgresMessage.bytes(key)
        self.databases.withLock { $0 }?.cancel(key)
        if !self.cancelSession(key) { self.askOtherNodes(toCancel: key) }
    }

    /// Returns whether the session is of this node's clients.
    @discardableResult
    private func cancelSession(_ clientsKey: [UInt8]) -> Bool {
        guard let placement = self.sessions.withLock({ $0[clientsKey] }) else { return false }
        guard let (node, key) = placement.server else {
            placement.missedCancel.note()
            return true
        }
        let space = placement.space
        let record = space.record
        if node == record.primary || node == space.node.me {
            let server = node == space.node.me ? try? space.directory.connect() : try? space.connect(.direct, record)
            server?.requestCancel(of: key)
        } else {
            var request = space.request(.cancel, record)
            request.key = key
            Self.deliver(request, to: node, through: space)
        }
        return true
    }

    /// A balancer may send the request to any node. Each node reports its address to every space.
    private func askOtherNodes(toCancel key: [UInt8]) {
        guard let space = self.spaces.withLock({ $0.min { $0.key.rawValue < $1.key.rawValue }?.value }) else { return }
        var request = TunnelRequest(space: 0, term: 0, node: space.node.me, purpose: .cancel)
        request.key = key
        for node in space.shared.value.view.surroundings.available where node != space.node.me {
            if Self.deliver(request, to: node, through: space) { return }
        }
    }

    /// Returns whether the node has taken it.
    @discardableResult
    private static func deliver(_ request: TunnelRequest, to node: Int, through space: PostgresSpace) -> Bool {
        guard let wire = try? space.dial(node, request, space.record) else { return false }
        // It closes the connection when the server has the request.
        _ = try? wire.read(1, within(.seconds(3)))
        return true
    }
}
