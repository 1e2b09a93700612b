import Replication
import Testing

/// A transaction that a fail-over cut runs again where its client has heard nothing of it. Nobody is to tell that from a single run.
extension ServerTests {
    /// One message of the simple protocol, or several of the extended one up to Sync.
    private struct Exchange: CustomStringConvertible {
        var description = ""
        private var messages: [(kind: Character, body: [UInt8])] = []

        init(_ random: inout Random, _ number: inout Int) {
            func statement() -> String {
                number += 1
                let name = "p\(random.below(2))"
                let others = [
                    "begin", "commit", "commit", "rollback", "savepoint s", "rollback to s", "select count(*) from t",
                    "select 1 / 0", "update t set v = v where v < 0", "set application_name = 'a\(number)'",
                    "show application_name", "prepare \(name) as insert into t values (-\(number))", "execute \(name)",
                    "deallocate \(name)", "declare c cursor with hold for select v from t order by v", "fetch 1 from c",
                    "close c", "select pg_advisory_lock(1)", "select pg_advisory_unlock(1)", "notify news, '\(number)'",
                    "select pg_advisory_xact_lock(2)",
                ]
                if random.chance(1, in: 3) { return "insert into t values (\(number)) returning v" }
                return others[Int(random.below(UInt64(others.count)))]
            }
            func string(_ text: String) -> [UInt8] { Array(text.utf8) + [0] }
            let texts = (0...random.below(4)).map { _ in statement() }
            guard random.chance(1, in: 2) else {
                self.description = texts.joined(separator: "; ")
                self.messages = [("Q", string(self.description))]
                return
            }
            for text in texts {
                let name = ["", "", "p0", "p1"][Int(random.below(4))]
                let (parses, closes, flushes) = (
                    random.chance(3, in: 4), random.chance(1, in: 4), random.chance(1, in: 10)
                )
                if parses { self.messages.append(("P", string(name) + string(text) + [0, 0])) }
                self.messages += [("B", [0] + string(name) + [0, 0, 0, 0, 0, 0]), ("E", [0, 0, 0, 0, 0])]
                if closes { self.messages.append(("C", [UInt8(ascii: "S")] + string(name))) }
                if flushes { self.messages.append(("H", [])) }
                self.description +=
                    "[\(name)\(parses ? " = \(text)" : "")\(closes ? ", close" : "")\(flushes ? ", flush" : "")]"
            }
            self.messages.append(("S", []))
        }

        func run(by client: WireClient) throws -> WireClient.Answer {
            client.send(self.messages.flatMap { WireClient.bytes(of: $0.kind, $0.body) })
            return try client.answer()
        }
    }

    /// Two servers are asked the same. At one of them commits are lost, or their answers.
    @Test func aRepetitionIsAnsweredAsOneRun() async throws {
        try await Self.withServer { _, quietPorts in
            try await Self.withServer { cluster, ports in
                var (random, number, compared) = (Random(seed: 5), 0, 0)
                for _ in 0..<150 {
                    let clients = try [quietPorts[0], ports[0]].map(Self.connect)
                    for client in clients { _ = try client.query("drop table if exists t; create table t(v int)") }
                    var story: [Exchange] = []
                    while story.count < 6 {
                        story.append(Exchange(&random, &number))
                        cluster.cutCommits(random.chance(1, in: 2) ? [false] : [random.chance(1, in: 2), false])
                        let answers = try clients.map(story.last!.run)
                        cluster.cutCommits([])
                        // It was told the truth, and is another session from here on.
                        if answers[1].errors == ["40001"] { break }
                        compared += 1
                        let rows = try [quietPorts[0], ports[0]].map {
                            try Self.connect($0).query("select v from t order by v")
                        }
                        #expect(answers[0] == answers[1] && rows[0] == rows[1], "\(story): \(answers)")
                        if answers[0] != answers[1] || rows[0] != rows[1] { break }
                    }
                    for client in clients {
                        _ = try [client.query("rollback"), client.query("select pg_advisory_unlock_all()")]
                    }
                }
                #expect(compared > 500 && cluster.cutCount > 150)
            }
        }
    }
}
