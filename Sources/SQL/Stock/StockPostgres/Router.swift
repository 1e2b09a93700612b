import Glibc
import Node
import Platform
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication
import Synchronization
import Telemetry

/// Connects the clients of this node's PostgreSQL port to the primaries.
final class Router: SessionRouter {
    private struct Backend {
        var wire: Wire
        var record: FailoverRecord
        /// If the primary is this node.
        var gate: CommitGate?
        /// Up to `ReadyForQuery`, or an error.
        var greeting: [PostgresMessage]
    }

    /// For how long a new client waits for a primary.
    private static let timeout = Nanoseconds.seconds(30)

    let spaces = Mutex<[GroupID: PostgresSpace]>([:])
    /// By the names that clients give. While a restore builds a space, that is not the name of its database.
    let groups = Mutex<[String: GroupID]>([:])
    /// By their `BackendKeyData`.
    private let sessions = Mutex<[[UInt8]: PostgresSpace]>([:])

    let databases = Mutex<DatabaseTunnel?>(nil)
    var tunnel: (any SessionTunnel)? { self.databases.withLock { $0 } }

    func routes(_ database: String) -> Bool { self.space(named: database) != nil }

    private func space(named name: String) -> PostgresSpace? {
        self.groups.withLock { $0[name] }.flatMap { group in self.spaces.withLock { $0[group] } }
    }

    func cancel(process: Int32, key: Int32) {
        let key = PostgresMessage.bytes(process) + PostgresMessage.bytes(key)
        self.databases.withLock { $0 }?.cancel(key)
        guard let space = self.sessions.withLock({ $0[key] }), let wire = try? space.connect(.direct, space.record)
        else { return }
        wire.requestCancel(of: key)
    }

    func relay(_ client: RoutedClient) {
        guard let wire = try? Wire(borrowing: client.connection) else { return }
        try? wire.write(self.serve(client, wire)?.bytes ?? [], within(.seconds(1)))
    }

    /// Returns the last message for the client.
    private func serve(_ client: RoutedClient, _ wire: Wire) -> PostgresMessage? {
        guard ["0", "false", "off", "no"].contains(client.parameters["replication"] ?? "0") else {
            return .fatal(
                "0A000", "replication connections are not supported", hint: "Use pg_dump or `kintsugi backup`.")
        }
        if client.parameters[Archive.parameter] != nil { return self.relayArchive(client, wire) }
        guard let space = self.space(named: client.database), let backend = self.awaitPrimary(of: space, for: client)
        else {
            return .fatal(
                "57P03", "this node reaches no primary of the database",
                hint: "Try another node, or see `kintsugi space list`.")
        }
        try? wire.send(backend.greeting.flatMap(\.bytes))
        guard backend.greeting.last?.kind == "Z", let key = backend.greeting.first(where: { $0.kind == "K" })?.body
        else { return nil }
        self.sessions.withLock { $0[key] = space }
        defer { self.sessions.withLock { $0[key] = nil } }

        let conversation = self.converse(client, wire, backend, space)
        let reason =
            space.shared.value.isDropped
            ? "the database was dropped"
            : client.isWelcome()
                ? "the primary has changed or cannot commit" : "the user's rights have changed or cannot be confirmed"
        return conversation.farewell(because: reason)
    }

    private func relayArchive(_ client: RoutedClient, _ wire: Wire) -> PostgresMessage? {
        guard client.isAdministrator else {
            return .fatal("42501", "permission denied: backups need an administrator", hint: "Use pg_dump.")
        }
        guard let space = self.space(named: client.database), case let record = space.record,
            let primary = try? space.connect(.archive, record)
        else { return .fatal("57P03", "this node reaches no primary of the database", hint: "Try again.") }
        Relay(client: wire, server: primary, isWanted: { client.isWelcome() && space.isIn(record.term) }).run()
        return nil
    }

    /// Returns what the client has sent and been told.
    private func converse(_ client: RoutedClient, _ wire: Wire, _ backend: Backend, _ space: PostgresSpace)
        -> Conversation
    {
        var (conversation, arrival) = (Conversation(), monotonicNow())
        let (term, primary) = (backend.record.term, backend.record.primary)
        let (monitor, source) = (space.node.context.configuration.monitor, RequestSource(.postgres, space: space.name))
        let isWanted = {
            let isBusy = !conversation.isIdle || conversation.isInTransaction
            let hasPrimary = space.shared.quietly {
                $0.record.term == term && !$0.isEnded && !$0.view.isCutOff && !$0.view.lost.contains(primary)
                    && ($0.record.successor == nil || isBusy)
            }
            return hasPrimary && client.isWelcome()
        }
        var relay = Relay(client: wire, server: backend.wire, isWanted: isWanted)
        relay.onRequest = { bytes in
            if conversation.isIdle { arrival = monotonicNow() }
            try conversation.clientSent(bytes)
        }
        relay.onReply = { bytes in
            var next = conversation
            if try next.serverSent(bytes) { try backend.gate?.hold() }
            if next.isIdle, !conversation.isIdle { monitor?.record(source, since: arrival, hasFailed: next.hasFailed) }
            conversation = next
        }
        if let gate = backend.gate { gate.run(relay) } else { relay.run() }
        if !conversation.isIdle { monitor?.record(source, since: arrival, hasFailed: true) }
        return conversation
    }

    private func awaitPrimary(of space: PostgresSpace, for client: RoutedClient) -> Backend? {
        let arrival = Instant.now
        let keepWaiting = within(Self.timeout) {
            client.isWelcome() && space.shared.quietly { !$0.isEnded && !$0.view.isCutOff }
        }
        while keepWaiting() {
            let record = space.shared.wait(atMost: .milliseconds(100)) {
                $0.record.phase == .serving && $0.record.successor == nil ? $0.record : nil
            }
            guard let record else { continue }
            if let backend = try? self.connect(client, space, record, { keepWaiting() && space.isIn(record.term) }) {
                space.node.onCoreLoop { $0.host.noteWaiting(for: space.group, .now - arrival) }
                return backend
            }
            usleep(25_000)
        }
        return nil
    }

    private func connect(
        _ client: RoutedClient, _ space: PostgresSpace, _ record: FailoverRecord, _ keepWaiting: KeepWaiting
    ) throws -> Backend? {
        let gate = space.gate(of: record.term)
        guard record.primary != space.node.me || gate != nil else { return nil }
        var backend = Backend(wire: try space.connect(.session, record), record: record, gate: gate, greeting: [])
        var parameters = client.parameters
        (parameters["user"], parameters["database"]) = (client.mayWrite ? Role.owner : Role.reader, space.name)
        backend.greeting = try backend.wire.startSession(parameters, keepWaiting)
        try gate?.hold()
        return backend
    }
}
