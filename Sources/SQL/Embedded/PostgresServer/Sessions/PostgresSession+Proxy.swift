import Accounts
import Authentication
import Database
import PostgresLanguage
import PostgresMessages
import PostgresRelay
import SQLText

/// The node's end of a session that comes from `kintsugi proxy` (decision 0100).
extension PostgresSession {
    struct Proxy {
        /// Nil for a change stream, which cannot be recalled.
        var entry: ProxyRoster.Entry?
        /// Of the session's database at the login.
        var history: String?
        var wasRecalled = false
    }

    /// Before the login. A node that stops sends proxies on to another one.
    func admitProxy(_ parameters: [String: String]) throws {
        guard parameters[ProxyMessage.parameter] != nil else { return }
        self.login.noteProxy()
        self.proxy = Proxy()
        guard !PostgresMessage.isReplication(parameters), let roster = self.server.options.router?.proxies else {
            return
        }
        guard let entry = roster.enter() else { throw PostgresError("57P03", "this node stops") }
        self.proxy?.entry = entry
    }

    func welcomeProxy(to database: Database) {
        guard self.proxy != nil else { return }
        self.proxy?.history = self.server.databases.history(of: database)?.identity
        self.out.raw(ProxyMessage.welcome(database.takesWrites ? .embedded : .lobby).bytes)
    }

    /// Returns the recall once, when the node stops or its copy is to go. A session with a lock may stay at such a copy.
    func takeRecall() -> [UInt8]? {
        guard let proxy, !proxy.wasRecalled else { return nil }
        guard proxy.entry?.isRecalled == true || self.cancellation.isMoving && self.locks.isEmpty else { return nil }
        self.proxy?.wasRecalled = true
        return ProxyMessage.recall.bytes
    }

    /// An administrator or a revocation has ended the session.
    var isDismissed: Bool {
        let authenticator = self.server.options.authenticator
        guard let login = self.login.value, authenticator.isCurrent else { return self.login.wasDismissed }
        return self.login.wasDismissed || authenticator.renewed(login) == nil
    }

    /// Whether the session ends only because of this node. Its proxy is then told nothing, and tries another one.
    var leavesToProxy: Bool {
        guard self.proxy != nil, self.sql != nil, !self.isDismissed else { return false }
        return self.cancellation.isMoving || self.server.cannotServe(self.facts.database)
            || self.login.value != nil && !self.server.options.authenticator.isCurrent
    }

    func answerProxy(_ body: [UInt8]) throws {
        guard self.block == .idle, !self.skipsToSync, let request = try? ProxyMessage(body: body[...]) else {
            throw ProtocolViolation(message: "invalid message of a proxy")
        }
        let answer: ProxyMessage
        switch request {
        case .ping: answer = .pong
        case .question(let isParting): answer = .answer(self.checkpoint(isParting: isParting))
        case .resume(let bytes):
            do { try self.resume(bytes) } catch is DatabaseError { throw ClientStream.Closed() }
            answer = .answer(self.checkpoint(isParting: false))
        case .welcome, .pong, .answer, .recall: throw ProtocolViolation(message: "invalid message of a proxy")
        }
        self.out.raw((self.takeRecall() ?? []) + answer.bytes)
        try self.flush()
        self.isPastReturn = false
    }

    // MARK: Checkpoints

    /// A restore, a recovery or a conversion gives the name another history. A session ends when its user loses a right.
    private func mark(_ history: String) -> String {
        "\(self.server.options.cluster) \(history) \(self.sql.mayWrite) \(self.isAdministrator)"
    }

    private var isBoundToNode: Bool {
        guard self.locks.isEmpty, self.mailbox == nil, self.cursors.isEmpty, self.portals.isEmpty else { return true }
        return !self.temporary.isEmpty && (try? self.currentSchema().1.temporary.isEmpty) != true
    }

    private func checkpoint(isParting: Bool) -> ProxyMessage.Checkpoint? {
        guard !self.isBoundToNode, let history = self.server.databases.history(of: self.sql.database),
            history.identity == self.proxy?.history, isParting || !history.mayLoseWrites
        else { return nil }
        var statements: [EmbeddedCheckpoint.PreparedStatement] = []
        var bytes = 0
        for (name, prepared) in self.statements {
            let signature = prepared.signature
            // A signature can be far longer than its statement, so the limit holds while they are being made.
            bytes += prepared.text.utf8.count + signature.utf8.count
            guard bytes <= ProxyMessage.Checkpoint.maxBytes else { return nil }
            statements.append(
                EmbeddedCheckpoint.PreparedStatement(
                    name: name.text, text: prepared.text, givenTypes: prepared.types,
                    toldTypes: prepared.statement.parameters, parameterCount: prepared.parameterCount,
                    signature: signature))
        }
        return EmbeddedCheckpoint(isParting: isParting, settings: self.settings.changed, statements: statements)
            .encoded(mark: self.mark(history.identity))
    }

    private func resume(_ bytes: [UInt8]) throws {
        func refusal(_ reason: String) -> PostgresError {
            PostgresError("57P01", "terminating connection because \(reason)", hint: "Connect again.")
        }
        try self.sql.lookAtSchema()
        guard let history = self.server.databases.history(of: self.sql.database),
            let checkpoint = EmbeddedCheckpoint(bytes, mark: self.mark(history.identity))
        else { throw refusal("the database was restored, recovered or converted, or the user's rights have changed") }
        guard checkpoint.isParting || !history.mayLoseWrites else {
            throw refusal("the database may have lost commits that were acknowledged")
        }
        self.proxy?.history = history.identity
        for (name, value) in checkpoint.settings where self.settings.value(name) != value {
            try self.change(name, to: value, isLocal: false)
        }
        guard checkpoint.settings.allSatisfy({ self.settings.value($0.name) == $0.value }) else {
            throw refusal("its settings are not the same at another node")
        }
        for statement in checkpoint.statements {
            try self.checkRoom(forStatement: statement.text)
            self.statements[exactly: statement.name] = try self.prepareAgain(statement)
        }
    }

    /// A statement that a migration has outdated gets a stand-in, which fails when it is used, as the statement would have.
    private func prepareAgain(_ statement: EmbeddedCheckpoint.PreparedStatement) throws -> Prepared {
        let failure = LanguageError("0A000", "cached plan must not change result type")
        var outdated = Statement(action: statement.text.isEmpty ? .nothing : .native(failure), tag: "")
        outdated.parameters = statement.toldTypes
        let standIn = Prepared(
            text: statement.text, types: statement.givenTypes, statement: outdated, version: try self.schemaVersion(),
            columns: [], parameterCount: statement.parameterCount)
        do {
            guard let renewed = try self.renew(standIn), renewed.signature == statement.signature else {
                return standIn
            }
            return renewed
        } catch  where !(error is DatabaseError) {
            return standIn
        }
    }
}
