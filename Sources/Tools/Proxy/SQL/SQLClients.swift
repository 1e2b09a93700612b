import PostgresProxy
import Replication

/// What a proxy's SQL clients share.
final class SQLClients {
    let saltedPasswords = SaltedPasswords()
    var budget = QuestionBudget()
    /// Those that have a session, by their cancel keys.
    var byKey: [[UInt8]: SQLClientConnection] = [:]

    /// How many sessions would outlive their servers.
    var resumableCount: Int { self.byKey.values.count { $0.hasCheckpoint } }

    /// Asks idle sessions for their states. Those that have been idle for longest come first, as they are likeliest to stay so.
    func tick(now: Instant) {
        let idle = self.byKey.values.compactMap { client in client.awaitsQuestion(now: now).map { (client, $0) } }
        for (client, _) in idle.sorted(by: { $0.1 < $1.1 }) {
            guard self.budget.takeQuestion(now: now) else { return }
            client.ask(now: now)
        }
    }
}
