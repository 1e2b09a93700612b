import Accounts
package import Authentication
import Database
import Glibc
package import Logging
package import NIOCore
import NIOPosix
package import Platform
import PostgresLanguage
package import PostgresRelay
import Synchronization
package import TLS
package import Telemetry

/// The PostgreSQL protocol: a listener, and its clients.
///
/// Each client has a thread: SQL waits for its turn, for the log and for slow readers, and a thread that waits holds nobody
/// else up.
package final class PostgresServer: Sendable {
    package struct Options: Sendable {
        package var host: String
        package var port: Int
        /// Of the user `default`. Nil: none is asked for.
        package var password: String?
        package var authenticator = Authenticator()
        /// Nil: clients speak plain text.
        package var tls: ServerTLS?
        package var local: LocalSockets?
        package var monitor: NodeMonitor?
        package var router: (any SessionRouter)?
        /// Its identity, which proxies' checkpoints name.
        package var cluster = ""
        package var maxClients = 1000
        /// A client has 60 s to log in, from when it connects. After that its connection is closed.
        package var loginMilliseconds = 60_000

        package init(host: String, port: Int, password: String? = nil) {
            self.host = host
            self.port = port
            self.password = password
        }
    }

    let options: Options
    let databases: any DatabaseDirectory
    let logger: Logger
    private let loop: any EventLoop
    private let state = Mutex(State())
    private let outage = Mutex(DatabaseOutage())
    /// A node imports one database at a time, and refuses a second import with `53300`. The imported pages stay in
    /// memory until a checkpoint has written them.
    let isTakingPages = Mutex(false)

    private struct State {
        var listener: ClientListener?
        var lastID: Int32 = 0
        var clients: [Int32: Client] = [:]
        var isStopped = false
    }

    /// One client, as others see it.
    struct Client: Sendable {
        var key: Int32
        var cancellation: Cancellation
        var stream: ClientStream
        let activity = Activity()
        let idleness = Idleness()
        /// Idle, and without a transaction or a lock.
        let rest = Idleness()
        let login = SessionLogin()

        /// Only administrators see and end the sessions of other users. Nil is the user `default`.
        func isVisible(to account: Account?) -> Bool {
            account.map { $0.isAdministrator || $0.name == self.login.value?.account.name } ?? true
        }
    }

    /// - Parameter loop: where threads are begun. Sockets mean something there and in those threads only, as the core's thread has
    ///   a table of descriptors of its own.
    package init(
        _ databases: any DatabaseDirectory, on loop: any EventLoop = MultiThreadedEventLoopGroup.singleton.any(),
        options: Options, logger: Logger
    ) {
        self.loop = loop
        self.databases = databases
        self.options = options
        self.logger = logger
    }

    /// Opens the listener. Fails with the socket's `IOError` where the port is taken.
    /// - Returns: the port.
    package func listen() -> EventLoopFuture<Int> {
        self.loop.submit {
            let listener = try ClientListener(host: self.options.host, port: self.options.port)
            self.state.withLock { $0.listener = listener }
            listener.start(
                local: self.options.local?.listen(host: self.options.host, port: listener.port),
                accept: { self.accept($0, from: listener) },
                // What runs for a client that is gone ends: it may hold the lane.
                ended: { id in self.state.withLock { $0.clients[Int32(id)] }?.cancellation.cancel(.gone) })
            return listener.port
        }
    }

    /// Takes a session that another node relays.
    func adopt(_ socket: Int32, _ login: RelayedLogin) {
        guard let listener = self.state.withLock({ $0.listener }) else { return _ = close(socket) }
        self.accept(socket, from: listener, relayed: login)
    }

    private func accept(_ socket: Int32, from listener: ClientListener, relayed: RelayedLogin? = nil) {
        let client = Client(
            key: .random(in: .min ... .max), cancellation: Cancellation(),
            stream: ClientStream(socket: socket, relayed: relayed))
        let id: Int32? = self.state.withLock { state in
            guard state.clients.count < self.options.maxClients, !state.isStopped else { return nil }
            state.lastID = state.lastID == .max ? 1 : state.lastID + 1
            state.clients[state.lastID] = client
            return state.lastID
        }
        guard let id else {
            self.options.monitor?.noteCrowding(of: .postgres)
            return client.stream.drop()
        }
        listener.watch(socket, as: UInt32(id))
        let isStarted = startThread(stackBytes: PostgresLanguage.stackBytes) {
            PostgresSession(self, client, id: id).run()
            self.state.withLock { _ = $0.clients.removeValue(forKey: id) }
            client.stream.close()
        }
        if !isStarted {
            self.state.withLock { _ = $0.clients.removeValue(forKey: id) }
            client.stream.drop()
        }
    }

    /// A client asks, on a connection of its own, that another one's statement ends.
    func cancel(_ id: Int32, key: Int32) {
        guard let client = self.state.withLock({ $0.clients[id] }), client.key == key else {
            self.options.router?.cancel(process: id, key: key)
            return
        }
        client.cancellation.cancel(.asked)
    }

    /// Ends a client's statement, or its connection.
    /// - Returns: false where there is no such client.
    func end(_ id: Int32, _ reason: Cancellation.Reason, by account: Account?) -> Bool {
        guard let client = self.state.withLock({ $0.clients[id] }), client.isVisible(to: account) else { return false }
        client.cancellation.cancel(reason)
        if reason == .gone { self.dismiss(client) }
        return true
    }

    /// A proxy would resume a session whose connection merely ends, so its session gets a moment to say that it is over.
    private func dismiss(_ client: Client) {
        guard client.login.isProxy else { return client.stream.shutDown() }
        client.login.noteDismissal()
        client.stream.endInput()
        self.loop.scheduleTask(in: .seconds(1)) { client.stream.shutDown() }
    }

    /// Ends the sessions of users who lost a right or their password. On the core loop.
    func followAccounts() {
        for client in self.state.withLock({ Array($0.clients.values) }) {
            guard let login = client.login.value, self.options.authenticator.renewed(login) == nil else { continue }
            let isRevoked = self.options.authenticator.isCurrent
            client.cancellation.cancel(.gone)
            self.loop.execute { isRevoked ? self.dismiss(client) : client.stream.shutDown() }
        }
    }

    var isFenced: Bool { self.outage.withLock { $0.isFenced } }

    func cannotServe(_ database: String) -> Bool { self.outage.withLock { $0.affects(database) } }

    /// Idle sessions end now, and the others when their statements have been answered.
    func follow(_ outage: DatabaseOutage) {
        self.outage.withLock { $0 = outage }
        self.loop.execute {
            for client in self.state.withLock({ Array($0.clients.values) }) {
                client.idleness.ifIdle(in: outage.affects) { client.stream.endInput() }
            }
        }
    }

    /// This node's copy is to go. Unless it `isGone`, each session ends only when it rests.
    func endSessions(in database: Database, isGone: Bool) {
        self.loop.execute {
            for client in self.state.withLock({ Array($0.clients.values) })
            where client.cancellation.noteMove(of: database) {
                func end() {
                    client.cancellation.cancel(.gone)
                    client.stream.endInput()
                }
                if isGone { end() } else { client.rest.ifIdle(in: { _ in true }, end) }
            }
        }
    }

    /// The clients, as JSON.
    func sessions(visibleTo account: Account?) -> String {
        let clients = self.state.withLock { $0.clients }.filter { $0.value.isVisible(to: account) }
        return "[" + clients.sorted { $0.key < $1.key }.map { $1.activity.json($0) }.joined(separator: ",") + "]"
    }

    /// A relayed session counts at its client's node.
    var clientsByUser: [String: Int] {
        let clients = self.state.withLock { Array($0.clients.values) }
        return clients.filter { $0.login.isAccepted && $0.stream.relayed == nil }.reduce(into: [:]) {
            $0[$1.login.value?.account.name ?? Account.defaultName, default: 0] += 1
        }
    }

    /// Ends all connections and closes the listener.
    package func stop() {
        let (listener, clients) = self.state.withLock { state in
            state.isStopped = true
            return (state.listener, state.clients.values.map { $0 })
        }
        self.loop.execute {
            for client in clients {
                client.cancellation.cancel(.gone)
                client.stream.shutDown()
            }
            listener?.stop()
        }
    }
}

/// Why a statement that runs is to end.
final class Cancellation: Sendable {
    enum Reason: Int {
        case none, asked, gone
    }

    private let reason = Atomic<Int>(0)
    private let moving = Atomic(false)
    /// It may wait for a turn there.
    private let database = Mutex<Database?>(nil)

    func watch(_ database: Database) { self.database.withLock { $0 = database } }

    /// False if the session is in another database.
    func noteMove(of database: Database) -> Bool {
        guard self.database.withLock({ $0 === database }) else { return false }
        self.moving.store(true, ordering: .relaxed)
        return true
    }

    var isMoving: Bool { self.moving.load(ordering: .relaxed) }

    func cancel(_ reason: Reason) {
        self.reason.max(reason.rawValue, ordering: .relaxed)
        self.database.withLock { $0 }?.wake()
    }

    /// Before a statement begins: what was asked for concerned the last one.
    func clear() { _ = self.reason.compareExchange(expected: 1, desired: 0, ordering: .relaxed) }
    var isGone: Bool { self.reason.load(ordering: .relaxed) == Reason.gone.rawValue }
    var isCancelled: Bool { self.reason.load(ordering: .relaxed) != 0 }
}
