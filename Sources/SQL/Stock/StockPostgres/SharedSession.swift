import Locking
import PostgresRelay
import Replication

/// An `AdminSession` with this node's server that threads take turns with. It is opened when it is needed.
final class SharedSession: @unchecked Sendable {
    // @unchecked: only the thread that has set `isTaken` uses `session`.

    /// A client's transaction may hold a lock that a statement needs, and wait for that statement itself.
    static let lockLimit = "SET lock_timeout = '2s'"

    private let isTaken = Locked(false)
    private var session: (run: Int, sql: AdminSession)?

    func use<Result>(at space: PostgresSpace, _ body: (AdminSession) throws -> Result) throws -> Result {
        let isMine = self.isTaken.wait(atMost: AdminSession.timeout) { isTaken -> Bool? in
            defer { isTaken = true }
            return isTaken ? nil : true
        }
        guard isMine != nil else { throw Failure("PostgreSQL is too busy") }
        defer { self.isTaken.change { $0 = false } }
        do { return try body(self.open(at: space)) } catch {
            self.session = nil
            throw error
        }
    }

    private func open(at space: PostgresSpace) throws -> AdminSession {
        guard let run = space.shared.quietly({ $0.probed?.run }) else { throw Failure("PostgreSQL takes no logins") }
        if let session, session.run == run { return session.sql }
        let sql = try AdminSession(space.directory.connect())
        try sql.run(Self.lockLimit)
        self.session = (run, sql)
        return sql
    }
}
