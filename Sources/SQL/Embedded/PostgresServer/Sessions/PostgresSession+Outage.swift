import Database
import Replication
import Synchronization
import Telemetry

/// The databases that a node cannot serve because it is cut off, by name.
struct DatabaseOutage: Sendable {
    var isCutOff = false
    var isFenced = false
    /// For each database of the cluster, whether it is affected.
    var databases: [String: Bool] = [:]

    func affects(_ database: String) -> Bool { self.databases[database] ?? self.isCutOff }
}

/// The database in which a session is waiting for its client's next query, if it is waiting and needs other nodes.
final class Idleness: Sendable {
    private let database = Mutex<String?>(nil)

    func begin(in database: String) { self.database.withLock { $0 = database } }
    func end() { self.database.withLock { $0 = nil } }

    func ifIdle(in isAffected: (String) -> Bool, _ body: () -> Void) {
        self.database.withLock { if $0.map(isAffected) ?? false { body() } }
    }
}

/// A node that is cut off turns its SQL clients away, so that those with several hosts go to another one. Sessions that read stale
/// data need no other node, and stay.
extension PostgresSession {
    /// Before authentication, as PostgreSQL does while it starts: `pg_isready` goes no further, and libpq tries its next host.
    func refuseIfCutOff(_ parameters: [String: String]) throws {
        guard self.server.cannotServe(parameters["database"] ?? parameters["user"] ?? "") else { return }
        guard Self.readMode(in: parameters) == "stale" else {
            self.server.options.monitor?.turnedAway(from: parameters["database"] ?? parameters["user"] ?? "")
            throw self.cutOff("57P03")
        }
    }

    /// The value of `kintsugi.read` at the login.
    static func readMode(in parameters: [String: String]) -> String {
        let settings = Self.settings(inOptions: parameters["options"] ?? "") + parameters.map { ($0.key, $0.value) }
        return settings.last { $0.0.lowercased() == "kintsugi.read" }?.1 ?? "linearizable"
    }

    /// Between two queries.
    func beginIdleness() throws {
        guard !self.settings.readsStale || self.mailbox != nil else { return }
        self.idleness.begin(in: self.facts.database)
        if let reason = self.dismissal { throw reason }
    }

    /// Why the session has to end, if it does.
    var dismissal: PostgresError? {
        if self.login.wasDismissed { return PostgresError(DatabaseError.stopped) }
        if self.mailbox?.hasMissedSome ?? false {
            return PostgresError(
                "57P01", "terminating connection because it may have missed notifications",
                hint: "Connect again, repeat LISTEN, and read what may have changed.")
        }
        if self.cancellation.isMoving, self.cancellation.isGone { return PostgresError(DatabaseError.moved) }
        return self.server.cannotServe(self.facts.database) ? self.cutOff("57P01") : nil
    }

    private func cutOff(_ code: String) -> PostgresError {
        guard !self.server.isFenced else { return PostgresError(code, Outage.fenceReason) }
        return PostgresError(
            code, "this node is cut off from the other nodes",
            hint: "Connect to another node. `options=-ckintsugi.read=stale` reads what this one has.")
    }
}
