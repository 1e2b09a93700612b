import Pages
import Replication
import Testing

extension ServerTests {
    private static let draws = [
        "select nextval('up')", "select nextval('down')", "insert into t default values returning id",
    ]

    private static func withSequences(_ body: (LocalCluster, [Int]) throws -> Void) async throws {
        try await self.withServer(nodes: 3) { cluster, ports in
            cluster.setVersion(7)
            let made = try self.connect(ports[0]).query(
                "create sequence up increment 50; create sequence down increment -1; create table t(id serial primary key)"
            )
            try #require(made.errors.isEmpty)
            try body(cluster, ports)
        }
    }

    @Test(arguments: Self.draws) func numbersOfADeadNodeAreNotGivenAgain(_ draw: String) async throws {
        try await Self.withSequences { cluster, ports in
            let (doomed, other) = try (Self.connect(ports[0]), Self.connect(ports[1]))
            _ = try doomed.query("begin")
            let seen = try (0..<70).flatMap { _ in try doomed.query(draw).rows }
            cluster.isolate(0)
            let later = try (0..<3).flatMap { _ in try other.query(draw).rows }
            #expect(Set(seen + later).count == 73)
            withExtendedLifetime(doomed) {}
        }
    }

    @Test func handingOverTheWriteLockSkipsNoNumber() async throws {
        try await Self.withSequences { _, ports in
            let clients = try ports.map(Self.connect)
            for number in 1...9 {
                let client = clients[number % 3]
                #expect(try client.query("begin; " + Self.draws[2]).rows == [["\(number)"]])
                #expect(try client.query(number % 2 == 0 ? "commit" : "rollback").errors.isEmpty)
            }
        }
    }

    @Test func aTemporaryTableDoesNotHideTheSequences() async throws {
        try await Self.withSequences { _, ports in
            let client = try Self.connect(ports[0])
            _ = try client.query(Self.draws[2] + "; create temp table x(id serial primary key)")
            #expect(try client.query("select nextval('t_id_seq')").rows == [["2"]])
            _ = try client.query("select setval('t_id_seq', 100)")
            #expect(try client.query(Self.draws[2]).rows == [["101"]])
            #expect(try client.query("select last_value from t_id_seq").rows == [["101"]])
            #expect(try client.query("alter table t drop constraint t_pkey").errors.isEmpty)
            #expect(try client.query(Self.draws[2]).rows == [["102"]])
        }
    }

    @Test func aCrashDoesNotUndoARestart() async throws {
        try await Self.withSequences { cluster, ports in
            let client = try Self.connect(ports[0])
            for text in ["begin", Self.draws[2], "commit", "truncate t restart identity"] { _ = try client.query(text) }
            cluster.isolate(0)
            #expect(try Self.connect(ports[1]).query(Self.draws[2]).rows == [["1"]])
        }
    }

    @Test(arguments: [1, 2, 3] as [UInt64]) func noNumberComesTwiceWhileAnswersAreLost(seed: UInt64) async throws {
        try await Self.withSequences { cluster, ports in
            var random = Random(seed: seed)
            var seen: [[String?]] = []
            cluster.setFaults(15)
            for _ in 0..<60 {
                let client = try Self.connect(ports.randomElement(using: &random)!)
                let draw = Self.draws.randomElement(using: &random)!
                let end = ["commit", "rollback", "select 1 / 0", ""].randomElement(using: &random)!
                for text in ["begin", draw, "savepoint s", draw, "rollback to s", draw, end] {
                    let answer = try client.query(text)
                    if answer.errors.isEmpty { seen += answer.rows.map { $0 + [draw] } }
                }
            }
            #expect(seen.count > 60 && Set(seen).count == seen.count)
        }
    }

    @Test func aReservationNeedsVersion7AndSurvivesACheckpoint() throws {
        func machine() -> DatabaseMachine { DatabaseMachine(DatabaseViews(), cache: PageCache(bytes: 1 << 20)) }
        let (source, copy) = (machine(), machine())
        var reservation = Reservation()
        for number in 0..<50 { reservation.limits[.init(table: "t\(number)", isKey: number % 2 == 0)] = Int64(-number) }
        for version in [6, 7] as [UInt16] {
            #expect(source.state.reservation.limits.isEmpty)
            for action in [DatabaseCommand.Action.ask, .reserve] {
                var call = Call(index: 0, time: WallTime(nanoseconds: 0), random: 0)
                call.version = version
                let writer = Lane.Writer(node: NodeID(1), instance: 1)
                let command = DatabaseCommand.encode(action, by: writer, tenure: 1, changes: reservation.bytes)
                _ = command.withUnsafeBytes { source.apply($0, &call) }
            }
        }
        source.beginCheckpoint()
        while true {
            let block = source.nextBlock(maxBytes: 100)
            try block.bytes.withUnsafeBytes { try copy.restore($0, isLast: block.isLast) }
            if block.isLast { break }
        }
        #expect(copy.state.reservation == reservation)
    }

    /// The job takes longer than other transactions may be silent.
    @Test func workersFinishTheirJobsInTurn() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let (first, second) = try (Self.connect(ports[0]), Self.connect(ports[1]))
            let claim = "begin; select id from jobs order by id limit 1 for update skip locked"
            _ = try first.query("create table jobs(id int); insert into jobs values (1), (2)")
            #expect(try first.query(claim).rows == [["1"]])
            second.message("Q", Array(claim.utf8), [0])
            try await Task.sleep(for: .seconds(6.5))
            #expect(try first.query("delete from jobs where id = 1; commit").errors.isEmpty)
            #expect(try second.answer().rows == [["2"]])
        }
    }
}
