package import Database
import Platform
import PostgresLanguage
package import Replication

/// What a crash cut off is done again as a client would do it: with the same functions, and under the same constraints.
extension PostgresServer {
    /// See `DatabaseSession.replay`. Returns at once.
    /// - Parameter answer: how many were done; on any thread.
    package func replay(
        _ transactions: [KeptTransaction], as batch: String, in name: String, isDry: Bool,
        _ answer: @escaping @Sendable (Result<Int, SpaceRefusal>) -> Void
    ) {
        let isStarted = startThread(stackBytes: PostgresLanguage.stackBytes) {
            do {
                answer(.success(try self.replayUntilDone(transactions, as: batch, in: name, isDry: isDry)))
            } catch {
                answer(
                    .failure(
                        SpaceRefusal(
                            .notInTime, "\(PostgresError(error).message): replay it again, nothing is done twice")))
            }
        }
        if !isStarted { answer(.failure(SpaceRefusal(.notInTime, "the node has no thread to spare: replay it again"))) }
    }

    /// Runs again after a failover, as a client's statement does. A former primary needs that even when nothing fails meanwhile:
    ///
    /// 1. It commits a transaction that no backup gets, and keeps the right to write. No session uses it afterwards.
    /// 2. Its state is rolled back. The database learns of that only from its next command, which is the replay's, and is undone.
    private func replayUntilDone(
        _ transactions: [KeptTransaction], as batch: String, in name: String, isDry: Bool
    ) throws -> Int {
        let giveUp = Deadline.after(milliseconds: 20_000)
        while true {
            guard let database = try self.databases.database(named: name) else { throw DatabaseError.dropped }
            let nobody = Client(key: 0, cancellation: Cancellation(), stream: ClientStream(socket: -1))
            let session = PostgresSession(self, nobody, id: 0)
            session.facts.database = name
            session.open(database)
            do {
                return try session.sql.replay(
                    transactions, as: batch, isDry: isDry,
                    prepare: { session.watchUniqueness(in: try session.currentSchema().1) },
                    check: { try session.checkUniqueness(isEnd: true) })
            } catch DatabaseError.undone where .now < giveUp {
                continue
            }
        }
    }
}
