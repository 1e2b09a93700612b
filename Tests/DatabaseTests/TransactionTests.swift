import Eventually
import Glibc
import Pages
import Platform
import Replication
import Synchronization
import Testing

@testable import Database
@testable import PostgresServer

@Suite struct TransactionTests {
    /// Runs a transaction that writes, again for as long as it is told that nothing of it took effect.
    private static func write(_ session: DatabaseSession, _ texts: [String]) throws {
        while true {
            do {
                try session.beginWriting()
                for text in texts { _ = try #require(try session.statement(text)).run() }
                return try session.commit()
            } catch let error as DatabaseError where error == .undone || error == .unreachable {
                session.abandon()
            }
        }
    }

    private static func number(_ session: DatabaseSession, _ text: String) throws -> Int64 {
        try session.beginReading()
        let statement = try #require(try session.statement(text))
        defer { statement.reset() }
        guard try statement.step(), case .integer(let value) = statement[column: 0] else { return -1 }
        return value
    }

    /// SQLite's functions are closures that the connection keeps: one that kept the connection would keep it for ever, with all that
    /// each client took.
    @Test func aConnectionGoesWithItsSession() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        weak var kept: SQLiteConnection?
        do {
            let session = DatabaseSession(database) { connection in
                try Functions(facts: PostgresSession.Facts(), databases: { [] }).add(to: connection)
                kept = connection
            }
            #expect(try Self.number(session, "SELECT 1") == 1)
            #expect(kept != nil)
        }
        #expect(kept == nil)
    }

    /// A slow disk or an election holds up the holder's signs too, and must not cost it its transaction.
    @Test func aWaiterTriesTheLogBeforeItPassesOverASilentHolder() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        cluster.handLane(to: 1)
        let length = cluster.logLength
        try Self.write(DatabaseSession(database), ["CREATE TABLE t(v)"])
        let actions = cluster.cut(after: length).prefix(3).map { DatabaseCommand.Action(rawValue: $0[0]) }
        #expect(actions == [.ask, .ask, .seize])
    }

    /// The schedule of `Database.settle`.
    @Test func nothingBuildsOnPagesWithoutACommitThatComesAgain() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        let session = DatabaseSession(database)
        try Self.write(session, ["CREATE TABLE t(v)"])
        let (length, done) = (cluster.logLength, Signal())
        cluster.hold()
        startThread(stackBytes: 1 << 20) {
            try? Self.write(DatabaseSession(database), ["INSERT INTO t VALUES (1)"])
            done.raise()
        }
        let (command, answer) = try #require(cluster.takeHeld().first)
        _ = cluster.apply(command)
        _ = cluster.cut(after: length)
        #expect(try Self.number(session, "SELECT count(*) FROM t") == 0)
        try session.beginWriting()
        _ = try #require(try session.statement("INSERT INTO t VALUES (20), (300)")).run()
        answer(cluster.apply(command))
        done.wait()
        #expect(throws: DatabaseError.undone) { try session.commit() }
        #expect(try Self.number(session, "SELECT sum(v) FROM t") == 1)
    }

    /// Clients of three nodes move money while answers are lost: the sum stays, and what was acknowledged is there once.
    @Test(arguments: [1, 2] as [UInt64]) func transfersTakeEffectOnce(seed: UInt64) throws {
        let cluster = LocalCluster(seed: seed)
        let databases = (0..<3).map { _ in cluster.addNode() }
        defer { for database in databases { database.stop() } }
        let first = DatabaseSession(databases[0])
        try Self.write(
            first,
            [
                "CREATE TABLE account(id INTEGER PRIMARY KEY, balance INT)", "CREATE TABLE done(client INT, n INT)",
                "INSERT INTO account SELECT value, 100 FROM json_each('[0,1,2,3,4,5,6,7,8,9]')",
            ])
        cluster.setFaults(10)
        let results = Mutex<[Int: (acknowledged: Int, unknown: Int)]>([:])
        let threads = (0..<6).map { client in
            let thread = JoinableThread()
            thread.start(name: "client") {
                let session = DatabaseSession(databases[client % 3])
                var random = Random(seed: seed &* 100 &+ UInt64(client))
                var result = (acknowledged: 0, unknown: 0)
                for n in 0..<40 {
                    do {
                        try Self.write(
                            session,
                            [
                                "UPDATE account SET balance = balance - 1 WHERE id = \(random.below(10))",
                                "UPDATE account SET balance = balance + 1 WHERE id = \(random.below(10))",
                                "INSERT INTO done VALUES (\(client), \(n))",
                            ])
                        result.acknowledged += 1
                    } catch {
                        session.abandon()
                        result.unknown += 1
                    }
                }
                results.withLock { $0[client] = result }
            }
            return thread
        }
        for thread in threads { thread.join() }
        cluster.setFaults(0)
        let sum = results.withLock {
            $0.values.reduce(into: (0, 0)) { $0 = ($0.0 + $1.acknowledged, $0.1 + $1.unknown) }
        }
        #expect(sum.0 + sum.1 == 240)
        for database in databases {
            let session = DatabaseSession(database)
            #expect(try Self.number(session, "SELECT sum(balance) FROM account") == 1000, "seed \(seed)")
            let done = try Self.number(session, "SELECT count(*) FROM done")
            #expect(done >= sum.0 && done <= sum.0 + sum.1, "seed \(seed): \(done) of \(sum)")
            #expect(try Self.number(session, "SELECT count(*) FROM (SELECT DISTINCT * FROM done)") == done)
        }
        let checkpoints = cluster.checkpoints()
        #expect(checkpoints[0] == checkpoints[1] && checkpoints[1] == checkpoints[2])
        // A machine made of one is as good as those that made it.
        let copy = DatabaseMachine(DatabaseViews(), cache: PageCache(bytes: 0))
        for block in checkpoints[0] { try block.withUnsafeBytes { try copy.restore($0, isLast: false) } }
        copy.beginCheckpoint()
        #expect(copy.nextBlock(maxBytes: 100_000).bytes == checkpoints[0][0])
        #expect(copy.nextBlock(maxBytes: 100_000).bytes == checkpoints[0][1])
    }

    /// 1. A runs, and its entry is on its way. 2. B sees A's row, and rolls back contentedly. 3. The entry never was. B must
    /// not hear that all is well.
    @Test func whoReadWhatNeverWasIsTold() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        let a = DatabaseSession(database)
        let b = DatabaseSession(database)
        try Self.write(a, ["CREATE TABLE t(v)"])
        try a.beginWriting()
        _ = try a.statement("INSERT INTO t VALUES (1)")!.run()
        cluster.hold()
        let thread = JoinableThread()
        nonisolated(unsafe) let first = a
        thread.start(name: "a") { #expect(throws: DatabaseError.unreachable) { try first.commit() } }
        // Its turn comes once A's transaction is executed, which is before its entry is committed.
        try b.beginWriting()
        #expect(try b.statement("SELECT count(*) FROM t")!.run() == [[.integer(1)]])
        let loss = JoinableThread()
        loss.start(name: "loss") { cluster.loseHeld() }
        #expect(throws: DatabaseError.self) { try b.rollback() }
        thread.join()
        loss.join()
        #expect(try Self.number(b, "SELECT count(*) FROM t") == 0)
    }

    /// 1. A commits while three wait in line: its entry waits for theirs. 2. The first of them leaves its transaction open.
    /// 3. A's entry goes all the same.
    @Test func aCommitWaitsForOthersOnlyForAMoment() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        let a = DatabaseSession(database)
        try Self.write(a, ["CREATE TABLE t(v)"])
        try a.beginWriting()
        _ = try a.statement("INSERT INTO t VALUES (1)")!.run()
        let mayEnd = Signal()
        let others = (0..<3).map { _ in JoinableThread() }
        for other in others {
            other.start(name: "other") {
                let turn = try? database.enter(until: .never, isCancelled: { false })
                mayEnd.wait()
                _ = turn.flatMap { try? database.leave($0, written: [:]) }
            }
        }
        try eventually(every: .milliseconds(1)) { database.monitor.locked({ database.line.count }) >= 3 }
        let earliest = Deadline.after(milliseconds: Database.longestGathering)
        try a.commit()
        #expect(.now >= earliest)
        #expect(try Self.number(a, "SELECT count(*) FROM t") == 1)
        for _ in others { mayEnd.raise() }
        for other in others { other.join() }
    }

    /// A node that has the lane and dies with a transaction open holds nobody up for long.
    @Test func theLaneOfADeadNodeGoesOn() throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<2).map { _ in cluster.addNode() }
        defer { for database in databases { database.stop() } }
        let dead = DatabaseSession(databases[0])
        let other = DatabaseSession(databases[1])
        try Self.write(dead, ["CREATE TABLE t(v)"])
        try dead.beginWriting()
        _ = try dead.statement("INSERT INTO t VALUES (1)")!.run()
        cluster.cutOff(0)
        try Self.write(other, ["INSERT INTO t VALUES (2)"])
        #expect(try Self.number(other, "SELECT v FROM t") == 2)
        #expect(throws: DatabaseError.self) { try dead.commit() }
    }

    /// 1. A node has the lane, and is cut off. 2. Another one passes it over, and inserts. 3. The first finds no such row.
    @Test func whoWritesNothingInALostLaneIsTold() throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<2).map { _ in cluster.addNode() }
        defer { for database in databases { database.stop() } }
        let (alone, other) = (DatabaseSession(databases[0]), DatabaseSession(databases[1]))
        try Self.write(alone, ["CREATE TABLE t(v)"])
        cluster.isolate(0)
        try Self.write(other, ["INSERT INTO t VALUES (1)"])
        try alone.beginWriting()
        #expect(try alone.statement("DELETE FROM t RETURNING v")!.run() == [])
        #expect(throws: DatabaseError.unreachable) { try alone.commit() }
    }

    /// Its thread is in a call that nothing interrupts.
    @Test func theTurnOfAClientThatIsGoneGoesOn() throws {
        let database = LocalCluster(seed: 1).addNode()
        defer { database.stop() }
        let (stuck, other) = (DatabaseSession(database), DatabaseSession(database))
        try Self.write(other, ["CREATE TABLE t(v)"])
        stuck.isGone = { true }
        try stuck.beginWriting()
        _ = try stuck.statement("INSERT INTO t VALUES (1)")!.run()
        database.wake()
        other.lockDeadline = { .after(milliseconds: 30_000) }
        try Self.write(other, ["INSERT INTO t VALUES (2)"])
        #expect(throws: DatabaseError.cancelled) { try stuck.commit() }
        #expect(try Self.number(stuck, "SELECT sum(v) FROM t") == 2)
    }

    /// The schedule at `Database.conclude`.
    @Test func aLateCommitIsNotWrittenOver() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        let session = DatabaseSession(database)
        try Self.write(session, ["CREATE TABLE t(v)"])
        cluster.delayNext(thenRefuse: 6)
        #expect(throws: DatabaseError.unknown) { try Self.write(session, ["INSERT INTO t VALUES ('late')"]) }
        cluster.applyLate()
        try Self.write(session, ["INSERT INTO t VALUES (2)"])
        #expect(try Self.number(session, "SELECT count(*) FROM t") == 2)
    }

    /// A transaction that reads one state for all of it may write only if that is still the newest.
    @Test func onePinnedStateIsNotWrittenOver() throws {
        let cluster = LocalCluster(seed: 1)
        let databases = (0..<2).map { _ in cluster.addNode() }
        defer { for database in databases { database.stop() } }
        let one = DatabaseSession(databases[0])
        let other = DatabaseSession(databases[1])
        try Self.write(one, ["CREATE TABLE t(v)", "INSERT INTO t VALUES (1)"])
        one.isPinned = true
        #expect(try Self.number(one, "SELECT v FROM t") == 1)
        try Self.write(other, ["UPDATE t SET v = 2"])
        #expect(try Self.number(one, "SELECT v FROM t") == 1)
        #expect(throws: DatabaseError.undone) { try one.beginWriting() }
        one.abandon()
        #expect(try Self.number(one, "SELECT v FROM t") == 2)
        try one.beginWriting()
        _ = try one.statement("UPDATE t SET v = v + 1")!.run()
        try one.commit()
        #expect(try Self.number(other, "SELECT v FROM t") == 3)
    }

    @Test func savepointsBeforeTheFirstWrite() throws {
        let cluster = LocalCluster(seed: 1)
        let database = cluster.addNode()
        defer { database.stop() }
        let session = DatabaseSession(database)
        try Self.write(session, ["CREATE TABLE t(v)"])
        try session.beginReading()
        try session.savepoint("a \"b")
        try session.beginWriting()
        _ = try session.statement("INSERT INTO t VALUES (1)")!.run()
        #expect(try session.rollback(to: "a \"b"))
        #expect(try !session.rollback(to: "c"))
        _ = try session.statement("INSERT INTO t VALUES (2)")!.run()
        #expect(try session.release("a \"b"))
        try session.commit()
        #expect(try Self.number(session, "SELECT sum(v) FROM t") == 2)
    }
}

extension SQLiteStatement {
    /// All rows.
    func run() throws -> [[SQLValue]] {
        defer { self.reset() }
        var rows: [[SQLValue]] = []
        while try self.step() { rows.append((0..<self.columnCount).map { self[column: $0] }) }
        return rows
    }
}
