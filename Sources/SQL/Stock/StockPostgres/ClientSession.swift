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

/// One client's session at the node that it has connected to: it finds a server, for the `SessionConduit` to relay to.
struct ClientSession {
    struct Backend {
        var wire: Wire
        var record: FailoverRecord
        /// Whose server it is.
        var node: Int
        /// If this node has to hold the replies.
        var seat: CommitGate.Seat?
        /// Up to `ReadyForQuery`, or an error.
        var greeting: [PostgresMessage] = []
        /// If the server is this node's.
        var address: ClientAddress?

        var isStandby: Bool { self.node != self.record.primary }
        /// Its `BackendKeyData`. Nil if the login has failed.
        var key: [UInt8]? { self.greeting.last?.kind == "Z" ? self.greeting.first { $0.kind == "K" }?.body : nil }
    }

    static var noPrimary: PostgresMessage {
        .fatal(
            "57P03", "this node reaches no primary of the database",
            hint: "Try another node, or see `kintsugi space list`.")
    }

    /// For how long a new client waits for a primary.
    private static let timeout = Nanoseconds.seconds(30)

    let client: RoutedClient
    let space: PostgresSpace
    let isStream: Bool

    init(_ client: RoutedClient, of space: PostgresSpace) {
        var client = client
        client.parameters = KeepaliveSettings.withoutClientOptions(client.parameters)
        self.client = client
        self.space = space
        self.isStream = PostgresMessage.isReplication(client.parameters)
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

    /// A node that is cut off can still have a standby.
    func awaitServer() -> Backend? { self.standby() ?? self.awaitPrimary() }

    func awaitPrimary() -> Backend? {
        let arrival = Instant.now
        let keepWaiting = within(Self.timeout) {
            self.client.isWelcome() && self.space.shared.quietly { !$0.isEnded && !$0.view.isCutOff }
        }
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
    func measure(since arrival: Instant, hasFailed: Bool, isAfterPause: Bool = false) {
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
        parameters[ProxyMessage.parameter] = nil
        // The session behaves alike when no standby has taken it.
        if self.client.readsStale, !self.isStream { parameters["default_transaction_read_only"] = "on" }
        return parameters
    }

    private func primary(_ record: FailoverRecord, _ keepWaiting: KeepWaiting) throws -> Backend? {
        let isDirect = record.primary == self.space.node.me && !self.isStream
        let gate = isDirect ? self.space.gate(of: record.term) : nil
        guard !isDirect || gate != nil else { return nil }
        let wire = try self.space.connect(self.isStream ? .changes : .session, record, as: self.client.user)
        var backend = Backend(wire: wire, record: record, node: record.primary, seat: gate.map(CommitGate.Seat.init))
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
}
