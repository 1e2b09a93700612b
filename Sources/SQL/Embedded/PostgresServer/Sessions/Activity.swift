import PostgresLanguage
import Synchronization

/// What a client does, as others see it in `pg_stat_activity`.
final class Activity: Sendable {
    struct Facts: Sendable {
        var database = ""
        var user = ""
        var application = ""
        var began: Int64 = 0
        var state = "active"
        var query = ""
        var queryBegan: Int64 = 0
        var stateBegan: Int64 = 0
    }

    private let facts = Mutex(Facts())

    func change(_ body: (inout Facts) -> Void) { self.facts.withLock { body(&$0) } }

    func runs(_ query: String) {
        let now = Functions.clock()
        self.facts.withLock { facts in
            facts.state = "active"
            facts.query = query
            facts.queryBegan = now
            facts.stateBegan = now
        }
    }

    func rests(_ state: String) {
        self.facts.withLock { facts in
            if facts.state != state { (facts.state, facts.stateBegan) = (state, Functions.clock()) }
        }
    }

    /// Of a statement, as PostgreSQL shows it: all clients' together may be long.
    private static let maxQueryLength = 1024

    /// In the order of the relation's columns.
    func json(_ id: Int32) -> String {
        let facts = self.facts.withLock { $0 }
        func time(_ value: Int64) -> String { value == 0 ? "" : Moment(microseconds: value).timestamp }
        let texts = [
            facts.database, facts.user, facts.application, time(facts.began), time(facts.queryBegan),
            time(facts.stateBegan), facts.state, String(facts.query.prefix(Self.maxQueryLength)),
        ]
        return "[\(id)," + texts.map(Functions.jsonString).joined(separator: ",") + "]"
    }
}
