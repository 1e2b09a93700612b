import Accounts
import Authentication
import Database
import Synchronization

/// The user of a session, as other threads see it. Nil for the user `default`, and before the login.
final class SessionLogin: Sendable {
    private let login = Mutex<Login?>(nil)
    private let accepted = Atomic(false)
    private let proxy = Atomic(false)
    private let dismissed = Atomic(false)

    var isAccepted: Bool { self.accepted.load(ordering: .relaxed) }

    func accept() { self.accepted.store(true, ordering: .relaxed) }

    /// The client is `kintsugi proxy`.
    var isProxy: Bool { self.proxy.load(ordering: .acquiring) }
    /// Of a proxy: an administrator or a revocation has ended the session.
    var wasDismissed: Bool { self.dismissed.load(ordering: .acquiring) }

    func noteProxy() { self.proxy.store(true, ordering: .releasing) }
    func noteDismissal() { self.dismissed.store(true, ordering: .releasing) }

    var value: Login? {
        get { self.login.withLock { $0 } }
        set { self.login.withLock { $0 = newValue } }
    }
}

/// What a user other than `default` may do. A session keeps the rights of its login, and ends if its user loses any.
extension PostgresSession {
    var isAdministrator: Bool { self.login.value?.account.isAdministrator ?? true }

    /// A revocation closes the socket on another thread. This check keeps a request from slipping in before that.
    func checkLogin() throws {
        guard let login = self.login.value, self.server.options.authenticator.renewed(login) == nil else { return }
        throw PostgresError(
            "57P01", "terminating connection because the user's rights have changed or cannot be confirmed")
    }

    /// The empty database `postgres` is open to all users.
    func checkAccess(to database: Database, named name: String) throws {
        guard let account = self.login.value?.account, database.takesWrites, !account.has(.read, in: name) else {
            return
        }
        throw PostgresError("42501", "permission denied for database \"\(name)\"")
    }

    func requireAdministrator(_ what: String) throws {
        guard !self.isAdministrator else { return }
        self.server.options.authenticator.noteDenial(of: what, user: self.user, from: self.stream.remoteHost)
        throw PostgresError("42501", "permission denied: \(what) needs an administrator")
    }

    /// For what affects other sessions without changing a page.
    func requireWriter() throws {
        guard self.sql.mayWrite else { throw DatabaseError.denied }
    }
}
