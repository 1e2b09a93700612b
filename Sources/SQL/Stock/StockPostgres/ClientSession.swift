import Accounts
import Catalog
import Glibc
import Locking
import NIOCore
import Node
import Platform
import PostgresAccess
import PostgresFailover
import PostgresMessages
import PostgresRelay
import Replication
import Telemetry

/// One client's session at the node that it has connected to: it finds a server, and relays until that is no longer the right one.
struct ClientSession {
    struct Backend {
        var wire: Wire
        var record: FailoverRecord
        /// Whose server it is.
        var node: Int
        /// If this node has to hold the replies.
        var gate: CommitGate?
        /// Up to `ReadyForQuery`, or an error.
        var greeting: [PostgresMessage] = []
        /// If the server is this node's.
        var address: ClientAddress?

        var isStandby: Bool { self.node != self.record.primary }
    }

    static var noPrimary: PostgresMessage {
        .fatal(
            "57P03", "this node reaches no primary of the database",
            hint: "Try another node, or see `kintsugi space list`.")
    }

    /// For how long a new client waits for a primary.
    private static let timeout = Nanoseconds.seconds(30)

    private let client: RoutedClient
    private let space: PostgresSpace
    private let isStream: Bool

    init(_ client: RoutedClient, of space: PostgresSpace) {
        var client = client
        client.parameters = KeepaliveSettings.withoutClientOptions(client.parameters)
        self.client = client
        self.space = space
        self.isStream = !["0", "false", "off", "no"].contains(client.parameters["replication"] ?? "0")
    }

    var refusal: PostgresMessage? {
        if self.client.right == .connect, Role.isReserved(self.client.user?.name ?? "") {
            return .fatal(
                "28000", "the right connect needs a role of the user's own, and PostgreSQL reserves this name",
                hint: "Add a user of another name.")
        }
        guard self.isStream else { return nil }
        guard self.client.parameters["replication"] == "database" else {
            return .fatal("0A000", "physical replication connections are not supported", hint: "Use `kintsugi backup`.")
        }
        guard self.space.record.specification?.decodes == true else {
            return .fatal(
                "0A000", "replication connections are not supported until logical decoding is turned on",
                hint: "Run `kintsugi space alter \(self.client.database) --logical-decoding`.")
        }
        guard self.client.right < .admin else { return nil }
        return .fatal(
            "42501", "permission denied: a change stream needs the right admin", hint: "See `kintsugi user grant`.")
    }

    // MARK: Finding a server

    func awaitServer() -> Backend? {
        let arrival = Instant.now
        let keepWaiting = within(Self.timeout) {
            self.client.isWelcome() && self.space.shared.quietly { !$0.isEnded && !$0.view.isCutOff }
        }
        // A node that is cut off can still have a standby.
        if let backend = self.standby() { return backend }
        while keepWaiting() {
            let record = self.space.shared.wait(atMost: .milliseconds(100)) {
                $0.record.phase == .serving && $0.record.successor == nil ? $0.record : nil
            }
            guard let record else { continue }
            if let backend = try? self.primary(record, { keepWaiting() && self.space.isIn(record.term) }) {
                self.measure(since: arrival, hasFailed: false)
                return backend
            }
            usleep(25_000)
        }
        if .now - arrival >= Self.timeout, !self.isStream {
            self.space.node.onCoreLoop { [group = self.space.group] in
                $0.host.noteFailedLogin(to: group, since: arrival)
            }
        } else {
            self.measure(since: arrival, hasFailed: true)
        }
        return nil
    }

    /// The meter counts it as far as it has met an outage. A session can break just before the node knows of that.
    private func measure(since arrival: Instant, hasFailed: Bool, isAfterPause: Bool = false) {
        let end = Instant.now
        guard !self.isStream, hasFailed || isAfterPause || end - arrival >= ServiceMeter.slightWait else { return }
        self.space.node.context.loop.scheduleTask(in: .milliseconds(hasFailed ? 300 : 0)) {
            [node = self.space.node, group = self.space.group] in
            node.onCoreLoop { $0.host.noteRequest(to: group, since: arrival, until: end, hasFailed: hasFailed) }
        }
    }

    /// Applications use the node's password under any other name, and stay the common owner.
    private var asksForOperator: Bool {
        self.client.user == nil && self.client.isAdministrator && self.client.parameters["user"] == Role.operators
            && !self.isStream && self.space.shared.quietly { $0.view.knowsOperators }
    }

    /// With the shared role, which the server's node replaces for a user.
    private var parameters: [String: String] {
        var parameters = self.client.parameters
        parameters["user"] = Role.shared(by: self.client.right) ?? self.client.user?.name
        if self.asksForOperator { parameters["user"] = Role.operators }
        parameters[ClientAddress.parameter] = ClientAddress.text(of: self.client.connection.socket)
        parameters["database"] = self.space.name
        // The session behaves alike when no standby has taken it.
        if self.client.readsStale, !self.isStream { parameters["default_transaction_read_only"] = "on" }
        return parameters
    }

    private func primary(_ record: FailoverRecord, _ keepWaiting: KeepWaiting) throws -> Backend? {
        let isDirect = record.primary == self.space.node.me && !self.isStream
        let gate = isDirect ? self.space.gate(of: record.term) : nil
        guard !isDirect || gate != nil else { return nil }
        let wire = try self.space.connect(self.isStream ? .changes : .session, record, as: self.client.user)
        var backend = Backend(wire: wire, record: record, node: record.primary, gate: gate)
        try self.greet(&backend, isDirect: isDirect, keepWaiting)
        try gate?.hold(for: .visible)
        return backend
    }

    /// This node's own, or else any other. Nil if none takes the session, or the client has not asked for one.
    private func standby() -> Backend? {
        let shared = self.space.shared.value
        guard self.client.readsStale, !self.isStream, shared.view.knowsRoles else { return nil }
        let record = shared.record
        let me = self.space.node.me
        var request = self.space.request(.standby, record)
        request.user = self.client.user
        let others = record.successors(in: shared.view.surroundings).filter { $0 != me }
        for node in [me] + self.inOrderOfPreference(others) {
            let wire =
                try? node == me ? self.space.connectToStandby(in: record.term) : self.space.dial(node, request, record)
            guard let wire else { continue }
            var backend = Backend(wire: wire, record: record, node: node)
            try? self.greet(&backend, isDirect: node == me, within(.seconds(5)) { self.space.isIn(record.term) })
            if backend.greeting.last?.kind == "Z" { return backend }
        }
        return nil
    }

    /// The same for all sessions of one host, because those of `pg_dump --jobs` share a snapshot.
    private func inOrderOfPreference(_ standbys: [Int]) -> [Int] {
        let address = ClientAddress.text(of: self.client.connection.socket) ?? ""
        let hostNumber = address.utf8.prefix { $0 != UInt8(ascii: " ") }.reduce(0) { $0 + Int($1) }
        let sorted = standbys.sorted()
        let first = hostNumber % max(1, sorted.count)
        return Array(sorted[first...] + sorted[..<first])
    }

    /// - Parameter isDirect: the connection is to this node's server, so the role is chosen here.
    private func greet(_ backend: inout Backend, isDirect: Bool, _ keepWaiting: KeepWaiting) throws {
        var parameters = self.parameters
        do {
            if isDirect {
                parameters = try self.space.roles.parameters(
                    for: self.client.user, given: parameters, at: self.space, isStandby: backend.isStandby)
            }
        } catch let failure as Failure {
            guard let refusal = failure.refusalOfLogin else { throw failure }
            return backend.greeting = [refusal]
        }
        guard isDirect else { return backend.greeting = try backend.wire.startSession(parameters, keepWaiting) }
        let login = try ServerLogin(parameters, at: backend.wire, of: self.space, keepWaiting)
        backend.greeting = login.greeting
        backend.address = login.address
    }

    // MARK: Relaying

    /// Returns the last message for the client.
    func converse(_ wire: Wire, with backend: Backend) -> PostgresMessage? {
        var conversation = Conversation()
        var arrival = Instant.now
        var previous = arrival
        // A stream is one endless request.
        let monitor = self.isStream ? nil : self.space.node.context.configuration.monitor
        let source = RequestSource(.postgres, space: self.space.name)
        var presence = ClientPresence(self.client, greeting: backend.greeting)
        let isWanted = {
            guard self.client.hasRights(), !presence.isOver(server: backend.wire, now: .now) else { return false }
            let isBusy = !self.isStream && (!conversation.isIdle || conversation.isInTransaction)
            return self.space.shared.quietly { self.isRight(backend, $0, isBusy: isBusy) }
        }
        var relay = Relay(client: wire, server: backend.wire, isWanted: isWanted)
        relay.onRequest = { bytes in
            try presence.clientSent(bytes)
            if conversation.isIdle { previous = exchange(&arrival, with: .now) }
            try conversation.clientSent(bytes)
        }
        relay.onReply = { bytes in
            let wasIdle = conversation.isIdle
            try conversation.serverSent(bytes)
            guard conversation.isIdle, !wasIdle else { return }
            monitor?.record(source, since: arrival.nanoseconds, hasFailed: conversation.hasFailed)
            // The pause may have been this node's, with the request waiting in its socket.
            let isAfterPause = arrival - previous >= ServiceInterruption.threshold / 2
            if !backend.isStandby { self.measure(since: arrival, hasFailed: false, isAfterPause: isAfterPause) }
        }
        if let gate = backend.gate { gate.run(relay) } else { relay.run() }
        if !conversation.isIdle {
            monitor?.record(source, since: arrival.nanoseconds, hasFailed: true)
            self.measure(since: arrival, hasFailed: true)
        } else if withUnsafeTemporaryAllocation(
            byteCount: 1, alignment: 1, { recv(wire.socket, $0.baseAddress, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) }) > 0
        {
            // The session has ended before this request was read.
            self.measure(since: .now, hasFailed: true)
        }
        return conversation.farewell(
            because: self.reasonForEnd(wire, backend), mayCommit: !backend.isStandby && !self.isStream)
    }

    private func isRight(_ backend: Backend, _ shared: PostgresSpace.Shared, isBusy: Bool) -> Bool {
        guard shared.record.term == backend.record.term, !shared.isEnded else { return false }
        if backend.isStandby, backend.node == self.space.node.me { return true }
        guard !shared.view.isCutOff, !shared.view.lost.contains(backend.node) else { return false }
        if self.isStream, shared.record.specification?.decodes != true { return false }
        return backend.isStandby || shared.record.successor == nil || isBusy
    }

    private func reasonForEnd(_ wire: Wire, _ backend: Backend) -> String {
        if self.space.shared.value.isDropped { return "the database was dropped" }
        if let reason = self.client.reasonForEnd(on: wire) { return reason }
        return backend.isStandby
            ? "the primary has changed, or the standby has stopped" : "the primary has changed or cannot commit"
    }
}
