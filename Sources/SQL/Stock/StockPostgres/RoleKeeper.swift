import Accounts
import Authentication
import Glibc
import Locking
import Logging
import Node
import PostgresAccess
import PostgresFailover
import PostgresRelay
import Replication
import SQLText
import Synchronization

/// Keeps the roles of one space in agreement with the cluster's users, and chooses the role of each login.
///
/// Only the primary's node changes roles, one change at a time, and by accounts that never go back.
final class RoleKeeper: Sendable {
    /// What has been done in one term.
    private struct Progress {
        var term = 0
        var mark: SetupMark?
        /// Of the accounts that all roles follow.
        var generation: UInt64?
        var knowsOperators = false
        /// After a failure. Newer accounts do not wait for it.
        var retry: (at: Instant, generation: UInt64)?
    }

    /// A change for which a client's transaction has not released a lock in time.
    private struct Blockage {
        var change: RoleState.Change
        var until: Instant
    }

    private static let retryInterval = Nanoseconds.seconds(5)
    private static let patienceForAccounts = Nanoseconds.seconds(3)
    private static let patienceForReplay = Nanoseconds.seconds(1)
    private static let blocked = Failure("a transaction's lock delays the change of a user's role", code: "55P03")

    private let session = SharedSession()
    private let progress = Locked(Progress())
    private let blockages = Locked([Blockage]())
    /// No session of this node's server has begun under later accounts.
    private let enforced = Locked(AccountTable())
    /// The last generation for which a request has waited.
    private let awaitedGeneration = Atomic(UInt64.max)

    // MARK: All roles

    /// Sets the server up, and follows the accounts. Does nothing unless this node is the primary.
    func catchUp(_ space: PostgresSpace) {
        let shared = space.shared.value
        guard shared.view.knowsRoles, shared.record.phase == .serving, shared.gate?.term == shared.record.term else {
            return
        }
        self.progress.quietly { if $0.knowsOperators != shared.view.knowsOperators { $0.generation = nil } }
        let known = self.progress(in: shared.record.term)
        let generation = space.node.authenticator.table.generation
        guard known.mark != SetupMark(shared.record) || known.generation != generation else { return }
        if let retry = known.retry, retry.generation == generation, Instant.now < retry.at { return }
        do {
            try self.session.use(at: space) { sql in
                let setup = Result { try self.setUp(space, sql) }
                try self.followAccounts(space, sql)
                try setup.get()
            }
        } catch {
            guard space.gate(of: shared.record.term) != nil else { return }
            space.logger.warning("cannot set up PostgreSQL's roles yet: \(error)")
            self.progress.quietly { $0.retry = (Instant.now + Self.retryInterval, generation) }
        }
    }

    /// Before each request, so that SQL can name a user as soon as `user add` has returned.
    func catchUpWithAccounts(_ space: PostgresSpace) {
        let generation = space.node.authenticator.table.generation
        guard self.awaitedGeneration.load(ordering: .acquiring) != generation else { return }
        self.catchUp(space)
        self.awaitedGeneration.store(generation, ordering: .releasing)
    }

    /// Whether that has nothing to do. Never blocks.
    func hasCaughtUpWithAccounts(_ space: PostgresSpace) -> Bool {
        self.awaitedGeneration.load(ordering: .acquiring) == space.node.authenticator.table.generation
    }

    static func isUser(_ role: String, of space: PostgresSpace) -> Bool {
        space.node.authenticator.table.right(of: role, in: space.name) != nil
    }

    static func administrators(of space: PostgresSpace) -> [String] {
        space.node.authenticator.table.accounts.filter { $0.isAdministrator && !Role.isReserved($0.name) }.map(\.name)
    }

    static func users(of space: PostgresSpace) -> [String] {
        space.node.authenticator.table.accounts.map(\.name).filter { Self.isUser($0, of: space) }
    }

    func isSetUp(in term: Int) -> Bool { self.progress(in: term).mark != nil }

    /// Runs `body` while no role is changed.
    func exclusively(at space: PostgresSpace, _ body: () throws -> Void) throws {
        try self.session.use(at: space) { _ in try body() }
        self.progress.quietly { $0.generation = nil }
    }

    private func progress(in term: Int) -> Progress {
        self.progress.quietly { progress in
            if progress.term < term { progress = Progress(term: term) }
            return progress
        }
    }

    private func setUp(_ space: PostgresSpace, _ sql: AdminSession) throws {
        let record = space.record
        let mark = SetupMark(record)
        guard self.progress(in: record.term).mark != mark else { return }
        if case let stored = try SetupMark.stored(in: sql), stored != mark {
            // A consumer may be at a position that this history has given to other changes.
            if stored?.lastBreak != mark.lastBreak { try SlotKeeper.dropLogicalSlots(in: sql) }
            try sql.run(ServerSetup.roles(allowsRoles: mark.allowsRoles))
            try Self.runInDatabase(ServerSetup.database, of: space)
            try mark.store(in: sql)
        }
        // A restore that a failover has cut off has left its roles, and their rights.
        if try sql.run("SELECT to_regrole('\(Role.restorer)')") != [""], !space.shared.value.isRestoring {
            try Self.runInDatabase(RestoreScript.cleanUp, of: space)
        }
        self.progress.quietly { if $0.term == record.term { $0.mark = mark } }
    }

    /// Ends the backends of users who have lost all their logins: a procedure would go on committing without its connection.
    private func enforceAccounts(_ space: PostgresSpace, _ sql: AdminSession) throws -> AccountTable {
        let (old, table) = (self.enforced.value, space.node.authenticator.table)
        guard table.generation > old.generation else { return table }
        let roles: [String] = table.rolesLoggedOut(since: old, in: space.name).map { literal($0) }
        if !roles.isEmpty {
            try sql.run(
                """
                SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                WHERE backend_type = 'client backend' AND usename IN (\(roles.joined(separator: ", ")))
                """)
        }
        self.enforced.quietly { $0 = table }
        return table
    }

    /// One role that cannot be changed does not hold up the others.
    private func followAccounts(_ space: PostgresSpace, _ sql: AdminSession) throws {
        let term = space.record.term
        let table = try self.enforceAccounts(space, sql)
        guard space.node.authenticator.isCurrent, self.progress(in: term).generation != table.generation else { return }
        let names = table.accounts.map(\.name).filter { table.right(of: $0, in: space.name) != nil }
        let followed: (UInt64?, Bool) = (table.generation, space.shared.quietly { $0.view.knowsOperators })
        let server = try Self.server(of: space, sql)
        var refusal: Failure?
        for role in RoleState.all(named: names, in: try sql.rows(of: RoleState.query(for: names, andLogins: true))) {
            let change = table.change(of: role, in: space.name, on: server)
            do { try self.apply(change, to: role, space, sql) } catch let failure as Failure where failure.code != nil {
                refusal = failure
            }
        }
        if let refusal { throw refusal }
        self.progress.quietly { if $0.term == term { ($0.generation, $0.knowsOperators) = followed } }
    }

    private static func server(of space: PostgresSpace, _ sql: AdminSession) throws -> RoleState.Server {
        let row = try sql.run(RoleState.Server.query)
        return RoleState.Server(
            version: space.record.specification?.version ?? 0, hasReaderGrants: row.first == "t",
            hasOperators: row.last == "t" && space.shared.quietly { $0.view.knowsOperators })
    }

    /// All logins wait meanwhile. So a blocked change rests until the next retry, and the others then hardly wait for locks.
    private func apply(_ change: RoleState.Change, to role: RoleState, _ space: PostgresSpace, _ sql: AdminSession)
        throws
    {
        let now = Instant.now
        let blockages: [Blockage] = self.blockages.value.filter { now < $0.until }
        guard !blockages.contains(where: { $0.change == change }) else { throw Self.blocked }
        let limit = blockages.isEmpty ? "" : "SET LOCAL lock_timeout = '50ms'; "
        do {
            if change.reassigns {
                space.logger.notice(
                    "a role gets or loses the right to write: its objects go to \(Role.owner)",
                    metadata: ["role": "\(role.name)"])
                let reassignment = "REASSIGN OWNED BY \(quoted(role.name)) TO \(Role.owner)"
                let script = change.isTakeover ? RoleTakeover.script(for: role.name) : reassignment
                try Self.runInDatabase(limit + script, of: space)
            }
            if !change.statements.isEmpty { try sql.run(limit + change.statements.joined(separator: ";")) }
        } catch let failure as Failure where failure.code == Self.blocked.code {
            let blockage = Blockage(change: change, until: Instant.now + Self.retryInterval)
            self.blockages.quietly { $0 = blockages + [blockage] }
            throw Self.blocked
        }
    }

    private static func runInDatabase(_ script: String, of space: PostgresSpace) throws {
        try AdminSession(space.directory.connect(), in: space).run("\(SharedSession.lockLimit); \(script)")
    }

    // MARK: One login

    /// The startup parameters for this node's server. Those `given` name a shared role, and stay for a login without its own.
    func parameters(for user: RoutedUser?, given: [String: String], at space: PostgresSpace, isStandby: Bool = false)
        throws -> [String: String]
    {
        self.catchUp(space)
        if user == nil, given["user"] == Role.operators {
            let settings = try self.session.use(at: space) { sql in
                guard try Self.server(of: space, sql).hasOperators else { throw Failure("roles are not set up yet") }
                return try Self.settings(of: Role.operators, .admin, sql)
            }
            return given.merging(Self.parameters(for: Role.operators, settings, given)) { $1 }
        }
        guard let user, !Role.isReserved(user.name) else { return given }
        guard space.shared.quietly({ $0.view.knowsRoles }) else {
            guard given["user"] != user.name else { throw Failure("the server's node does not know of roles yet") }
            return given
        }
        let hasAccounts = within(Self.patienceForAccounts)
        while space.node.authenticator.table.generation < user.generation {
            guard hasAccounts() else { throw Failure("the server's node does not know the latest users yet") }
            usleep(10_000)
        }
        // A standby may have yet to replay the primary's change.
        let mayWait = within(Self.patienceForReplay)
        while true {
            let settings = try self.session.use(at: space) {
                try self.logIn(user.name, space, $0, mayChange: !isStandby)
            }
            if let settings { return given.merging(Self.parameters(for: user.name, settings, given)) { $1 } }
            guard mayWait() else { throw Failure("the standby has an outdated role for the user") }
            usleep(20_000)
        }
    }

    func ask(_ query: String, at space: PostgresSpace) throws -> [String] {
        try self.session.use(at: space) { try $0.run(query) }
    }

    private static func parameters(for name: String, _ settings: SharedSettings, _ given: [String: String])
        -> [String: String]
    {
        ["user": name, "options": settings.options + " " + given["options", default: ""]]
    }

    /// Nil if the role needs a change that may not be made.
    private func logIn(_ name: String, _ space: PostgresSpace, _ sql: AdminSession, mayChange: Bool) throws
        -> SharedSettings?
    {
        let rows = try sql.rows(of: RoleState.query(for: [name], andLogins: false))
        let table = try self.enforceAccounts(space, sql)
        guard let right = table.right(of: name, in: space.name),
            let role = RoleState.all(named: [name], in: rows).first, !role.isSuperuser
        else { throw Failure("the user has no right here, or its role is a superuser", code: "28000") }
        let change = table.change(of: role, in: space.name, on: try Self.server(of: space, sql))
        guard mayChange || change.statements.isEmpty else { return nil }
        try self.apply(change, to: role, space, sql)
        return try Self.settings(of: name, right, sql)
    }

    private static func settings(of name: String, _ right: Right, _ sql: AdminSession) throws -> SharedSettings {
        let stored = try Role.shared(by: right).map { try sql.rows(of: SharedSettings.query(for: name, sharing: $0)) }
        let settings = SharedSettings(for: right, rows: stored ?? [])
        guard settings.options.utf8.count <= SharedSettings.maxBytes else {
            throw Failure("the settings of the shared role exceed \(SharedSettings.maxBytes) bytes", code: "54000")
        }
        return settings
    }
}

extension AccountTable {
    fileprivate func rolesLoggedOut(since old: AccountTable, in space: String) -> [String] {
        let users: [Account] = old.accounts.filter { $0.has(.connect, in: space) && !Role.isReserved($0.name) }
        return users.filter { user in user.credentials.allSatisfy { self.renewed(Login(user, $0)) == nil } }.map(\.name)
    }

    fileprivate func change(of role: RoleState, in space: String, on server: RoleState.Server) -> RoleState.Change {
        let right = self.right(of: role.name, in: space)
        return role.change(
            for: right, isAdministrator: right != nil && self[role.name]?.isAdministrator == true, on: server)
    }

    fileprivate func right(of name: String, in space: String) -> Right? {
        self[name].flatMap { $0.isEnabled ? $0.right(in: space) : nil }
    }
}
