import Accounts
import Authentication
import Database
import Glibc
import Platform
import PostgresRelay

/// A database that is on some of the nodes (docs/decisions/0052-databases-on-some-nodes.md).
extension PostgresSession {
    enum Destination {
        case local(Database)
        /// The session has run at another node, and is over.
        case relayed
        case missing
    }

    /// Longer than a failover takes, in milliseconds.
    private static let patienceForHolder = 10_000

    private static let noHolder = PostgresError(
        "57P03", "this node has no copy of the database, and reaches no leader of it",
        hint: "If `kintsugi status` shows a leader, check that the nodes can reach each other's --postgres-peer-listen."
    )

    /// Only the start of a session is ever tried again, so no statement runs twice.
    func find(_ name: String, _ parameters: [String: String]) throws -> Destination {
        let arrival = monotonicNow()
        let giveUp = Deadline.after(milliseconds: Self.patienceForHolder)
        while true {
            let place: SessionPlace?
            do { place = try self.server.databases.place(ofSessionIn: name) } catch { throw PostgresError(error) }
            switch place {
            case nil where self.relayed == nil: return .missing
            case .here(let database, let end):
                self.releaseCopy = end
                return .local(database)
            case .elsewhere(let holder?) where self.relayed == nil:
                let login = RelayedLogin(
                    accessKey: self.login.value?.credential.s3.id, clientHost: self.stream.remoteHost)
                let client = try self.handOver(to: name, parameters, needing: .read)
                if self.server.options.router?.tunnel?.relay(client, as: login, to: holder) == true { return .relayed }
            default: break
            }
            // A session is relayed only once. Its first node tries again.
            guard self.relayed == nil else { throw Self.noHolder }
            guard .now < giveUp, !self.cancellation.isGone else {
                self.server.databases.noteFailedLogin(to: name, since: arrival)
                throw Self.noHolder
            }
            usleep(50_000)
        }
    }

    func logIn(_ relayed: RelayedLogin) throws {
        guard let key = relayed.accessKey else { return }
        let authenticator = self.server.options.authenticator
        guard let login = authenticator.table.login(accessKey: key), authenticator.isCurrent else {
            throw Self.noHolder
        }
        self.login.value = login
        try self.checkLogin()
    }

    /// Between two queries. A session without a transaction or a lock loses nothing if it ends here. A proxy's is recalled instead.
    func beginRest() throws {
        guard self.block == .idle, self.locks.isEmpty, self.proxy == nil else { return }
        self.rest.begin(in: self.facts.database)
        if self.cancellation.isMoving { throw PostgresError(DatabaseError.moved) }
    }
}
