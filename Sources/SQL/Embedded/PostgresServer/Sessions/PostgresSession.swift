import Accounts
import Database
import Pages
import Platform
import PostgresLanguage
import PostgresMessages
import PostgresRelay
import SQLText
import TLS
import Telemetry

/// One client, on a thread of its own: it reads a message, does what it says, and answers.
final class PostgresSession {
    let server: PostgresServer
    let stream: ClientStream
    let cancellation: Cancellation
    let activity: Activity
    let idleness: Idleness
    let rest: Idleness
    /// Set if the client is connected to another node.
    let relayed: RelayedLogin?
    /// Nil unless the client is `kintsugi proxy`.
    var proxy: Proxy?
    var releaseCopy: (() -> Void)?
    let login: SessionLogin
    let id: Int32
    let key: Int32
    /// There from the end of `startUp` on.
    private(set) var sql: DatabaseSession!
    /// Messages that are not sent yet.
    var out = MessageBuffer()
    /// Where in it the last statement's end is told.
    var lastTag = 0
    /// What functions in SQL ask for.
    let facts = Facts()
    var user: String { self.facts.user }
    lazy var watch = RequestWatch(in: self.facts.database, user: self.user)
    /// A hash of the transaction's statements and parameters so far.
    var transactionHash: UInt64 = 0
    var settings = Settings()
    var settingsAfter: SettingsAfter?
    var locks: [AdvisoryLocks.Hold: HeldLock] = [:]
    var mailbox: Mailbox?
    /// What it listens to once the transaction under way is committed, and otherwise.
    var channels: (pending: Set<ExactText>, committed: Set<ExactText>) = ([], [])
    /// What the transaction under way says when it is committed.
    var unsaid: [Notices.Notice] = []
    var block = Block.idle
    var savepoints: [Savepoint] = []
    /// What `SET CONSTRAINTS` has said in the transaction under way.
    var constraintModes = ConstraintModes()
    /// Nil while SQLite checks each foreign key when its definition says.
    var loadedModes: LoadedModes?
    /// The session has looked for definitions to renew, or has left that to another.
    var hasConsideredRenewal = false
    var statements: [ExactText: Prepared] = [:]
    var portals: [ExactText: Portal] = [:]
    var cursors: [ExactText: Cursor] = [:]
    var translations: [ExactText: Prepared] = [:]
    var schema: (version: SchemaVersion, Schema)?
    /// Names that tables of this session alone were made under: where there is none, nobody looks for any. SQLite keeps them in
    /// the connection's memory.
    var temporary: Set<String> = []
    var statementEnd = Deadline.never
    /// The last statement took longer than it may.
    var isTimedOut = false
    /// What the client asked for cannot begin anew unseen: something of the answer has left, a transaction within it has ended, or a
    /// lock was given back.
    ///
    /// 1. One text has two transactions. The first is committed; a fail-over cuts the second.
    /// 2. The text runs again, and the first takes effect twice.
    var isPastReturn = false
    /// After an error in the extended protocol everything up to Sync is passed over.
    var skipsToSync = false
    /// The result is kept for a client that takes it in pieces.
    var holdsResults = false
    /// `out` has rows of a transaction that writes, which may show numbers from sequences.
    var hasUncommittedRows = false
    /// The transaction has said `SKIP LOCKED`: it is a worker's, which is silent while it does its job.
    var claimsWork = false
    /// Messages of the extended protocol since the last time that nothing was open: to run them again.
    var unit: [ClientMessage] = []
    var unitBytes = 0
    var beforeUnit = Outset()

    final class Facts {
        var user = ""
        var database = ""
        var id: Int32 = 0
        /// All clients of this node, as JSON.
        var sessions: () -> String = { "[]" }
        /// Of the database, beside "public".
        var schemas: Set<String> = []
        /// The session's own tables, views and indexes.
        var temporary: Set<String> = []
        var sources = DefinitionSources(Schema(database: "", user: ""))
        /// Ends another client's statement, or its connection. False: there is no such client.
        var end: (Int32, Cancellation.Reason) -> Bool = { _, _ in false }
        /// When the transaction under way began.
        var beganAt: Int64 = 0
        var drawn = DrawnNumbers()
        weak var sql: DatabaseSession?
        var held = HeldRows()
        /// The session's time zone.
        var zone = Zone.utc
        /// Changes a setting of the session, or only until the transaction's end.
        var set: ((String, String?, Bool) throws -> Void)?
        var setting: ((String) -> String?)?
        /// `pg_advisory_lock` and its relatives.
        var lock: ((AdvisoryCall, AdvisoryLocks.Hold) throws -> Bool)?
        var unlockAll: (() -> Void)?
        /// NOTIFY: to a channel, with a payload.
        var notify: ((String, String) throws -> Void)?
    }

    /// Transactions, as PostgreSQL's clients know them.
    enum Block {
        case idle
        /// Ends with the text, or at Sync.
        case implicit
        /// Between BEGIN and COMMIT.
        case open
        /// As `open`, after an error: nothing but its end is taken.
        case failed
    }

    /// Bytes that are gathered before they are sent; and that may be, where nothing may be sent before its commit.
    static let flushBytes = 64 << 10
    static let maxHeldBytes = 64 << 20
    /// The client was told that it may ask, and has said nothing since.
    private var isBetweenQueries = false
    /// For the metrics: a request lasts from its first message to ReadyForQuery.
    private var request: (arrival: UInt64, hasFailed: Bool)?
    /// 3.0.
    private static let protocolVersion: Int32 = 3 << 16
    private static let maxMessageBytes = 128 << 20
    private static let maxStartupBytes = 10_000
    /// A client may send 64 KiB before it has logged in, its TLS handshake included. If it sends more, its connection
    /// is closed.
    private static let maxLoginBytes = 64 << 10

    init(_ server: PostgresServer, _ client: PostgresServer.Client, id: Int32) {
        self.server = server
        self.stream = client.stream
        self.cancellation = client.cancellation
        self.activity = client.activity
        self.idleness = client.idleness
        self.rest = client.rest
        self.relayed = client.stream.relayed
        self.login = client.login
        self.id = id
        self.key = client.key
    }

    func open(_ database: Database) {
        let facts = self.facts
        facts.set = { [unowned self] in try self.change($0, to: $1, isLocal: $2) }
        facts.setting = { [unowned self] in self.settings.value($0.lowercased()) }
        facts.lock = { [unowned self] in try self.carryOut($0, $1) }
        facts.unlockAll = { [unowned self] in self.unlockAll() }
        facts.notify = { [unowned self] in try self.notify($0, $1) }
        facts.id = self.id
        let account = self.login.value?.account
        facts.sessions = { [server] in server.sessions(visibleTo: account) }
        facts.end = { [server] in server.end($0, $1, by: account) }
        self.activity.change { $0 = .init(database: facts.database, user: facts.user, began: Functions.clock()) }
        let databases = self.server.databases
        self.sql = DatabaseSession(database) { connection in
            try Functions(facts: facts, databases: { databases.names }).add(to: connection)
        }
        self.sql.mayWrite = account?.has(.write, in: facts.database) ?? true
        facts.sql = self.sql
        self.sql.isGone = { [cancellation] in cancellation.isGone }
        self.sql.isCancelled = { [unowned self] in self.cancellation.isCancelled || .now >= self.statementEnd }
        self.sql.lockDeadline = { [unowned self] in
            self.claimsWork ? self.settings.advisoryDeadline : self.settings.lockDeadline
        }
        self.cancellation.watch(database)
    }

    func run() {
        defer { self.proxy = nil }
        do {
            guard try self.startUp() else { return }
            while true {
                let message = try self.read()
                guard message.kind != UInt8(ascii: "X") else { break }
                if self.proxy != nil, message.kind == UInt8(ascii: ProxyMessage.kind) {
                    try self.checkLogin()
                    try self.answerProxy(message.body)
                    self.isBetweenQueries = true
                    continue
                }
                if self.request == nil { self.request = (monotonicNow(), false) }
                try self.checkLogin()
                try self.handle(message)
                if self.isBetweenQueries { self.renewDefinitions() }
            }
        } catch let error as ProtocolViolation {
            self.sayGoodbye(PostgresError(error))
        } catch let error as PostgresError {
            self.sayGoodbye(error)
        } catch {
            // The client is gone, or is no longer listened to.
            if self.sql != nil, let reason = self.dismissal { self.sayGoodbye(reason) }
        }
        self.sql?.abandon()
        self.unlockAll(isEnd: true)
        self.listenOnly(to: [])
        self.releaseCopy?()
    }

    /// - Throws: what ends the connection: a pool opens another one then, which may find a new database of that name.
    func tell(_ error: any Error) throws {
        self.request?.hasFailed = true
        if [.dropped, .moved].contains(error as? DatabaseError) || error is LocksLost { throw PostgresError(error) }
        if let lost = error as? TemporaryTablesLost {
            var error = PostgresError(lost.reason)
            error.hint = "The session ends, as its temporary tables cannot be restored. Reconnect."
            throw error
        }
        var error = PostgresError(error)
        if error.code == "57014", self.isTimedOut { error.message = "canceling statement due to statement timeout" }
        error.write(to: &self.out)
    }

    private func sayGoodbye(_ error: PostgresError) {
        if !self.leavesToProxy { error.write(to: &self.out, severity: "FATAL") }
        try? self.flush()
    }

    // MARK: Messages

    func read() throws -> ClientMessage {
        if self.isBetweenQueries {
            try self.beginIdleness()
            try self.beginRest()
        }
        defer {
            self.idleness.end()
            self.rest.end()
        }
        try self.endIdleness()
        if self.block == .idle {
            if let mailbox { mailbox.whileSilent(self.awaitClient) } else { self.awaitClient() }
        }
        self.isBetweenQueries = false
        let head = try self.stream.read(5, givesUp: self.isInTheWay)
        let length = head.dropFirst().reduce(0) { $0 << 8 | Int($1) }
        guard length >= 4, length <= (self.sql == nil ? Self.maxLoginBytes : Self.maxMessageBytes) else {
            throw ProtocolViolation(message: "invalid message length")
        }
        return ClientMessage(kind: head[0], body: try self.stream.read(length - 4, givesUp: self.isInTheWay))
    }

    /// A pool's connection may be silent for days, and is not to keep the pages of before.
    private func awaitClient() {
        // As within transactions, so that the socket is not told another limit each time.
        var pause = 500
        while !self.stream.awaitBytes(milliseconds: pause) {
            if self.isBetweenQueries { try? self.sql?.letGo() }
            if let recall = self.takeRecall() { try? self.stream.write(recall) }
            if self.proxy == nil { pause = 10_000 }
        }
    }

    /// How long a client may be silent while it holds the right to write and others wait for it.
    private static let maxIdleWhileWriting = 5000
    private static let maxIdleWhileWorking = 3_600_000

    private func isInTheWay(after milliseconds: Int) -> Bool {
        guard let sql = self.sql, sql.isWriting else { return false }
        return milliseconds >= (self.claimsWork ? Self.maxIdleWhileWorking : Self.maxIdleWhileWriting)
            && sql.database.isWaitedFor
    }

    /// Waits for the client's next message. One that has forgotten its transaction would keep all others from writing.
    private func endIdleness() throws {
        guard self.block != .idle, !self.stream.hasUnread else { return }
        let limit = self.settings.idleDeadline
        var silence = 0
        // Looked at again and again, as the others may come later.
        while !self.stream.awaitBytes(milliseconds: 500) {
            silence += 500
            let isInTheWay = self.isInTheWay(after: silence)
            guard isInTheWay || .now >= limit else { continue }
            throw PostgresError(
                "25P03", "terminating connection due to idle-in-transaction timeout",
                hint: isInTheWay ? "One transaction writes at a time, and others waited for this one." : nil)
        }
    }

    private func handle(_ message: ClientMessage) throws {
        switch message.kind {
        case UInt8(ascii: "Q"):
            var reader = MessageReader(message.body)
            let text: String
            do { text = try reader.string() } catch let error as PostgresError {
                // The message is whole, and the session can go on.
                try self.tell(self.fail(error))
                return try self.ready()
            }
            try self.simpleQuery(text)
        case UInt8(ascii: "P"), UInt8(ascii: "B"), UInt8(ascii: "D"), UInt8(ascii: "E"), UInt8(ascii: "C"),
            UInt8(ascii: "H"), UInt8(ascii: "S"):
            try self.extendedQuery(message)
        // What is left of a COPY that ended with an error.
        case UInt8(ascii: "d"), UInt8(ascii: "c"), UInt8(ascii: "f"): if !self.skipsToSync { self.request = nil }
        case UInt8(ascii: "F"):
            try self.tell(self.fail(PostgresError("0A000", "function calls by message are not supported; SELECT")))
            try self.ready()
        default: throw ProtocolViolation(message: "invalid frontend message type \(message.kind)")
        }
    }

    func flush() throws {
        guard self.out.count > 0 else { return }
        self.isPastReturn = true
        defer { self.out.removeAll() }
        if self.hasUncommittedRows {
            self.hasUncommittedRows = false
            // The answers are dropped, so the conversation cannot go on.
            do { try self.sql.reserveDraws() } catch { throw ClientStream.Closed() }
        }
        try self.stream.write(self.out.bytes, givesUp: self.isInTheWay)
    }

    /// Rows go out as they come, except what an implicit transaction that writes has to say: that waits for its commit.
    func flushIfLong() throws {
        guard self.out.count >= Self.flushBytes else { return }
        if self.holdsResults || self.block == .implicit && self.sql.isWriting {
            guard self.out.count < Self.maxHeldBytes else {
                throw PostgresError(
                    "54000",
                    "a result that waits for its commit, or is taken in pieces, has \(Self.maxHeldBytes >> 20) MiB at most"
                )
            }
            return
        }
        try self.flush()
    }

    func ready() throws {
        if let request = self.request.take() {
            self.server.options.monitor?.record(
                RequestSource(.postgres, space: self.facts.database), since: request.arrival,
                hasFailed: request.hasFailed)
        }
        if self.block == .idle, let mailbox { for notice in mailbox.take() { notice.write(to: &self.out) } }
        if let recall = self.takeRecall() { self.out.raw(recall) }
        self.out.message("Z") { buffer in
            switch self.block {
            case .idle, .implicit: buffer.byte(UInt8(ascii: "I"))
            case .open: buffer.byte(UInt8(ascii: "T"))
            case .failed: buffer.byte(UInt8(ascii: "E"))
            }
        }
        self.activity.rests(
            self.block == .open
                ? "idle in transaction" : self.block == .failed ? "idle in transaction (aborted)" : "idle")
        try self.flush()
        self.unit = []
        self.isPastReturn = false
        self.isBetweenQueries = true
    }

    func notice(_ code: String, _ message: String) {
        PostgresError(code, message).write(to: &self.out, severity: "WARNING", as: "N")
    }

    // MARK: Start

    /// - Returns: false where the connection was not for a session here.
    private func startUp() throws -> Bool {
        self.stream.allowance = .init(
            end: .after(milliseconds: self.server.options.loginMilliseconds), bytes: Self.maxLoginBytes)
        let tls = self.relayed == nil && !self.stream.isLocal ? self.server.options.tls : nil
        // `sslnegotiation=direct`: without being asked, and by name.
        if let tls, try self.stream.peek() == ServerTLS.firstByte, try self.encrypt(tls) != "postgresql" {
            throw ProtocolViolation(message: "TLS without a request needs the application protocol \"postgresql\"")
        }
        while true {
            let length = try self.stream.read(4).reduce(0) { $0 << 8 | Int($1) }
            guard length >= 8, length <= Self.maxStartupBytes else {
                throw ProtocolViolation(message: "invalid length of startup packet")
            }
            var reader = MessageReader(try self.stream.read(length - 4))
            switch try reader.int32() {
            case 80_877_103:
                guard let tls, !self.stream.isEncrypted else {
                    // The client goes on without, or not at all.
                    try self.stream.write([UInt8(ascii: "N")])
                    continue
                }
                // Who sends more in plain text may be somebody between the two, whose words would count as the client's.
                guard !self.stream.hasUnread else {
                    throw ProtocolViolation(message: "received unencrypted data after SSL request")
                }
                try self.stream.write([UInt8(ascii: "S")])
                _ = try self.encrypt(tls)
            case 80_877_104:
                // No GSS.
                try self.stream.write([UInt8(ascii: "N")])
            case 80_877_102:
                self.server.cancel(try reader.int32(), key: try reader.int32())
                return false
            case let version where version >> 16 == 3:
                guard self.stream.isEncrypted || tls?.isRequired != true else {
                    tls?.failed("it speaks plain text", client: "a PostgreSQL client")
                    throw PostgresError(
                        "28000",
                        "this node wants TLS: connect with sslmode=require, or with verify-full and sslrootcert")
                }
                var parameters: [String: String] = [:]
                while true {
                    let name = try reader.string()
                    guard !name.isEmpty else { break }
                    parameters[name] = try reader.string()
                }
                try self.begin(parameters, version)
                return self.sql != nil
            default: throw PostgresError("0A000", "unsupported frontend protocol: this server speaks 3.0")
            }
        }
    }

    private func encrypt(_ tls: ServerTLS) throws -> String? {
        do { return try self.stream.encrypt(tls.context) } catch let failure as TLSFailure {
            tls.failed(failure.description, client: "a PostgreSQL client")
            throw ClientStream.Closed()
        }
    }

    private func begin(_ parameters: [String: String], _ version: Int32) throws {
        guard let user = parameters["user"], !user.isEmpty else {
            throw PostgresError("28000", "no PostgreSQL user name specified in startup packet")
        }
        self.facts.user = user
        try self.refuseIfCutOff(parameters)
        try self.admitProxy(parameters)
        let unknown = parameters.keys.filter { $0.startsExactly(with: "_pq_.") }.sorted()
        if version != Self.protocolVersion || !unknown.isEmpty {
            self.out.message("v") { buffer in
                buffer.int32(Self.protocolVersion)
                buffer.int32(Int32(unknown.count))
                for name in unknown { buffer.string(name) }
            }
        }
        if let relayed { try self.logIn(relayed) } else { try self.authenticate() }
        self.login.accept()
        self.stream.allowance = nil
        let name = parameters["database"] ?? user
        if try self.route(to: name, parameters) { return }
        let found = try self.find(name, parameters)
        if case .relayed = found { return }
        // This node may have heard of the space only just now.
        if case .missing = found, try self.route(to: name, parameters) { return }
        // libpq tries its next host only for a 57P03 before this message. HAProxy's check names no database, and reads only this.
        self.out.message("R") { $0.int32(0) }
        guard case .local(let database) = found else {
            throw PostgresError(
                "3D000", "database \"\(name)\" does not exist",
                hint:
                    "`kintsugi space list` shows the spaces; `kintsugi space create NAME --kind database` makes one."
            )
        }
        try self.checkAccess(to: database, named: name)
        self.facts.database = name
        self.open(database)
        try self.takeSettings(parameters.filter { $0.key != ProxyMessage.parameter })
        self.welcomeProxy(to: database)
        self.settings.user = user
        for name in Settings.reported { self.report(name) }
        self.out.message("K") { buffer in
            buffer.int32(self.id)
            buffer.int32(self.key)
        }
        try self.ready()
    }

    /// Tells the client a setting that it wants to know of.
    func report(_ name: String) {
        guard let value = self.settings.value(name) else { return }
        if name == "application_name" { self.activity.change { $0.application = value } }
        self.out.message("S") { buffer in
            buffer.string(Settings.spelling[name] ?? name)
            buffer.string(value)
        }
    }
}
