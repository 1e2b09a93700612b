import Glibc
import PostgresMessages
import Replication
import Synchronization

/// Relays the sessions of embedded databases through the `TunnelPort`. Bytes pass once, and a session never changes its holder.
package final class DatabaseTunnel: SessionTunnel {
    private let port: TunnelPort
    private let node: Int
    private let advertisedHost: String
    private let host = Mutex<SessionHost?>(nil)
    /// By their `BackendKeyData`.
    private let sessions = Mutex<[[UInt8]: (holder: DatabaseHolder, login: RelayedLogin)]>([:])

    package init(_ port: TunnelPort, node: Int, advertisedHost: String) {
        self.port = port
        self.node = node
        self.advertisedHost = advertisedHost
    }

    // MARK: At the holder

    package func listen(for host: SessionHost) throws -> (host: String, port: Int) {
        self.host.withLock { $0 = host }
        return (self.advertisedHost, try self.port.open())
    }

    package func admit(_ login: RelayedLogin, from node: Int) -> ((Wire) throws -> Void)? {
        guard let host = self.host.withLock({ $0 }) else { return nil }
        return { client in
            var ends: [Int32] = [-1, -1]
            guard socketpair(AF_UNIX, Wire.streamType, 0, &ends) == 0 else { throw Failure(call: "socketpair") }
            host.accept(ends[0], login)
            Relay(client: client, server: Wire(socket: ends[1]), isWanted: { host.reaches(node) }).run()
            client.linger()
        }
    }

    // MARK: At the client's node

    package func relay(_ client: RoutedClient, as login: RelayedLogin, to holder: DatabaseHolder) -> Bool {
        let isWanted = { client.isWelcome() && holder.isReachable() }
        guard let server = try? self.dial(holder, login),
            let greeting = try? server.startSession(client.parameters, within(.seconds(10), while: isWanted)),
            !greeting.contains(where: { $0.kind == "E" && $0.failure.code == "57P03" })
        else { return false }
        guard let wire = try? Wire(borrowing: client.connection) else { return true }
        let key = greeting.first { $0.kind == "K" }?.body
        if let key { self.sessions.withLock { $0[key] = (holder, login) } }
        try? wire.write(greeting.flatMap(\.bytes), isWanted)
        guard let key else { return true }
        defer { self.sessions.withLock { $0[key] = nil } }

        var conversation = Conversation()
        var isRecallDue = client.proxy != nil
        var relay = Relay(client: wire, server: server) {
            if isRecallDue, client.proxy?.isRecalled() == true, conversation.isBetweenReplies {
                isRecallDue = false
                try? wire.send(ProxyMessage.recall.bytes)
            }
            return isWanted()
        }
        relay.onRequest = { try conversation.clientSent($0) }
        relay.onReply = { try conversation.serverSent($0) }
        relay.run()
        guard client.proxy?.isDismissed() ?? true else { return true }
        let reason = client.reasonForEnd(on: wire) ?? "the node that ran the session was lost"
        try? wire.write(conversation.farewell(because: reason)?.bytes ?? [], within(.seconds(1)))
        return true
    }

    package func cancel(_ key: [UInt8]) {
        guard let session = self.sessions.withLock({ $0[key] }) else { return }
        try? self.dial(session.holder, session.login).requestCancel(of: key)
    }

    private func dial(_ holder: DatabaseHolder, _ login: RelayedLogin) throws -> Wire {
        let request = TunnelRequest(space: 0, term: 0, node: self.node, purpose: .session, login: login)
        return try self.port.dial(holder.address, request, while: holder.isReachable)
    }
}
