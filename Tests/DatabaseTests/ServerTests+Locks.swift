import Database
import Glibc
import Pages
import Replication
import Testing

/// `pg_advisory_lock` and its relatives, across nodes.
extension ServerTests {
    @Test func advisoryLocksHoldAtAllNodes() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            let clients = try ports.map { try Self.connect($0) }
            _ = try clients.map { try $0.query("select 1") }
            #expect(try clients[0].query("select pg_advisory_lock(7), pg_advisory_lock(7)").errors == [])
            let attempt = "select pg_try_advisory_lock(7), pg_try_advisory_lock(8), pg_try_advisory_lock(0, 7)"
            #expect(try clients[1].query(attempt).rows == [["f", "t", "t"]])
            // As often as it was taken.
            let release = "select pg_advisory_unlock(7)"
            #expect(try clients[0].query(release).rows == [["t"]])
            #expect(try clients[1].query("select pg_try_advisory_lock(7)").rows == [["f"]])
            #expect(try clients[0].query("\(release); \(release)").rows == [["t"], ["f"]])
            // Shared ones exclude the others alone, and one of a transaction ends with it.
            let shared = "select pg_try_advisory_xact_lock_shared(7)"
            _ = try clients.map { try $0.query("begin") }
            #expect(try clients.map { try $0.query(shared).rows } == [[["t"]], [["t"]]])
            #expect(try clients[0].query("select pg_try_advisory_lock(7)").rows == [["f"]])
            _ = try clients.map { try $0.query("rollback") }
            #expect(try clients[0].query("select pg_try_advisory_lock(7)").rows == [["t"]])
            _ = try clients[0].query("select pg_advisory_unlock_all(); set lock_timeout = 200")
            #expect(try clients[0].query("select pg_advisory_lock(8)").errors == ["55P03"])
            #expect(try clients[1].query("select pg_try_advisory_lock(7)").rows == [["t"]])
        }
    }

    /// Migrations wait for each other with it, and whoever dies holds up nobody.
    @Test func anAdvisoryLockEndsWithItsSession() async throws {
        try await Self.withServer(nodes: 2) { _, ports in
            var first: WireClient? = try Self.connect(ports[0])
            let second = try Self.connect(ports[1])
            _ = try first!.query("select pg_advisory_lock(1)")
            second.message("Q", Array("select pg_advisory_lock(1)".utf8) + [0])
            first = nil
            #expect(try second.answer().errors == [])
        }
    }

    /// 1. Node 1 has a lock, and is cut off. Node 2 asks, hears nothing, and is given it.
    /// 2. Node 1 is back: what it had is not its any more.
    @Test func whoIsCutOffLosesItsLocks() throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<2).map { _ in cluster.addNode() }
        defer { for database in databases { database.stop() } }
        let hold = AdvisoryLocks.Hold(.init(isPair: false, number: 1), isShared: false)
        func lock(_ node: Int, _ patience: Int) throws -> UInt64? {
            try databases[node].lock(
                hold, session: 5, until: .after(milliseconds: patience), isCancelled: { false }, isInTheWay: { false })
        }
        _ = try databases.map { try $0.current() }
        let number = try #require(try lock(0, 0))
        #expect(databases[0].holds(number))
        // It lives, and says so.
        #expect(try lock(1, 3000) == nil)
        cluster.cutOff(0)
        #expect(try lock(1, 10_000) != nil)
        #expect(!databases[0].holds(number))
    }

    @Test func attemptsThatDoNotWaitFreeADeadNodesLock() throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<2).map { _ in cluster.addNode() }
        defer { for database in databases { database.stop() } }
        let hold = AdvisoryLocks.Hold(.init(isPair: false, number: 1), isShared: false)
        /// Whether one of so many attempts, five a second, succeeds.
        func takes(_ node: Int, attempts: Int) throws -> Bool {
            try (0..<attempts).contains { attempt in
                if attempt > 0 { usleep(200_000) }
                return try databases[node].lock(
                    hold, session: 5, until: .after(milliseconds: 0), isCancelled: { false }, isInTheWay: { false })
                    != nil
            }
        }
        _ = try databases.map { try $0.current() }
        #expect(try takes(0, attempts: 1))
        #expect(try !takes(1, attempts: 15), "a holder that lives keeps it")
        cluster.cutOff(0)
        #expect(try takes(1, attempts: 100))
    }

    /// What a process says of the locks that are left may be older than one that it has taken since.
    @Test func anOlderListTakesNoNewerLock() {
        var state = DatabaseState()
        let writer = Lane.Writer(node: NodeID(1), instance: 7)
        func say(_ command: AdvisoryLocks.Command) -> DatabaseReply.Status {
            DatabaseCommand.encode(.lock, by: writer, tenure: 0, changes: command.bytes).withUnsafeBytes {
                state.apply($0, version: 6, index: 0).status
            }
        }
        func hold(_ key: Int64) -> AdvisoryLocks.Hold { .init(.init(isPair: false, number: key), isShared: false) }
        for number in 1...3 as ClosedRange<UInt64> {
            #expect(say(.take(hold(Int64(number)), session: 1, number: number)) == .done)
        }
        #expect(say(.left([1], through: 2)) == .done)
        #expect([1, 2, 3].map { state.locks.has($0, of: writer) } == [true, false, true])
    }
}
